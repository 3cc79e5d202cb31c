// A listening TCP socket.
#pragma once

#include "runtime/detail/descriptor.h"
#include "runtime/detail/uring_loop.h"
#include "runtime/env.h"

namespace claudefs::runtime::detail {

class TcpListener final : public Listener {
 public:
  // `address` is as given by the caller. Errors: invalid_argument, address_in_use, access_denied,
  // unavailable.
  static Result<std::unique_ptr<Listener>> open(UringLoop& loop, const std::string& address);
  ~TcpListener() override { close(); }
  Task<Result<std::unique_ptr<Stream>>> accept() override { return accept_on(state_); }
  void close() override;
  std::string address() const override { return state_->address; }

 private:
  struct State {
    UringLoop& loop;
    Descriptor socket;
    // An epoll descriptor with only `socket` in it. The ring waits on this one, because it keeps what it
    // waits on open until some time after the process has died. A server that is started again needs the port
    // at once.
    Descriptor watch;
    std::string address;
    bool closed = false;
  };
  explicit TcpListener(std::shared_ptr<State> state) : state_(std::move(state)) {}
  static Task<Result<std::unique_ptr<Stream>>> accept_on(std::shared_ptr<State> state);
  std::shared_ptr<State> state_;
};

}  // namespace claudefs::runtime::detail
