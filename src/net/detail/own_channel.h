// Over it a process calls itself: its own methods, without a connection. That saves two system calls,
// encryption and copies for each call.
#pragma once

#include "net/detail/connection.h"

namespace claudefs::net::detail {

class OwnChannel final : public ProxiedChannel, public std::enable_shared_from_this<OwnChannel> {
 public:
  // Calls run on `handlers`.
  OwnChannel(std::shared_ptr<Context> context, runtime::Scope& handlers);
  // Before the scope goes. Later calls fail with unavailable.
  void close() { handlers_ = nullptr; }

  runtime::Task<Result<Reply>> call(u16 method, Buffer body, Buffer payload,
                                    runtime::Duration timeout) override;
  // These act as if the request had arrived on `reactor`.
  static runtime::Task<Result<Reply>> call_until(std::shared_ptr<OwnChannel> self, unsigned reactor, u16 method, Buffer body,
                                                 Buffer payload, runtime::Instant deadline);
  static runtime::Task<Result<void>> send_until(std::shared_ptr<OwnChannel> self, unsigned reactor, u16 method, Buffer body,
                                                runtime::Instant deadline);
  unsigned own_reactor() const { return context_->dispatcher->index(); }
  unsigned reactors() const { return context_->dispatcher->group()->count(); }
  std::string peer_address() const override { return "this node"; }

 private:
  struct Answer {
    explicit Answer(runtime::Executor& executor) : done(executor) {}
    runtime::Event done;
    Result<Reply> reply;
  };
  Result<void> start(unsigned reactor, Request request, std::shared_ptr<Answer> answer);
  static runtime::Task<void> serve(std::shared_ptr<OwnChannel> self, unsigned reactor,
                                   Request request, std::shared_ptr<Answer> answer);

  std::shared_ptr<Context> context_;
  std::shared_ptr<const Subject> self_;
  runtime::Scope* handlers_;
  std::size_t serving_ = 0;
};

}  // namespace claudefs::net::detail
