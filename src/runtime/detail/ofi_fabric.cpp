// The Fabric of real processes, and the probe for it.
#include <fmt/format.h>
#include <rdma/fi_cm.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/log.h"
#include "runtime/detail/network.h"
#include "runtime/detail/ofi_address.h"
#include "runtime/detail/ofi_link.h"

namespace claudefs::runtime {
namespace detail {
namespace {

constexpr u64 kMinMemlock = 256_MiB;

// Accepts an endpoint for each link. They share a domain, and so its registered buffers.
class OfiConnectedListener final : public FabricListener {
 public:
  explicit OfiConnectedListener(OfiContext& context) : context_(context), scope_(context.loop) {}

  Result<void> open(const std::string& host) {
    TRY_ASSIGN(info_, find_ofi_device(context_.provider, {host, 0}, FI_SOURCE));
    TRY_ASSIGN(fabric_, open_ofi_fabric(*info_));
    TRY_ASSIGN(events_, open_ofi_events(*fabric_, FI_WAIT_FD));
    const std::string action = fmt::format("listen on {} (see --rdma-address)", host);
    TRY_ASSIGN(endpoint_, open_ofi<fid_pep>(action, [&](auto** out) {
                 return fi_passive_ep(fabric_.get(), info_.get(), out, nullptr);
               }));
    TRY(check_ofi(fi_pep_bind(endpoint_.get(), &events_->fid, 0), action));
    TRY(check_ofi(fi_listen(endpoint_.get()), action));
    TRY_ASSIGN(address_, ofi_address_of(context_.provider, endpoint_->fid));
    scope_.spawn(accept_loop());
    return {};
  }
  std::string address() const override { return address_; }
  Result<std::shared_ptr<FabricLink>> expect(u64 token) override {
    std::erase_if(expected_, [](const auto& entry) { return entry.second.expired(); });
    auto link = std::make_shared<OfiLink>(context_);
    expected_[token] = link;
    return link;
  }

 private:
  Task<void> accept_loop() {
    for (;;) {
      const Result<std::optional<OfiEvent>> event = read_ofi_event(*events_);
      if (event && *event && (*event)->kind == FI_CONNREQ) answer(**event);
      // An error usually concerns one peer. The pause keeps a lasting one from spinning.
      if (!event || !co_await wait_for_ofi(&context_.loop, fabric_.get(), &events_->fid))
        co_await context_.loop.sleep(100ms);
    }
  }
  void answer(const OfiEvent& request) {
    const auto entry = expected_.extract(request.token);
    const std::shared_ptr<OfiLink> link = entry ? entry.mapped().lock() : nullptr;
    if (link && !link->is_closed()) return link->accept(domain_for(*request.info), *endpoint_, *request.info);
    (void)fi_reject(endpoint_.get(), request.info->handle, nullptr, 0);
  }
  Result<std::shared_ptr<OfiDomain>> domain_for(fi_info& request) {
    const char* const device = request.domain_attr->name;
    std::weak_ptr<OfiDomain>& known = domains_[device != nullptr ? device : ""];
    if (auto domain = known.lock()) return domain;
    TRY_ASSIGN(auto domain, OfiDomain::open(context_.memory, fabric_, request));
    known = domain;
    return domain;
  }

  OfiContext& context_;
  OfiPtr<fi_info> info_;
  std::shared_ptr<fid_fabric> fabric_;
  OfiPtr<fid_eq> events_;
  OfiPtr<fid_pep> endpoint_;
  std::string address_;
  std::map<std::string, std::weak_ptr<OfiDomain>> domains_;  // by device
  std::map<u64, std::weak_ptr<OfiLink>> expected_;
  Scope scope_;
};

Result<void> open_in_new_domain(OfiEndpoint& endpoint, FabricMemory& memory, fi_info& info) {
  TRY_ASSIGN(auto fabric, open_ofi_fabric(info));
  TRY_ASSIGN(auto domain, OfiDomain::open(memory, std::move(fabric), info));
  return endpoint.open(std::move(domain), info);
}

// One endpoint serves all links, because a card has only a few hundred.
class OfiConnectionlessListener final : public FabricListener {
 public:
  explicit OfiConnectionlessListener(OfiContext& context) : context_(context) {}
  ~OfiConnectionlessListener() override {
    if (endpoint_) endpoint_->close("the server has stopped");
  }

  Result<void> open(const std::string& host) {
    TRY_ASSIGN(info_, find_ofi_device(context_.provider, {host, 0}, FI_SOURCE, context_.card));
    return open_endpoint();
  }
  std::string address() const override { return address_; }
  Result<std::shared_ptr<FabricLink>> expect(u64 /*token*/) override {
    if (endpoint_->is_closed()) TRY(open_endpoint());
    return std::make_shared<OfiLink>(context_, endpoint_);
  }

 private:
  Result<void> open_endpoint() {
    auto endpoint = std::make_shared<OfiEndpoint>(context_, OfiEndpoint::Users::listener);
    TRY(open_in_new_domain(*endpoint, context_.memory, *info_));
    TRY_ASSIGN(address_, ofi_address_of(context_.provider, endpoint->handle()->fid));
    endpoint_ = std::move(endpoint);
    endpoint_->start();
    return {};
  }

