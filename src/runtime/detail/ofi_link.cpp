#include "runtime/detail/ofi_link.h"

#include <endian.h>
#include <rdma/fi_cm.h>

#include "runtime/detail/ofi_address.h"

namespace claudefs::runtime::detail {

// The endpoint owns the registration, so that it outlasts an abandoned region.
class OfiLink::Region final : public FabricRegion {
 public:
  Region(OfiLink& link, std::unique_ptr<OfiRegistration> memory)
      : link_(link), memory_(memory.get()), remote_(link.endpoint_->domain().remote(*memory)) {
    link_.endpoint_->keep_exposed(std::move(memory));
  }
  ~Region() override {
    if (memory_ == nullptr) return;
    link_.close("a transfer was abandoned");
    link_.endpoint_->abandon_exposed(remote_.length);
  }
  RemoteBuffer remote() const override { return remote_; }
  Task<void> release() override {
    if (link_.is_closed()) co_return;
    const OfiEndpoint::Use use(*link_.endpoint_);
    std::unique_ptr<OfiRegistration> memory = link_.endpoint_->take_exposed(std::exchange(memory_, nullptr));
    co_await link_.context_.workers.run([&] { memory.reset(); });
  }

 private:
  OfiLink& link_;
  const OfiRegistration* memory_;
  RemoteBuffer remote_;
};

// Leaves a transfer that has not completed to the endpoint.
class OfiLink::Posted {
 public:
  Posted(OfiLink& link, OfiTransfer& transfer) : link_(link), transfer_(transfer) {}
  ~Posted() {
    if (transfer_.outcome) return;
    link_.close("a transfer was abandoned");
    link_.endpoint_->abandon(transfer_);
  }

