// Goal: the server frames requests and responses correctly, and no peer can hold its resources for long.
// Method: raw bytes over a simulated network.
#include "http/server.h"

#include <gtest/gtest.h>

#include "sim/run.h"

namespace claudefs::http {
namespace {
using namespace std::chrono_literals;
using runtime::Task;

Task<Result<Buffer>> next_piece(int index, bool breaks) {
  if (index == 2 && breaks) co_return fail(Errc::io_error);
  co_return Buffer::copy_of(index < 2 ? "0123456789" : "");
}

Task<Response> handle(Request request) {
  Response response;
  if (request.path == "/echo") {
    const Result<std::string> body = co_await read_all(request.body);
    response.body = Buffer::copy_of(body.value_or("failed"));
  } else if (request.path == "/count") {
    std::string content;
    int pieces = 0;
    for (Buffer piece; !(piece = (co_await request.body()).value_or(Buffer())).empty(); ++pieces)
      content += piece.text();
    response.body = Buffer::adopt(std::to_string(pieces) + " " + content);
  } else if (request.path == "/stream" || request.path == "/broken") {
    if (request.query.contains("sized")) response.stream_length = 20;
    response.stream = [index = 0, breaks = request.path == "/broken"]() mutable {
      return next_piece(index++, breaks);
    };
  } else {
    response.body = Buffer::copy_of(request.path);
    if (request.query.contains("q")) response.headers.emplace_back("Q", request.parameter("q"));
  }
  co_return response;
}

struct HttpServer : ::testing::TestWithParam<unsigned> {  // by the number of reactors
  struct Peer {
    std::unique_ptr<runtime::Stream> stream;
    std::string received;
    bool closed = false;
  };
  static Task<void> collect(Peer* peer) {
    Buffer block = Buffer::allocate(4096);
    while (const std::size_t count = (co_await peer->stream->read(block.mutable_span())).value_or(0))
      peer->received += block.text().substr(0, count);
    peer->closed = true;
  }
  Peer& connect() {
    Peer& peer = peers.emplace_back();
    peer.stream = sim::run(world, client, client.network().connect("server:80")).value().value();
    readers.spawn(collect(&peer));
    world.run_for(100ms);
    return peer;
  }
  std::string exchange(Peer& peer, const std::string& bytes) {
    (void)sim::run(world, client, peer.stream->write({Buffer::copy_of(bytes)}));
    world.run_for(100ms);
    return std::exchange(peer.received, "");
  }
  static std::string ok(const std::string& body) {
    return "HTTP/1.1 200 OK\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
  }
  std::unique_ptr<Server> start(Limits limits) {
    machine.set_reactors(GetParam());
    return Server::start(machine, {.address = "server:80", .limits = limits, .uses_all_reactors = true},
                         handle)
        .value();
  }
  void TearDown() override { EXPECT_TRUE(sim::run(world, machine, server->stop(), 1s)); }

