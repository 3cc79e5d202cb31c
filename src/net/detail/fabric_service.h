// The serving side of RDMA: it reads a request's payload from the caller's memory, runs the handler, and
// writes the reply's payload back. It exposes no memory itself.
#pragma once

#include "net/detail/connection.h"
#include "net/detail/fabric_messages.h"
#include "runtime/transport.h"

namespace claudefs::net::detail {

class FabricService {
 public:
  // Adds its methods to `context`. `address` is the one on which the server listens, if it does.
  FabricService(Context& context, const std::string& address);
  void forget(const Channel& connection);

 private:
  struct Caller {
    std::string name;
    std::string address;  // of its connection
    std::shared_ptr<runtime::FabricLink> link;
    u64 token = 0;
    bool encrypt = true;
    std::string failure;                                     // the first one
    std::optional<runtime::Transport::CountedLink> counted;  // from the first transfer
  };
  template <class M>
  using Answer = runtime::Task<Result<TypedReply<typename M::Reply>>>;

  Answer<OpenFabric> open(OpenFabric message, Request request);
  Answer<FabricCall> serve(FabricCall message, Request request);
  Answer<CloseFabric> close(CloseFabric message, Request request);
  Answer<ReportUnusedPaths> report(ReportUnusedPaths message, Request request);
  void close_link(const Channel& connection);
  runtime::Task<Result<Buffer>> pull(Caller* caller, const FabricCall* message, runtime::Instant deadline);
  runtime::Task<Result<TransferSeal>> push(Caller* caller, Buffer bytes, runtime::RemoteBuffer sink,
                                           runtime::Instant deadline);
  runtime::Instant transfer_deadline(runtime::Instant of_call);
  Result<runtime::FabricListener*> next_listener(const std::string& called);
  Result<runtime::FabricListener*> listener_for(const std::string& address);
  std::shared_ptr<Caller> caller_of(const Request& request) const;
  std::string fail_link(Caller& caller, const Error& error);  // returns the cause

  runtime::Env& env_;
  runtime::Transport& transport_ = runtime::transport_of(env_);
  runtime::Fabric* const fabric_ = runtime::fabric_of(env_);
  ReactorDispatcher& dispatcher_;
  const std::vector<std::string> hosts_ = transport_.options.addresses();
  std::size_t turn_ = dispatcher_.index();
  std::map<std::string, std::unique_ptr<runtime::FabricListener>> listeners_;  // by local address
  std::map<const Channel*, std::shared_ptr<Caller>> callers_;                  // only looked up
};

}  // namespace claudefs::net::detail
