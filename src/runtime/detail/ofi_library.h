// libfabric (OFI), loaded at run time. Its other functions are inline, and call through its objects.
#pragma once

#include <rdma/fabric.h>
#undef count_of  // libfabric defines it for its own sources, and we have functions of that name

#include <memory>

#include "runtime/detail/address.h"

namespace claudefs::runtime::detail {

struct OfiDeleter {
  void operator()(fi_info* info) const;
  void operator()(auto* object) const { (void)fi_close(&object->fid); }
};
template <class T>
using OfiPtr = std::unique_ptr<T, OfiDeleter>;

inline constexpr std::size_t kOfiQueueDepth = 32;  // transfers in flight on a link

struct OfiProvider {
  std::string name;        // libfabric's
  bool connected = false;  // FI_EP_MSG; otherwise FI_EP_RDM
  bool hardware = false;
  bool uses_ip = true;
};
// For a value of --rdma-provider. Any other name means that software provider, without connections.
OfiProvider ofi_provider(const std::string& option);

Result<void> load_ofi();  // the functions below require its success

// Fails if `status` is negative.
Result<void> check_ofi(i64 status, std::string_view action);
// Finds the device with the local address (`flags` FI_SOURCE), or with a route to the remote one. With an
// empty host, any device; for a provider without IP, that of nth_ofi_card(). May block.
Result<OfiPtr<fi_info>> find_ofi_device(const OfiProvider& provider, const HostPort& at, u64 flags,
                                        unsigned card = 0);
// The first entry for a card in a list of fi_getinfo(), which may have several. `card` wraps around.
const fi_info& nth_ofi_card(const fi_info& list, unsigned card);
Result<std::shared_ptr<fid_fabric>> open_ofi_fabric(const fi_info& info);

// `open` stores a new object through its argument and returns a status.
template <class T>
Result<OfiPtr<T>> open_ofi(std::string_view action, auto open) {
  T* object = nullptr;
  TRY(check_ofi(open(&object), action));
  return OfiPtr<T>(object);
}

}  // namespace claudefs::runtime::detail