  sim::World world{1};
  sim::Node& machine = world.add_node("server");
  sim::Node& client = world.add_node("client");
  std::unique_ptr<Server> server = start({.connections = 3, .header_bytes = 200, .body_bytes = 20});
  std::deque<Peer> peers;
  runtime::Scope readers{client.executor()};
};
INSTANTIATE_TEST_SUITE_P(Reactors, HttpServer, ::testing::Values(1u, 3u));

TEST_P(HttpServer, ABlockedReactorHoldsUpOnlyItsConnections) {
  Peer &first = connect(), &second = connect();
  machine.block_reactor(GetParam() - 1, 1s);
  EXPECT_EQ(exchange(first, "GET /a HTTP/1.1\r\n\r\n"), GetParam() == 1 ? "" : ok("/a"));
  EXPECT_EQ(exchange(second, "GET /b HTTP/1.1\r\n\r\n"), "");
  world.run_for(1s);
  EXPECT_EQ(second.received, ok("/b"));
}

TEST_P(HttpServer, AnswersPipelinedRequestsInOrderUntilAskedToClose) {
  Peer& peer = connect();
  EXPECT_EQ(exchange(peer, "GET /a HTTP/1.1\r\n\r\nPUT /echo HTTP/1.1\r\nContent-Length: 2\r\n\r\nhiGET /b"),
            ok("/a") + ok("hi"));
  EXPECT_EQ(exchange(peer, " HTTP/1.1\r\n\r\n"), ok("/b"));
  EXPECT_EQ(exchange(peer, "HEAD /c HTTP/1.1\r\n\r\n") + "/c", ok("/c"));
  EXPECT_FALSE(peer.closed);
  EXPECT_TRUE(exchange(peer, "GET /d HTTP/1.1\r\nConnection: close\r\n\r\n").ends_with("close\r\n\r\n/d"));
  EXPECT_TRUE(peer.closed);
}

TEST_P(HttpServer, ReadsAChunkedBodyAfterContinue) {
  Peer& peer = connect();
  EXPECT_EQ(
      exchange(peer, "PUT /echo HTTP/1.1\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n"),
      "HTTP/1.1 100 Continue\r\n\r\n");
  std::string response;
  for (const char c : std::string("3\r\nabc\r\n2\r\nde\r\n0\r\nA: b\r\n\r\n"))
    response += exchange(peer, {c});
  EXPECT_EQ(response, ok("abcde"));
}

TEST_P(HttpServer, ReadsAnEmptyChunkedBodyInPieces) {
  Peer& peer = connect();
  exchange(peer, "PUT /echo HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n");
  exchange(peer, "\r");
  EXPECT_EQ(exchange(peer, "\n"), ok(""));
}

TEST_P(HttpServer, StreamsResponsesAndDoesNotEndABrokenOne) {
  const std::string chunks = "chunked\r\n\r\na\r\n0123456789\r\na\r\n0123456789\r\n";
  Peer& peer = connect();
  EXPECT_TRUE(exchange(peer, "GET /stream HTTP/1.1\r\n\r\n").ends_with(chunks + "0\r\n\r\n"));
  EXPECT_TRUE(exchange(peer, "GET /broken HTTP/1.1\r\n\r\n").ends_with(chunks));
  EXPECT_TRUE(peer.closed);
  EXPECT_TRUE(
      exchange(connect(), "GET /stream HTTP/1.0\r\n\r\n").ends_with("close\r\n\r\n01234567890123456789"));
}

TEST_P(HttpServer, SendsAStreamOfKnownLengthWithoutChunks) {
  Peer& peer = connect();
  const std::string body = "01234567890123456789";
  EXPECT_EQ(exchange(peer, "GET /stream?sized HTTP/1.1\r\n\r\n"), ok(body));
  EXPECT_EQ(exchange(peer, "HEAD /stream?sized HTTP/1.1\r\n\r\n") + body, ok(body));
}

TEST_P(HttpServer, CutsOffABodyBelowTheMinimumRate) {
  ASSERT_TRUE(sim::run(world, machine, server->stop(), 1s));
  server = start({.min_body_rate = 10});
  Peer &slow = connect(), &fast = connect();
  for (Peer* peer : {&slow, &fast}) exchange(*peer, "PUT /echo HTTP/1.1\r\nContent-Length: 9999\r\n\r\n");
  for (int i = 0; i < 20; ++i) {
    exchange(slow, "a");
    exchange(fast, std::string(30, 'a'));
    world.run_for(2s);
  }
  EXPECT_TRUE(slow.closed && !fast.closed);
}

TEST_P(HttpServer, AFurtherReactorHandsALongBodyOverInLargePieces) {
  ASSERT_TRUE(sim::run(world, machine, server->stop(), 1s));
  server = start({.body_bytes = 2 << 20});
  Peer& peer = connect();
  std::string content;
  exchange(peer, "PUT /count HTTP/1.1\r\nContent-Length: 1500000\r\n\r\n");
  for (int i = 0; i < 100; ++i) {
    const std::string piece(15'000, static_cast<char>('0' + i % 64));
    content += piece;
    peer.received = exchange(peer, piece);
  }
  world.run_for(5s);
  ASSERT_TRUE(peer.received.ends_with(" " + content));
  if (GetParam() > 1) EXPECT_LT(std::stoi(peer.received.substr(peer.received.find("\r\n\r\n"))), 30);
}

TEST_P(HttpServer, DecodesTheTargetAndKeepsUserTextInsideItsField) {
  EXPECT_EQ(exchange(connect(), "GET /a%20b+?x&q=1+2%0d%0aB:%20c HTTP/1.1\r\n\r\n"),
            "HTTP/1.1 200 OK\r\nQ: 1 2  B: c\r\nContent-Length: 5\r\n\r\n/a b+");
}

TEST_P(HttpServer, RefusesMalformedAndOversizedRequestsAtOnce) {
  const std::string put = "PUT /echo HTTP/1.1\r\n", chunked = put + "Transfer-Encoding: chunked\r\n";
  const std::pair<std::string, std::string> cases[] = {
      {"400", "nonsense\r\n\r\n"},
      {"400", "GET /%4 HTTP/1.1\r\n\r\n"},
      {"400", "GET /%00 HTTP/1.1\r\n\r\n"},
      {"400", put + "Content-Length: 1\r\nContent-Length: 2\r\n\r\n"},
      {"400", put + "Transfer-Encoding: gzip\r\n\r\n"},
      {"400", chunked + "Content-Length: 2\r\n\r\n"},
      {"413", put + "Content-Length: 21\r\n\r\n"},
      {"413", chunked + "\r\n15\r\n"},
      {"431", put + "A: " + std::string(200, 'a')},
      {"431", chunked + "\r\n1;" + std::string(200, 'a')},
  };
  for (const auto& [status, request] : cases) {
    Peer& peer = connect();
    EXPECT_EQ(exchange(peer, request).substr(0, 12), "HTTP/1.1 " + status) << request;
    world.run_for(2s);
    EXPECT_TRUE(peer.closed) << request;
  }
}

TEST_P(HttpServer, NeverTakesAnUnreadBodyForARequest) {
  Peer& peer = connect();
  EXPECT_TRUE(exchange(peer, "PUT /a HTTP/1.1\r\nContent-Length: 19\r\n\r\n").contains("Connection: close"));
  EXPECT_EQ(exchange(peer, "GET /b HTTP/1.1\r\n\r\n"), "");
}

TEST_P(HttpServer, TimesOutSlowHeadersStalledBodiesAndIdlePeers) {
  Peer &slow = connect(), &stalled = connect(), &idle = connect();
  exchange(stalled, "PUT /echo HTTP/1.1\r\nContent-Length: 2\r\n\r\na");
  exchange(idle, "GET / HTTP/1.1\r\n\r\n");
  for (const char c : std::string("GET /aaaaaa")) {
    exchange(slow, {c});
    world.run_for(1s);
  }
  EXPECT_TRUE(slow.closed && !stalled.closed);
  world.run_for(20s);
  EXPECT_TRUE(stalled.closed && !idle.closed);
  world.run_for(45s);
  EXPECT_TRUE(idle.closed);
}

TEST_P(HttpServer, IdleConnectionsMakeRoomForNewOnes) {
  for (int i = 0; i < 3; ++i) connect();
  EXPECT_EQ(exchange(connect(), "GET / HTTP/1.1\r\n\r\n"), ok("/"));
  EXPECT_TRUE(peers[0].closed && !peers[1].closed);
}

TEST(HttpRequest, FindsACookieByItsWholeName) {
  const Request request{.headers = {{"cookie", "ab=1;; b=a=2; a=3"}}};
  EXPECT_EQ(request.cookie("a"), "3");
  EXPECT_EQ(request.cookie("b"), "a=2");
  EXPECT_EQ(request.cookie("c"), "");
}

}  // namespace
}  // namespace claudefs::http