 private:
  OfiLink& link_;
  OfiTransfer& transfer_;
};

OfiLink::OfiLink(OfiContext& context, std::shared_ptr<OfiEndpoint> shared)
    : FabricLink(context.loop),
      context_(context),
      endpoint_(shared ? std::move(shared)
                       : std::make_shared<OfiEndpoint>(context, OfiEndpoint::Users::one_link)) {
  endpoint_->attach(*this);
}

OfiLink::~OfiLink() {
  close("the link is no longer used");
  endpoint_->detach(*this);
}

Result<OfiPtr<fi_info>> find_ofi_route(const OfiContext& context, const std::string& address) {
  const OfiProvider& provider = context.provider;
  TRY(parse_ofi_address(provider, address));
  TRY_ASSIGN(const HostPort to, provider.uses_ip ? parse_host_port(address) : HostPort());
  return find_ofi_device(provider, to, 0, context.card);
}

Result<void> OfiLink::open_endpoint(const std::string& address, u64 token) {
  TRY_ASSIGN(const OfiPtr<fi_info> info, find_ofi_route(context_, address));
  TRY_ASSIGN(auto fabric, open_ofi_fabric(*info));
  TRY_ASSIGN(auto domain, OfiDomain::open(context_.memory, std::move(fabric), *info));
  TRY(endpoint_->open(std::move(domain), *info));
  token = htole64(token);
  return check_ofi(fi_connect(endpoint_->handle(), info->dest_addr, &token, sizeof token), "RDMA connection");
}

Result<void> OfiLink::call(const std::string& address) {
  if (endpoint_->is_closed()) return fail(Errc::connection_lost, "the endpoint has closed");
  TRY_ASSIGN(own_address_, ofi_address_of(context_.provider, endpoint_->handle()->fid));
  TRY_ASSIGN(peer_, endpoint_->add_peer(address));  // EFA serves only initiators in the address vector
  return {};
}

Task<Result<void>> OfiLink::connect(std::string address, u64 token) {
  Result<void> opened;
  co_await context_.workers.run([&] { opened = open_endpoint(address, token); });  // route resolution blocks
  co_await std::move(opened);
  endpoint_->start();
  co_await endpoint_->wait_until_connected();
  co_return check_open();
}

void OfiLink::accept(Result<std::shared_ptr<OfiDomain>> domain, fid_pep& listener, fi_info& request) {
  Result<void> done = domain ? endpoint_->open(std::move(*domain), request) : fail(domain.error());
  if (done) done = check_ofi(fi_accept(endpoint_->handle(), nullptr, 0), "accept an RDMA connection");
  if (done) return endpoint_->start();
  // fi_endpoint() may consume the handle even if it fails.
  if (!endpoint_->has_queues()) (void)fi_reject(&listener, request.handle, nullptr, 0);
  close(done.error().text);
}

Result<void> OfiLink::set_peer(const std::string& address, const std::string& connected_from) {
  TRY(check_open());
  if (!endpoint_->is_shared() || peer_) return fail(Errc::invalid_argument, "the link already has a peer");
  // Otherwise a client could make the node open TCP connections to any host.
  if (context_.provider.uses_ip) {
    TRY_ASSIGN(const std::string host, ip_host_of(address));
    TRY_ASSIGN(const std::string expected, ip_host_of(connected_from));
    if (host != expected)
      return fail(Errc::invalid_argument,
                  "the peer's RDMA address is not on " + expected + "; remove the node's --rdma-address");
  }
  TRY_ASSIGN(peer_, endpoint_->add_peer(address));
  return {};
}

void OfiLink::disconnect() {
  endpoint_->link_closed(reason());
  peer_.reset();
  changed_.notify_all();
}

Result<void> OfiLink::check_open() const {
  if (is_closed()) return fail(Errc::connection_lost, reason());
  return {};
}

// The caller holds a Use.
Task<Result<std::unique_ptr<OfiRegistration>>> OfiLink::register_memory(Buffer buffer, u64 access) {
  Result<std::unique_ptr<OfiRegistration>> memory;
  const OfiDomain& domain = endpoint_->domain();
  fid_ep* const endpoint = endpoint_->handle();
  co_await context_.workers.run([&] { memory = domain.register_memory(buffer, access, endpoint); });
  co_await check_open();
  co_return std::move(memory);
}

Task<Result<std::unique_ptr<FabricRegion>>> OfiLink::expose(Buffer buffer, RemoteAccess access) {
  co_await check_open();
  const OfiEndpoint::Use use(*endpoint_);
  const u64 flags = access == RemoteAccess::read ? FI_REMOTE_READ : FI_REMOTE_WRITE;
  std::unique_ptr<OfiRegistration> memory = co_await register_memory(std::move(buffer), flags);
  co_return std::unique_ptr<FabricRegion>(std::make_unique<Region>(*this, std::move(memory)));
}

Task<void> OfiLink::copy(ByteSpan from, std::byte* to) {
  constexpr std::size_t kMaxCopyOnReactor = 128_KiB;
  if (from.size() <= kMaxCopyOnReactor)
    copy_bytes(from, to);
  else
    co_await context_.workers.run([=] { copy_bytes(from, to); });
}

Task<Result<void>> OfiLink::run_transfer(std::shared_ptr<OfiTransfer> transfer, std::size_t bytes,
                                         RemoteBuffer remote, u64 direction) {
  for (;; co_await context_.loop.sleep(1ms)) {
    co_await check_open();
    if (co_await endpoint_->post(transfer, bytes, remote, direction)) break;
  }
  const Posted posted(*this, *transfer);
  while (!transfer->outcome && !is_closed()) co_await changed_.wait();
  if (transfer->outcome && !*transfer->outcome) close(transfer->outcome->error().text);
  co_return check_open();
}

// The provider sees only pooled buffers, so a late transfer cannot reach `local`.
Task<Result<void>> OfiLink::transfer(Buffer local, RemoteBuffer remote, u64 direction) {
  co_await endpoint_->wait_until_connected();
  co_await check_open();
  if (!context_.provider.connected && !peer_)
    co_return fail(Errc::invalid_argument, "the peer has not sent its RDMA address");
  const OfiEndpoint::Use use(*endpoint_);
  const std::size_t size = OfiDomain::pooled_size(local.size());
  const auto transfer = std::make_shared<OfiTransfer>(endpoint_->domain().take_idle(size), peer_, &changed_);
  if (!transfer->memory)
    transfer->memory = co_await register_memory(Buffer::allocate(size, 4_KiB), FI_READ | FI_WRITE);
  const MutableByteSpan pooled = transfer->memory->buffer().mutable_span().first(local.size());
  if (direction == FI_WRITE) co_await copy(local, pooled.data());
  co_await run_transfer(transfer, local.size(), remote, direction);
  if (direction == FI_READ) co_await copy(pooled, local.data());
  OfiRegistrations surplus = endpoint_->domain().keep_idle(std::move(transfer->memory));
  if (!surplus.empty()) co_await context_.workers.run([&] { surplus.clear(); });
  co_return Result<void>();
}

Task<Result<Buffer>> OfiLink::read(RemoteBuffer from) {
  const Semaphore::Permit slot = co_await slots_.acquire();
  Buffer bytes = Buffer::allocate(from.length, 4_KiB);
  co_await transfer(bytes, from, FI_READ);
  co_return bytes;
}

Task<Result<void>> OfiLink::write(Buffer bytes, RemoteBuffer to) {
  const Semaphore::Permit slot = co_await slots_.acquire();
  co_return co_await transfer(std::move(bytes), to, FI_WRITE).result();
}

}  // namespace claudefs::runtime::detail
