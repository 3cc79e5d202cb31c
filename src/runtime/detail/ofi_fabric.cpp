// The Fabric of real processes, and the probe for it.
#include <fmt/format.h>
#include <rdma/fi_cm.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/log.h"
#include "runtime/detail/network.h"
#include "runtime/detail/ofi_link.h"

namespace claudefs::runtime {
namespace detail {
namespace {

constexpr u64 kMinMemlock = 256_MiB;

class OfiListener final : public FabricListener {
 public:
  OfiListener(UringLoop& loop, Offload& workers) : loop_(loop), workers_(workers), scope_(loop) {}

  Result<void> open(const std::string& provider, const std::string& host) {
    TRY_ASSIGN(info_, find_ofi_device(provider, {host, 0}, FI_SOURCE));
    TRY_ASSIGN(fabric_, open_ofi_fabric(*info_));
    TRY_ASSIGN(events_, open_ofi_events(*fabric_));
    const std::string action = fmt::format("listen on {} (see --rdma-address)", host);
    TRY_ASSIGN(endpoint_, open_ofi<fid_pep>(action, [&](auto** out) {
                 return fi_passive_ep(fabric_.get(), info_.get(), out, nullptr);
               }));
    TRY(check_ofi(fi_pep_bind(endpoint_.get(), &events_->fid, 0), action));
    TRY(check_ofi(fi_listen(endpoint_.get()), action));
    std::size_t size = sizeof address_.storage;
    TRY(check_ofi(fi_getname(&endpoint_->fid, &address_.storage, &size), action));
    address_.size = static_cast<socklen_t>(size);
    scope_.spawn(accept_loop());
    return {};
  }
  std::string address() const override { return to_text(address_); }
  std::shared_ptr<FabricLink> expect(u64 token) override {
    std::erase_if(expected_, [](const auto& entry) { return entry.second.expired(); });
    auto link = std::make_shared<OfiLink>(loop_, workers_);
    expected_[token] = link;
    return link;
  }

 private:
  Task<void> accept_loop() {
    for (;;) {
      const Result<std::optional<OfiEvent>> event = read_ofi_event(*events_);
      if (event && *event && (*event)->kind == FI_CONNREQ) answer(**event);
      // An error usually concerns one peer. The pause keeps a lasting one from spinning.
      if (!event || !co_await wait_for_ofi(&loop_, fabric_.get(), &events_->fid)) co_await loop_.sleep(100ms);
    }
  }
  void answer(const OfiEvent& request) {
    const auto entry = expected_.extract(request.token);
    const std::shared_ptr<OfiLink> link = entry ? entry.mapped().lock() : nullptr;
    if (link && !link->is_closed()) return link->accept(fabric_, *endpoint_, *request.info);
    (void)fi_reject(endpoint_.get(), request.info->handle, nullptr, 0);
  }

  UringLoop& loop_;
  Offload& workers_;
  OfiPtr<fi_info> info_;
  std::shared_ptr<fid_fabric> fabric_;
  OfiPtr<fid_eq> events_;
  OfiPtr<fid_pep> endpoint_;
  SocketAddress address_;
  std::map<u64, std::weak_ptr<OfiLink>> expected_;
  Scope scope_;
};

class OfiFabric final : public Fabric {
 public:
  OfiFabric(UringLoop& loop, Offload& workers, std::string provider)
      : loop_(loop), workers_(workers), provider_(std::move(provider)) {}
  Result<std::unique_ptr<FabricListener>> listen(const std::string& address) override {
    TRY_ASSIGN(HostPort at, parse_host_port(address));
    if (constexpr std::string_view kMappedIpv4 = "::ffff:"; at.host.starts_with(kMappedIpv4))
      at.host.erase(0, kMappedIpv4.size());
    // libfabric would pick any device, and so open a local cluster to the network.
    if (provider_ != "tcp" && (at.host.starts_with("127.") || at.host == "::1"))
      return fail(Errc::unsupported, "the loopback interface has no RDMA device");
    auto listener = std::make_unique<OfiListener>(loop_, workers_);
    TRY(listener->open(provider_, at.host));
    return listener;
  }
  Task<Result<std::shared_ptr<FabricLink>>> connect(std::string address, u64 token) override {
    const HostPort to = co_await parse_host_port(address);
    if (to.host.empty()) co_return fail(Errc::invalid_argument, "the peer's RDMA address has no host");
    const auto link = std::make_shared<OfiLink>(loop_, workers_);
    co_await link->connect(provider_, to, token);
    co_return std::shared_ptr<FabricLink>(link);
  }

 private:
  UringLoop& loop_;
  Offload& workers_;
  std::string provider_;
};

// CAP_IPC_LOCK lifts the limit, but not in a user namespace. So ask the kernel, without touching a page.
Result<void> check_memlock() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_MEMLOCK, &limit) != 0) return {};
  limit.rlim_cur = limit.rlim_max;
  if (::setrlimit(RLIMIT_MEMLOCK, &limit) == 0 && limit.rlim_cur >= kMinMemlock) return {};
  void* const range = ::mmap(nullptr, kMinMemlock, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (range == MAP_FAILED) return fail_errno(errno, "probe the memlock limit");
  const bool locked = ::mlock2(range, kMinMemlock, MLOCK_ONFAULT) == 0;
  ::munmap(range, kMinMemlock);
  if (locked) return {};
  return fail(Errc::not_configured,
              fmt::format("the memlock limit is {} KiB, and RDMA needs {} MiB; raise it with `ulimit -l` or "
                          "LimitMEMLOCK=infinity",
                          limit.rlim_cur / 1_KiB, kMinMemlock / 1_MiB));
}

Result<void> probe_fabric(const std::string& provider) {
  if (provider != "tcp") TRY(check_memlock());
  TRY(load_ofi());
  TRY(find_ofi_device(provider, {}, 0));
  return {};
}

}  // namespace

std::unique_ptr<Fabric> UringNetwork::make_fabric(const std::string& provider) {
  return std::make_unique<OfiFabric>(loop_, offload_, provider);
}

}  // namespace detail

void open_transport(Env& env, const TransportOptions& options) {
  Transport& transport = transport_of(env);
  transport.options = options;
  transport.unused.rdma_requested = options.mode == "rdma";
  // Loading libfabric takes tenths of a second, which a machine without a device must not pay.
  const bool expected =
      options.mode == "rdma" || (options.mode == "auto" && ::access("/dev/infiniband", F_OK) == 0);
  if (!expected) {
    transport.why_off = options.mode == "tcp" ? "--transport is tcp" : "no RDMA device in /dev/infiniband";
  } else if (const Result<void> usable = detail::probe_fabric(options.provider); !usable) {
    transport.why_off = transport.unused.rdma = usable.error().text;
    log::warn("rdma", "RDMA is off, using TCP: " + transport.why_off);
  } else {
    transport.fabric = dynamic_cast<detail::UringNetwork&>(env.network()).make_fabric(options.provider);
  }
}

}  // namespace claudefs::runtime