  OfiContext& context_;
  OfiPtr<fi_info> info_;
  std::shared_ptr<OfiEndpoint> endpoint_;
  std::string address_;
};

class OfiFabric final : public Fabric {
 public:
  OfiFabric(UringLoop& loop, Offload& workers, const std::string& provider, FabricMemory* totals)
      : provider_(provider),
        context_{loop, workers, ofi_provider(provider), totals != nullptr ? *totals : memory} {}
  std::unique_ptr<Fabric> for_reactor(Env& env) override {
    auto fabric = dynamic_cast<UringNetwork&>(env.network()).make_fabric(provider_, &memory);
    static_cast<OfiFabric&>(*fabric).context_.card = reactors_of(env).own_index();
    return fabric;
  }
  Result<std::unique_ptr<FabricListener>> listen(const std::string& address) override {
    TRY_ASSIGN(const std::string host, ip_host_of(address));
    // libfabric would pick any device, and so open a local cluster to the network.
    if (context_.provider.hardware && (host.starts_with("127.") || host == "::1"))
      return fail(Errc::unsupported, "the loopback interface has no RDMA device");
    return context_.provider.connected ? listen_with<OfiConnectedListener>(host)
                                       : listen_with<OfiConnectionlessListener>(host);
  }
  Task<Result<std::shared_ptr<FabricLink>>> connect(std::string address, u64 token) override {
    if (!context_.provider.connected) co_return co_await call(std::move(address)).result();
    const auto link = std::make_shared<OfiLink>(context_);
    co_await link->connect(std::move(address), token);
    co_return std::shared_ptr<FabricLink>(link);
  }

 private:
  // All links through one device share an endpoint: MPI and NCCL need the few hundred that a card has.
  Task<Result<std::shared_ptr<FabricLink>>> call(std::string address) {
    const auto turn = co_await opening_.lock();
    Result<OfiPtr<fi_info>> route;
    co_await context_.workers.run([&] { route = find_ofi_route(context_, address); });
    const OfiPtr<fi_info> info = co_await std::move(route);
    std::string device = info->domain_attr->name != nullptr ? info->domain_attr->name : "";
    if (info->src_addr != nullptr) device.append(static_cast<const char*>(info->src_addr), info->src_addrlen);
    std::shared_ptr<OfiEndpoint> endpoint = callers_[device].lock();
    if (!endpoint || endpoint->is_closed()) {
      endpoint = std::make_shared<OfiEndpoint>(context_, OfiEndpoint::Users::callers);
      Result<void> opened;
      co_await context_.workers.run([&] { opened = open_in_new_domain(*endpoint, context_.memory, *info); });
      co_await std::move(opened);
      endpoint->start();
      callers_[device] = endpoint;
    }
    const auto link = std::make_shared<OfiLink>(context_, std::move(endpoint));
    co_await link->call(address);
    co_return std::shared_ptr<FabricLink>(link);
  }

  template <class Listener>
  Result<std::unique_ptr<FabricListener>> listen_with(const std::string& host) {
    auto listener = std::make_unique<Listener>(context_);
    TRY(listener->open(host));
    return listener;
  }

  const std::string provider_;
  OfiContext context_;
  Mutex opening_{context_.loop};
  std::map<std::string, std::weak_ptr<OfiEndpoint>> callers_;  // by device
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

// Returns the provider. verbs comes first, because peers of 0.3.0 have no other.
Result<std::string> probe_fabric(const std::string& option) {
  if (option == "auto" || ofi_provider(option).hardware) TRY(check_memlock());
  TRY(load_ofi());
  if (option != "auto") {
    TRY(find_ofi_device(ofi_provider(option), {}, 0));
    return option;
  }
  for (const char* const candidate : {"verbs", "efa", "cxi"})
    if (find_ofi_device(ofi_provider(candidate), {}, 0)) return candidate;
  return fail(Errc::unavailable,
              "libfabric finds no active verbs, efa or cxi device; see `fi_info -p NAME`, and for EFA or "
              "Slingshot put the vendor's libfabric in LD_LIBRARY_PATH");
}

bool has_rdma_device() { return ::access("/dev/infiniband", F_OK) == 0 || ::access("/dev/cxi0", F_OK) == 0; }

}  // namespace

std::unique_ptr<Fabric> UringNetwork::make_fabric(const std::string& provider, FabricMemory* totals) {
  return std::make_unique<OfiFabric>(loop_, offload_, provider, totals);
}

}  // namespace detail

std::vector<std::string> TransportOptions::addresses() const {
  std::vector<std::string> out;
  for (std::size_t from = 0; !address.empty() && from <= address.size(); from += out.back().size() + 1)
    out.push_back(address.substr(from, address.find(',', from) - from));
  return out;
}

void open_transport(Env& env, const TransportOptions& options) {
  Transport& transport = transport_of(env);
  transport.options = options;
  transport.unused.rdma_requested = options.mode == "rdma";
  // Loading libfabric takes tenths of a second, which a machine without a device must not pay.
  const bool expected = options.mode == "rdma" || (options.mode == "auto" && detail::has_rdma_device());
  if (!expected) {
    transport.why_off =
        options.mode == "tcp" ? "--transport is tcp" : "no RDMA device in /dev/infiniband or /dev/cxi0";
  } else if (const Result<std::string> usable = detail::probe_fabric(options.provider); !usable) {
    transport.why_off = transport.unused.rdma = usable.error().text;
    log::warn("rdma", "RDMA is off, using TCP: " + transport.why_off);
  } else {
    transport.options.provider = *usable;
    transport.fabric = dynamic_cast<detail::UringNetwork&>(env.network()).make_fabric(*usable);
    u64& idle = transport.fabric->memory.max_idle_bytes;  // each further reactor has its own domains
    idle = std::max<u64>(idle / std::max(reactors_of(env).count() - 1, 1U), 16_MiB);
  }
}

}  // namespace claudefs::runtime
