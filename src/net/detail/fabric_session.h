// The calling side of one RDMA link, which belongs to one connection.
#pragma once

#include "net/detail/fabric_messages.h"
#include "runtime/scope.h"
#include "runtime/transport.h"

namespace claudefs::net::detail {

class FabricSession {
 public:
  FabricSession(runtime::Env& env, std::shared_ptr<Channel> channel,
                std::shared_ptr<runtime::FabricLink> link, OpenFabric::Reply terms)
      : env_(env), channel_(std::move(channel)), link_(std::move(link)), terms_(std::move(terms)) {}
  runtime::FabricLink& link() { return *link_; }
  bool takes_calls() const { return !link_->is_closed() && overdue_reads_ == 0; }
  // If the fabric fails, this closes the link and continues over the connection.
  runtime::Task<Result<Reply>> call(u16 method, Buffer body, Buffer payload, u64 reply_bytes,
                                    runtime::Duration timeout);

 private:
  using Regions = std::vector<std::unique_ptr<runtime::FabricRegion>>;
  runtime::Task<Result<Regions>> expose(FabricCall* request, Buffer payload, Buffer sink);
  // Nothing: repeat the call over TCP.
  runtime::Task<Result<std::optional<Reply>>> attempt(FabricCall request, Buffer payload, u64 reply_bytes,
                                                      runtime::Instant deadline);
  struct Read;
  runtime::Task<Result<std::optional<Reply>>> attempt_read(FabricCall request, u64 reply_bytes,
                                                           runtime::Instant deadline);
  runtime::Task<void> finish_read(std::shared_ptr<Read> read,
                                  runtime::Task<Result<std::optional<Reply>>> call);
  std::nullopt_t fall_back(std::string cause);

  runtime::Env& env_;
  runtime::Transport& transport_ = runtime::transport_of(env_);
  std::shared_ptr<Channel> channel_;
  std::shared_ptr<runtime::FabricLink> link_;
  OpenFabric::Reply terms_;
  Regions leaked_;         // by a seeded bug
  u64 overdue_reads_ = 0;  // their callers have timed out
  runtime::Scope reads_{env_.executor()};
};

runtime::Task<Result<Reply>> call_by_fabric(std::shared_ptr<FabricSession> session, u16 method, Buffer body,
                                            Buffer payload, u64 reply_bytes, runtime::Duration timeout);

}  // namespace claudefs::net::detail
