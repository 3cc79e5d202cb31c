// How the kernel passes requests: one by one through /dev/fuse, or through queues in io_uring. The second way
// needs fewer system calls. Linux has it since 6.14, and only an administrator can switch it on.
#include "access/fuse/detail/newer.h"
#include "access/fuse/detail/session.h"
#include "base/log.h"
#include "runtime/queued_device.h"

namespace claudefs::access::fuse::detail {

// The kernel passes nothing more through the device once it has heard that there will be queues. So this
// finds out before the answer to INIT whether there can be any. Errors: unsupported, with the reason and the
// mend.
Result<void> Session::prepare_queues(const fuse_init_in& in) {
  if (context_.options.uring == Uring::off)
    return fail(Errc::unsupported, "the mount has the option uring=off");
  if (in.minor < kMinorOfUring)
    return fail(Errc::unsupported, "this kernel has no FUSE over io_uring; Linux 6.14 and later have it");
  if ((in.flags & kInitExtended) == 0 || (in.flags2 & kOverUring) == 0)
    return fail(
        Errc::unsupported,
        "the kernel has it switched off; `echo Y > /sys/module/fuse/parameters/enable_uring` switches it "
        "on for new mounts");
  auto* queued = dynamic_cast<runtime::QueuedDevice*>(device_.get());
  if (queued == nullptr) return fail(Errc::unsupported, "this device has no queues");
  return queued->prepare_queues(context_.options.io_bytes_max);
}

Task<void> Session::open_queues(Result<void> prepared) {
  if (prepared) {
    auto* queued = dynamic_cast<runtime::QueuedDevice*>(device_.get());
    prepared = co_await queued->open_queues([this](Buffer packet) { take(std::move(packet)); }).result();
  }
  stats_.over_uring = prepared.has_value();
  record_kernel(stats_.over_uring);
  if (prepared)
    log::info("fuse", "requests come over io_uring");
  else
    log::write(context_.options.uring == Uring::on ? log::Level::warn : log::Level::info, "fuse",
               "requests come over /dev/fuse, not over io_uring", {log::kv("why", prepared.error().text)});
}

}  // namespace claudefs::access::fuse::detail
