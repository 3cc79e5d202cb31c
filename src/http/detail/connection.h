// One connection: reads requests, calls the handler and writes its responses, one after the other.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "http/detail/parser.h"

namespace claudefs::http::detail {

class Connection {
 public:
  // The references outlive it. `waiting_since` is Instant::never() unless it is waiting for bytes of its
  // peer.
  Connection(runtime::Env& env, std::unique_ptr<runtime::Stream> stream, const ServerOptions& options,
             const Handler& handler, std::atomic<runtime::Instant>& waiting_since)
      : env_(env),
        stream_(std::move(stream)),
        options_(options),
        handler_(handler),
        waiting_since_(waiting_since) {}

  runtime::Task<void> run();
  void close() { stream_->close(); }
  void close_when_idle();

 private:
  runtime::Task<Result<void>> serve_request();
  runtime::Task<Result<void>> read_header();
  runtime::Task<Result<Buffer>> read_body();
  runtime::Task<Result<void>> respond(Response response, bool with_body);
  runtime::Task<Result<void>> send_stream(BodyStream stream, bool chunked);
  runtime::Task<void> discard_input();
  runtime::Task<Result<void>> receive(runtime::Instant deadline, std::size_t max_bytes);
  runtime::Task<Result<void>> transmit(std::string prefix, Buffer body = {}, std::string suffix = {});
  runtime::Task<void> close_at(runtime::Instant deadline);

  runtime::Env& env_;
  const std::unique_ptr<runtime::Stream> stream_;
  const ServerOptions& options_;
  const Handler& handler_;
  std::unique_ptr<Parser> parser_;  // of the current request
  Result<void> parse_result_;
  std::string input_;  // received, and not parsed yet
  std::atomic<runtime::Instant>& waiting_since_;
  runtime::Duration body_timeout_{};  // for the next piece of the request body
  bool handling_ = false;
  bool owes_continue_ = false;
  bool closing_ = false;
};

}  // namespace claudefs::http::detail
