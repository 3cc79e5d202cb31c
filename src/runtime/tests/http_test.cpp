// Goal: bodies of requests and answers arrive whole, and each way to fail has its own error. Method: a server
// that speaks as little HTTP as it needs, on the same reactor.
#include "runtime/http.h"

#include <gtest/gtest.h>

#include <future>

#include <fmt/format.h>

#include "runtime/fork_gate.h"
#include "runtime/scope.h"
#include "runtime/tests/make_reactor.h"

namespace claudefs::runtime {
namespace {

Buffer numbered(std::size_t size) {
  Buffer out = Buffer::allocate(size);
  for (std::size_t i = 0; i < size; ++i) out.data()[i] = static_cast<std::byte>(i * 7 / 13);
  return out;
}

// Answers a PUT with the body that it got, and a GET by its path: /N gives N bytes, /silent gives nothing.
Task<void> answer(std::unique_ptr<Stream> stream) {
  std::string got;
  Buffer space = Buffer::allocate(256 << 10);
  const auto read_more = [](Stream& from, Buffer& into, std::string& out) -> Task<bool> {
    const Result<std::size_t> count = co_await from.read(into.mutable_span()).result();
    if (!count || *count == 0) co_return false;
    out.append(as_text(into.span().first(*count)));
    co_return true;
  };
  while (got.find("\r\n\r\n") == std::string::npos)
    if (!co_await read_more(*stream, space, got)) co_return;
  const std::size_t body_at = got.find("\r\n\r\n") + 4;
  std::string body;
  if (got.starts_with("PUT ")) {
    if (got.find("100-continue") != std::string::npos) {
      std::vector<Buffer> go_on;
      go_on.push_back(Buffer::copy_of("HTTP/1.1 100 Continue\r\n\r\n"));
      (void)co_await stream->write(std::move(go_on)).result();
    }
    const std::size_t size = std::stoul(got.substr(got.find("Content-Length: ") + 16));
    while (got.size() < body_at + size)
      if (!co_await read_more(*stream, space, got)) co_return;
    body = got.substr(body_at);
  } else if (got.starts_with("GET /silent")) {
    while (co_await read_more(*stream, space, got)) continue;
    co_return;
  } else {
    body = numbered(std::stoul(got.substr(5))).text();
  }
  std::vector<Buffer> out;
  out.push_back(Buffer::copy_of(fmt::format(
      "HTTP/1.1 201 Fine\r\nContent-Length: {}\r\nX-Sort:  odd \r\nConnection: close\r\n\r\n", body.size())));
  out.push_back(Buffer::copy_of(body));
  (void)co_await stream->write(std::move(out)).result();
}
Task<void> serve(Listener& listener, Scope& scope) {
  while (Result<std::unique_ptr<Stream>> stream = co_await listener.accept().result())
    scope.spawn(answer(std::move(*stream)));
}

Task<void> ask(Env& env, HttpOptions options, HttpRequest request, Result<HttpReply>& out) {
  const std::unique_ptr<Listener> listener = env.network().listen("127.0.0.1:0").value();
  Scope scope(env.executor());
  scope.spawn(serve(*listener, scope));
  const std::unique_ptr<Http> http = Http::create(env, std::move(options)).value();
  if (request.url.starts_with("/")) request.url = "http://" + listener->address() + request.url;
  out = co_await http->send(std::move(request)).result();
  listener->close();
}
Result<HttpReply> ask(HttpRequest request, HttpOptions options = {}) {
  const std::unique_ptr<Reactor> reactor = Reactor::create().value();
  Result<HttpReply> out = fail(Errc::unavailable);
  reactor->run(ask(reactor->env(), std::move(options), std::move(request), out));
  return out;
}

TEST(Http, BodiesArriveWhole) {
  const Buffer content = numbered(3'000'001);
  const HttpReply put = ask({.method = "PUT",
                             .url = "/x",
                             .fields = {{"x-amz-date", "now"}},
                             .body = {content.slice(0, 5), content.slice(5)},
                             .reply_most = content.size()})
                            .value();
  EXPECT_EQ(put.status, 201);
  EXPECT_EQ(put.field("x-sort"), "odd");
  EXPECT_EQ(put.field("x-other"), "");
  EXPECT_TRUE(put.body == content);
  const HttpReply get =
      ask({.method = "GET", .url = "/1000000", .fields = {}, .body = {}, .reply_most = 1'000'000}).value();
  EXPECT_TRUE(get.body == numbered(1'000'000));
}

TEST(Http, WhatHasComeIsToldMeanwhile) {
  std::vector<Buffer> parts;
  HttpRequest request{.method = "GET", .url = "/5000000", .fields = {}, .body = {}, .reply_most = 5'000'000};
  request.on_part = [&parts](const Buffer& so_far) { parts.push_back(so_far); };
  EXPECT_TRUE(ask(std::move(request)).value().body == numbered(5'000'000));
  ASSERT_GE(parts.size(), 2u);
  for (std::size_t i = 0; i < parts.size(); ++i) {
    EXPECT_GE(parts[i].size(), (i + 1) << 20);
    EXPECT_TRUE(parts[i] == numbered(parts[i].size()));
  }
}

TEST(Http, TransfersPauseDuringFork) {
  close_fork_gate();
  auto reply = std::async(std::launch::async, [] {
    return ask({.method = "GET", .url = "/10", .fields = {}, .body = {}, .reply_most = 10});
  });
  EXPECT_EQ(reply.wait_for(300ms), std::future_status::timeout);
  open_fork_gate_in_parent();
  EXPECT_TRUE(reply.get().value().body == numbered(10));
}

TEST(Http, EachFailureHasItsError) {
  const auto get = [](std::string url, std::size_t most = 1000) {
    return HttpRequest{.method = "GET", .url = std::move(url), .fields = {}, .body = {}, .reply_most = most};
  };
  HttpOptions impatient;
  impatient.silent_for = 1s;
  EXPECT_EQ(ask(get("/1001")).error().code, Errc::too_big);
  EXPECT_EQ(ask(get("/silent"), impatient).error().code, Errc::timed_out);
  EXPECT_EQ(ask(get("http://127.0.0.1:1/")).error().code, Errc::unavailable);
  EXPECT_EQ(ask(get("file:///etc/hostname")).error().code, Errc::invalid_argument);
}

}  // namespace
}  // namespace claudefs::runtime
