#include "runtime/detail/ofi_library.h"

#include <fmt/format.h>
#include <rdma/fi_errno.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>

#include "runtime/detail/optional_library.h"

namespace claudefs::runtime::detail {
namespace {

struct OfiFunctions {
  decltype(&fi_version) version;
  decltype(&fi_getinfo) getinfo;
  decltype(&fi_dupinfo) dupinfo;
  decltype(&fi_freeinfo) freeinfo;
  decltype(&fi_fabric) fabric;
  decltype(&fi_strerror) strerror;
};

Result<OfiFunctions> open_ofi_library() {
  // The registration cache keeps keys valid after fi_close(), and its monitor patches the allocator.
  ::setenv("FI_MR_CACHE_MAX_COUNT", "0", 1);
  ::setenv("FI_MR_CACHE_MONITOR", "disabled", 1);
  ::setenv("FI_EFA_MR_CACHE_ENABLE", "0", 1);
  // EFA's path within a machine has no file descriptor to wait on, and copies without the card's checks.
  ::setenv("FI_EFA_ENABLE_SHM_TRANSFER", "0", 1);
  // As fi_cxi(7) advises, so that a stale key matches neither a closed registration nor a new one.
  ::setenv("FI_CXI_MR_MATCH_EVENTS", "1", 1);
  ::setenv("FI_CXI_OPTIMIZED_MRS", "0", 1);
  ::setenv("FI_CXI_PROV_KEY_CACHE", "0", 1);
  // Debian's build links libinfinipath, which would install handlers for SIGTERM, SIGINT and faults.
  ::setenv("IPATH_NO_BACKTRACE", "1", 1);
  void* const library = open_library("libfabric.so.1");
  if (library == nullptr)
    return fail(Errc::not_configured,
                fmt::format("{}; install the package libfabric1 (Debian, Ubuntu) or libfabric", ::dlerror()));
  OfiFunctions out{};
  take_function(library, "fi_version", out.version);
  take_function(library, "fi_getinfo", out.getinfo);
  take_function(library, "fi_dupinfo", out.dupinfo);
  take_function(library, "fi_freeinfo", out.freeinfo);
  take_function(library, "fi_fabric", out.fabric);
  take_function(library, "fi_strerror", out.strerror);
  return out;
}

const Result<OfiFunctions>& ofi() {
  static const Result<OfiFunctions> functions = open_ofi_library();
  return functions;
}

OfiPtr<fi_info> ofi_hints(const OfiProvider& provider, bool server) {
  OfiPtr<fi_info> hints(ofi()->dupinfo(nullptr));
  CFS_CHECK(hints != nullptr);
  hints->domain_attr->threading = FI_THREAD_SAFE;  // workers register memory
  hints->domain_attr->mr_mode = FI_MR_LOCAL | FI_MR_VIRT_ADDR | FI_MR_ALLOCATED | FI_MR_PROV_KEY;
  hints->fabric_attr->prov_name = ::strdup(provider.name.c_str());
  if (provider.connected) {
    hints->caps = FI_MSG | FI_RMA;
    hints->mode = FI_RX_CQ_DATA;
    hints->ep_attr->type = FI_EP_MSG;
    hints->tx_attr->size = hints->rx_attr->size = kOfiQueueDepth;
    return hints;
  }
  // No mode bits: efa and cxi need none. FI_CONTEXT2 would select efa-direct, which older cards lack for RMA.
  hints->caps = FI_RMA | FI_READ | FI_WRITE | FI_REMOTE_READ | FI_REMOTE_WRITE;
  hints->ep_attr->type = FI_EP_RDM;
  hints->tx_attr->op_flags = FI_DELIVERY_COMPLETE;
  // EFA allocates a packet buffer for each entry, and a caller receives no messages.
  if (!server) hints->rx_attr->size = 8 * kOfiQueueDepth;
  hints->domain_attr->mr_mode |= FI_MR_ENDPOINT;
  return hints;
}

}  // namespace

OfiProvider ofi_provider(const std::string& option) {
  if (option == "verbs") return {.name = option, .connected = true, .hardware = true};
  if (option == "efa" || option == "cxi") return {.name = option, .hardware = true, .uses_ip = false};
  if (option == "tcp") return {.name = option, .connected = true};
  return {.name = option == "tcp-rdm" ? "tcp" : option, .uses_ip = option != "shm"};
}

void OfiDeleter::operator()(fi_info* info) const { ofi()->freeinfo(info); }

Result<void> load_ofi() {
  if (!ofi()) return fail(ofi().error());
  return {};
}

Result<void> check_ofi(i64 status, std::string_view action) {
  if (status >= 0) return {};
  return fail(Errc::unavailable, fmt::format("{}: {}", action, ofi()->strerror(static_cast<int>(-status))));
}

const fi_info& nth_ofi_card(const fi_info& list, unsigned card) {
  const auto name_of = [](const fi_info* info) {
    return std::string_view(info->domain_attr->name != nullptr ? info->domain_attr->name : "");
  };
  std::vector<const fi_info*> cards;
  for (const fi_info* each = &list; each != nullptr; each = each->next)
    if (std::ranges::count(cards, name_of(each), name_of) == 0) cards.push_back(each);
  return *cards[card % cards.size()];
}

Result<OfiPtr<fi_info>> find_ofi_device(const OfiProvider& provider, const HostPort& at, u64 flags,
                                        unsigned card) {
  const OfiPtr<fi_info> hints = ofi_hints(provider, flags == FI_SOURCE);
  // Below 1.18, EFA emulates RDMA on cards that have it.
  const u32 version =
      provider.connected ? FI_VERSION(1, 9) : std::min<u32>(ofi()->version(), FI_VERSION(1, 18));
  const bool any = at.host.empty() || !provider.uses_ip;
  if (!any) hints->addr_format = at.host.contains(':') ? FI_SOCKADDR_IN6 : FI_SOCKADDR_IN;
  const std::string port = std::to_string(at.port);
  fi_info* found = nullptr;
  const int status = ofi()->getinfo(version, any ? nullptr : at.host.c_str(), any ? nullptr : port.c_str(),
                                    any ? 0 : flags | FI_NUMERICHOST, hints.get(), &found);
  if (status == -FI_ENODATA)
    return fail(Errc::unavailable,
                any ? fmt::format("libfabric finds no active {0} device; see `fi_info -p {0}`", provider.name)
                    : fmt::format("no {} device {} {}; set the server's --rdma-address", provider.name,
                                  flags == FI_SOURCE ? "has the address" : "reaches", at.host));
  TRY(check_ofi(status, "find an RDMA device"));
  OfiPtr<fi_info> device(found);
  if (!provider.uses_ip) device.reset(ofi()->dupinfo(&nth_ofi_card(*found, card)));
  CFS_CHECK(device != nullptr);
  // A write completes there when it has left the card, so the reply on TCP could overtake its data.
  if (!any && device->ep_attr->protocol == FI_PROTO_IWARP)
    return fail(
        Errc::unsupported,
        fmt::format("{} uses iWARP, which is not supported: switch the card to RoCE, or set transport=tcp",
                    device->domain_attr->name));
  return device;
}

Result<std::shared_ptr<fid_fabric>> open_ofi_fabric(const fi_info& info) {
  TRY_ASSIGN(auto fabric, open_ofi<fid_fabric>("open the fabric", [&](auto** out) {
               return ofi()->fabric(info.fabric_attr, out, nullptr);
             }));
  return std::shared_ptr<fid_fabric>(std::move(fabric));
}

}  // namespace claudefs::runtime::detail
