// A mount goes from one process to another: docs/architecture/handover.md.
#include "access/fuse/detail/session.h"
#include "runtime/pausable_device.h"

namespace claudefs::access::fuse::detail {

using namespace std::chrono_literals;

namespace {
// So long a request may take that is under way. Programs wait meanwhile.
constexpr runtime::Duration kAnsweredWithin = 5s;
constexpr runtime::Duration kMinPause = 25ms, kMaxPause = 400ms, kBetweenPauses = 10ms;
}  // namespace

void Session::pass_on(Pending& pending) {
  CFS_CHECK(!pending.packet.empty());
  pending.answered = true;
  passed_on_.push_back(pending.packet);
}

// These may wait for hours. The other process begins them anew, and what was locked meanwhile stays locked.
void Session::pass_on_lock_waits() {
  for (const auto& [unique, wait] : context_.lock_waits) {
    Pending& pending = *pending_.at(unique);
    if (pending.answered) continue;
    pass_on(pending);
    wait->cancel();
  }
}

// A request may wait for a page whose READ or WRITE is still unread. So a pause in which the requests do not
// end is repeated a few times. The last one stays in force.
Task<void> Session::pause_reading(runtime::PausableDevice* device) {
  const auto has_requests = [this] { return pending_.size() > context_.lock_waits.size(); };
  for (runtime::Duration pause = kMinPause;; pause *= 2) {
    paused_ = true;
    device->pause();
    if (pause > kMaxPause) co_return;
    const runtime::Instant end = env_.now() + pause;
    while (readers_left_ != 0 || has_requests())
      if (!co_await changed_.wait_until(end)) break;
    if (readers_left_ != 0 || !has_requests() || ended_) co_return;
    paused_ = false;
    device->resume();
    start_reading();
    co_await env_.executor().sleep(kBetweenPauses);
  }
}

Task<Result<KernelState>> Session::hand_over() {
  auto* device = dynamic_cast<runtime::PausableDevice*>(device_.get());
  if (device == nullptr || stats_.over_uring)
    co_return fail(Errc::unsupported,
                   "requests come over io_uring, which belongs to this process: unmount, and mount "
                   "again");
  if (is_recovering_)
    co_return fail(Errc::busy, "the mount is recovering from the death of its process: try again");
  if (context_.passthrough && !co_await context_.passthrough->cache().pause(env_.now() + kAnsweredWithin)) {
    context_.passthrough->cache().resume();
    co_return fail(Errc::busy, "a copy to the passthrough cache has not stopped within 5 s: try again");
  }
  KernelState out;
  const runtime::Instant deadline = env_.now() + kAnsweredWithin;
  co_await pause_reading(device);
  for (pass_on_lock_waits(); readers_left_ != 0 || !pending_.empty(); pass_on_lock_waits())
    if (!co_await changed_.wait_until(deadline)) {
      take_back();
      co_return fail(Errc::busy,
                     "a request has not been answered for 5 s: see `claudefs status`, and try again");
    }
  if (lends_) context_.fs.lending().settle();
  co_await context_.renamed.drain();
  co_await catch_up();
  out.waiting = passed_on_;
  out.init = init_;
  if (context_.passthrough) out.passthrough = context_.passthrough->state();
  context_.lookups.for_each([&](InodeId inode, u64 count) { out.known.push_back({inode, count}); });
  for (const auto& [directory, place] : context_.places.all())
    out.directories.push_back({directory, place.parent, place.name});
  co_return out;
}

void Session::take_back() {
  paused_ = false;
  if (context_.passthrough) context_.passthrough->cache().resume();
  if (auto* device = dynamic_cast<runtime::PausableDevice*>(device_.get())) device->resume();
  for (const Buffer& packet : std::exchange(passed_on_, {})) take(packet);
  if (readers_left_ == 0 && !ended_) start_reading();
}

void Session::take_over(const KernelState& from) {
  init_ = from.init;
  Request init;
  init.fixed = from.init;
  context_.name_trust = name_trust(init.as<fuse_init_in>(), context_.options.kernel_release);
  context_.kernel_minor = init.as<fuse_init_in>().minor;
  stats_.allows_idmap = context_.options.allow_idmap;
  record_kernel(false);
  for (const KernelState::Known& known : from.known) context_.lookups.restore(known.inode, known.count);
  for (const KernelState::Directory& each : from.directories)
    context_.places.note(each.inode, {each.parent, each.name});
  if (context_.passthrough) {
    context_.passthrough->take_over(from.passthrough);
    context_.passthrough->start(init.as<fuse_init_in>());
  }
  for (const Buffer& packet : from.waiting) take(packet);
}

}  // namespace claudefs::access::fuse::detail
