#include "runtime/detail/ofi_queues.h"

#include <endian.h>
#include <poll.h>
#include <rdma/fi_errno.h>

#include <array>

namespace claudefs::runtime::detail {

Result<OfiPtr<fid_eq>> open_ofi_events(fid_fabric& fabric, fi_wait_obj wait) {
  fi_eq_attr attributes{.wait_obj = wait};
  return open_ofi<fid_eq>("open an event queue",
                          [&](auto** out) { return fi_eq_open(&fabric, &attributes, out, nullptr); });
}

Result<std::optional<OfiEvent>> read_ofi_event(fid_eq& queue) {
  constexpr std::size_t kMaxPrivateData = 256;
  alignas(fi_eq_cm_entry) std::array<std::byte, sizeof(fi_eq_cm_entry) + kMaxPrivateData> bytes{};
  OfiEvent event;
  ssize_t status = fi_eq_read(&queue, &event.kind, bytes.data(), bytes.size(), 0);
  if (status == -FI_EAGAIN) return std::nullopt;
  if (fi_eq_err_entry error{}; status == -FI_EAVAIL && fi_eq_readerr(&queue, &error, 0) > 0 && error.err != 0)
    status = -std::abs(error.err);
  TRY(check_ofi(status, "RDMA connection"));
  if (event.kind == FI_CONNREQ) {
    const auto* entry = reinterpret_cast<const fi_eq_cm_entry*>(bytes.data());
    event.info.reset(entry->info);
    std::memcpy(&event.token, entry->data, sizeof event.token);
    event.token = le64toh(event.token);
  }
  return std::optional(std::move(event));
}

Task<Result<void>> wait_for_ofi(UringLoop* loop, fid_fabric* fabric, fid* queue) {
  int status = fi_trywait(fabric, &queue, 1);
  int descriptor = -1;
  if (status == 0) status = fi_control(queue, FI_GETWAIT, &descriptor);
  if (status == 0)
    status =
        co_await loop->submit([&](io_uring_sqe* sqe) { io_uring_prep_poll_add(sqe, descriptor, POLLIN); });
  else
    co_await loop->yield();
  co_return check_ofi(status == -FI_EAGAIN || status == -FI_EINTR ? 0 : status, "wait for the fabric");
}

}  // namespace claudefs::runtime::detail
