// libfabric's event and completion queues on the event loop.
#pragma once

#include <rdma/fi_eq.h>

#include "runtime/detail/ofi_library.h"
#include "runtime/detail/uring_loop.h"

namespace claudefs::runtime::detail {

struct OfiEvent {
  u32 kind = 0;          // FI_CONNREQ, FI_CONNECTED or FI_SHUTDOWN
  OfiPtr<fi_info> info;  // of a request
  u64 token = 0;         // of a request
};

Result<OfiPtr<fid_eq>> open_ofi_events(fid_fabric& fabric, fi_wait_obj wait);
// Nothing if the queue is empty.
Result<std::optional<OfiEvent>> read_ofi_event(fid_eq& queue);
// Returns when the queue may have entries, or the provider has work to do. Always yields.
Task<Result<void>> wait_for_ofi(UringLoop* loop, fid_fabric* fabric, fid* queue);

}  // namespace claudefs::runtime::detail
