#include "http/detail/connection.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "runtime/scope.h"

namespace claudefs::http::detail {
using runtime::Task;
namespace {

constexpr std::size_t kReadBytes = 16u << 10;
constexpr std::size_t kBodyReadBytes = 256u << 10;
constexpr runtime::Duration kLinger = std::chrono::seconds(1);

Response response_to_malformed(const Error& error) {
  const unsigned status = error.code == Errc::name_too_long ? 431 : error.code == Errc::too_big ? 413 : 400;
  return make_response(status, error.text + "\n");
}

std::string format_header(const Response& response) {
  std::string out = fmt::format("HTTP/1.1 {} {}\r\n", response.status, reason_phrase(response.status));
  for (const auto& [name, value] : response.headers) {
    std::string line = fmt::format("{}: {}", name, value);
    std::ranges::replace_if(line, [](unsigned char c) { return c < ' '; }, ' ');  // a value may be user text
    out += line + "\r\n";
  }
  return out + "\r\n";
}

}  // namespace

Task<void> Connection::run() {
  while (co_await serve_request() && !closing_)
    if (input_.empty() && !co_await receive(env_.now() + options_.limits.idle_timeout, kReadBytes)) break;
  close();
}

void Connection::close_when_idle() {
  closing_ = true;
  if (!handling_) close();
}

Task<Result<void>> Connection::serve_request() {
  co_await read_header();
  handling_ = true;
  ParsedRequest& parsed = parser_->parsed();
  const bool is_head = parsed.request.method == "HEAD";
  Response response;
  if (parse_result_) {
    Request request = std::move(parsed.request);
    if (is_head) request.method = "GET";
    request.is_head = is_head;
    body_timeout_ = options_.limits.io_timeout;
    request.peer = stream_->peer();
    request.body = [this] { return read_body(); };
    owes_continue_ = parsed.is_http_1_1 && request.header("expect") == "100-continue";
    response = co_await handler_(std::move(request));
  }
  if (!parse_result_) response = response_to_malformed(parse_result_.error());
  closing_ = closing_ || !parsed.done || !parsed.keep_alive;
  co_await respond(std::move(response), !is_head);
  handling_ = false;
  if (!parsed.done) co_await discard_input();
  co_return Result<void>();
}

Task<Result<void>> Connection::read_header() {
  parser_ = Parser::create(options_.limits);
  const runtime::Instant deadline = env_.now() + options_.limits.header_timeout;
  for (;;) {
    parse_result_ = parser_->consume(input_);
    if (!parse_result_ || parser_->parsed().header_done) co_return Result<void>();
    const Result<void> received = co_await receive(deadline, kReadBytes).result();
    if (received) continue;
    if (options_.on_read_error) options_.on_read_error(stream_->peer(), received.error());
    co_return received;
  }
}

Task<Result<Buffer>> Connection::read_body() {
  ParsedRequest& parsed = parser_->parsed();
  // Also for an empty body: some clients misread the next response otherwise.
  if (std::exchange(owes_continue_, false) && parsed.body.empty())
    co_await transmit("HTTP/1.1 100 Continue\r\n\r\n");
  while (parse_result_ && parsed.body.empty() && !parsed.done) {
    const runtime::Instant began = env_.now();
    co_await receive(began + body_timeout_, kBodyReadBytes);
    parse_result_ = parser_->consume(input_);
    if (const u64 rate = options_.limits.min_body_rate; rate != 0) {
      const runtime::Duration earned(parsed.body.size() * 1'000'000'000 / rate);
      body_timeout_ = std::min(options_.limits.io_timeout, body_timeout_ - (env_.now() - began) + earned);
    }
  }
  if (!parse_result_) co_return fail(parse_result_.error());
  co_return Buffer::adopt(std::exchange(parsed.body, std::string()));
}

Task<Result<void>> Connection::respond(Response response, bool with_body) {
  // For HTTP/1.0, closing ends a streamed body.
  const bool chunked = parser_->parsed().is_http_1_1 && !response.stream_length;
  if (response.status == 204 || response.status == 304)
    with_body = false;
  else if (!response.stream)
    response.headers.emplace_back("Content-Length", std::to_string(response.body.size()));
  else if (response.stream_length)
    response.headers.emplace_back("Content-Length", std::to_string(*response.stream_length));
  else if (chunked)
    response.headers.emplace_back("Transfer-Encoding", "chunked");
  if (closing_) response.headers.emplace_back("Connection", "close");
  if (!with_body || response.stream) response.body = Buffer();
  co_await transmit(format_header(response), response.body);
  if (with_body && response.stream) co_await send_stream(std::move(response.stream), chunked);
  co_return Result<void>();
}

Task<Result<void>> Connection::send_stream(BodyStream stream, bool chunked) {
  for (;;) {
    const Buffer piece = co_await stream();
    if (chunked)
      co_await transmit(fmt::format("{:x}\r\n", piece.size()), piece, "\r\n");
    else if (!piece.empty())
      co_await transmit("", piece);
    if (piece.empty()) co_return Result<void>();
  }
}

// Closing a socket with unread input resets the connection, and the peer could lose our response.
Task<void> Connection::discard_input() {
  const runtime::Instant deadline = env_.now() + kLinger;
  while (co_await receive(deadline, kBodyReadBytes)) input_.clear();
}

Task<Result<void>> Connection::receive(runtime::Instant deadline, std::size_t max_bytes) {
  if (env_.now() >= deadline) co_return fail(Errc::connection_lost, "the peer is too slow");
  runtime::Scope timer(env_.executor());  // its destructor cancels the timeout
  timer.spawn(close_at(deadline));
  Buffer block = Buffer::allocate(max_bytes);
  waiting_since_ = env_.now();
  const Result<std::size_t> count = co_await stream_->read(block.mutable_span()).result();
  waiting_since_ = runtime::Instant::never();
  if (!count) co_return fail(count.error());
  if (*count == 0) co_return fail(Errc::connection_lost, "the peer closed the connection");
  input_ += block.text().substr(0, *count);
  co_return Result<void>();
}

Task<Result<void>> Connection::transmit(std::string prefix, Buffer body, std::string suffix) {
  std::vector<Buffer> pieces;
  if (!prefix.empty()) pieces.push_back(Buffer::adopt(std::move(prefix)));
  if (!body.empty()) pieces.push_back(std::move(body));
  if (!suffix.empty()) pieces.push_back(Buffer::adopt(std::move(suffix)));
  runtime::Scope timer(env_.executor());
  timer.spawn(close_at(env_.now() + options_.limits.io_timeout));
  co_return co_await stream_->write(std::move(pieces)).result();
}

Task<void> Connection::close_at(runtime::Instant deadline) {
  co_await env_.executor().sleep(deadline - env_.now());
  close();
}

}  // namespace claudefs::http::detail
