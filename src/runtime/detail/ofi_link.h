// A link over libfabric. With connections, the caller's end has its own endpoint and protection domain, so
// its keys are void on other links, and a server's ends, which expose nothing, share a domain. Without
// connections, the links of a listener share one endpoint, and those of a reactor's callers another.
#pragma once

#include "runtime/detail/ofi_endpoint.h"

namespace claudefs::runtime::detail {

// The device that reaches a listener's address. May block.
Result<OfiPtr<fi_info>> find_ofi_route(const OfiContext& context, const std::string& address);

class OfiLink final : public FabricLink {
 public:
  // Without `shared`, the link has its own endpoint, which connect() or accept() opens.
  explicit OfiLink(OfiContext& context, std::shared_ptr<OfiEndpoint> shared = nullptr);
  ~OfiLink() override;

  Task<Result<void>> connect(std::string address, u64 token);
  Result<void> call(const std::string& address);  // in place of connect(), on a shared endpoint
  void accept(Result<std::shared_ptr<OfiDomain>> domain, fid_pep& listener, fi_info& request);

  std::string own_address() const override { return own_address_; }
  Result<void> set_peer(const std::string& address, const std::string& connected_from) override;
  Task<Result<std::unique_ptr<FabricRegion>>> expose(Buffer buffer, RemoteAccess access) override;
  Task<Result<Buffer>> read(RemoteBuffer from) override;
  Task<Result<void>> write(Buffer bytes, RemoteBuffer to) override;

 private:
  class Region;
  class Posted;

  void disconnect() override;
  Result<void> check_open() const;
  Result<void> open_endpoint(const std::string& address, u64 token);
  Task<Result<std::unique_ptr<OfiRegistration>>> register_memory(Buffer buffer, u64 access);
  Task<void> copy(ByteSpan from, std::byte* to);
  Task<Result<void>> run_transfer(std::shared_ptr<OfiTransfer> transfer, std::size_t bytes,
                                  RemoteBuffer remote, u64 direction);
  Task<Result<void>> transfer(Buffer local, RemoteBuffer remote, u64 direction);

  OfiContext& context_;
  std::shared_ptr<OfiEndpoint> endpoint_;
  std::string own_address_;
  OfiPeer peer_;
  Semaphore slots_{context_.loop, kOfiQueueDepth};
  Condition changed_{context_.loop};
};

}  // namespace claudefs::runtime::detail
