// A connected endpoint of libfabric. It has its own protection domain, so its keys are void on other links.
#pragma once

#include <rdma/fi_endpoint.h>

#include "runtime/detail/ofi_queues.h"
#include "runtime/fabric.h"

namespace claudefs::runtime::detail {

class OfiLink final : public FabricLink {
 public:
  OfiLink(UringLoop& loop, Offload& workers) : FabricLink(loop), loop_(loop), workers_(workers) {}

  Task<Result<void>> connect(std::string provider, HostPort to, u64 token);
  void accept(std::shared_ptr<fid_fabric> fabric, fid_pep& listener, fi_info& request);

  Task<Result<std::unique_ptr<FabricRegion>>> expose(Buffer buffer, RemoteAccess access) override;
  Task<Result<Buffer>> read(RemoteBuffer from) override;
  Task<Result<void>> write(Buffer bytes, RemoteBuffer to) override;

 private:
  class Region;

  void disconnect() override;
  Result<void> check_open() const;
  Result<void> open_endpoint(fi_info& info);
  Result<void> send_request(const std::string& provider, const HostPort& to, u64 token);
  Task<Result<void>> wait_for(const bool* flag);
  Task<Result<std::unique_ptr<Region>>> register_memory(Buffer buffer, u64 access);
  Task<Result<void>> transfer(Buffer local, RemoteBuffer remote, u64 direction);
  void start_watching();
  Task<void> watch(fid* queue, Result<void> (OfiLink::*drain)());
  Result<void> drain_events();
  Result<void> drain_completions();

  UringLoop& loop_;
  Offload& workers_;
  std::shared_ptr<fid_fabric> fabric_;
  OfiPtr<fid_eq> events_;
  OfiPtr<fid_domain> domain_;
  OfiPtr<fid_cq> completions_;
  OfiPtr<fid_ep> endpoint_;
  bool virtual_addresses_ = false;  // otherwise peers address a region by offset
  bool connected_ = false;
  u64 last_key_ = 0;
  Semaphore slots_{loop_, kOfiQueueDepth};
  Condition changed_{loop_};
  Scope watchers_{loop_};
};

}  // namespace claudefs::runtime::detail
