// The pause before a planned restart: docs/architecture/handover.md.
#include "access/fuse/detail/session.h"
#include "access/fuse/recovery.h"
#include "runtime/pausable_device.h"

namespace claudefs::access::fuse::detail {

using namespace std::chrono_literals;

namespace {
// So long a request may take that is under way. Programs wait meanwhile.
constexpr runtime::Duration kAnsweredWithin = 5s;
constexpr runtime::Duration kDrainPoll = 1ms, kStuckAfter = 100ms;
}  // namespace

// These may wait for hours. The other process begins them anew, and what was locked meanwhile stays locked.
void Session::pass_on_lock_waits() {
  for (const auto& [unique, wait] : context_.lock_waits) {
    Pending& pending = *pending_.at(unique);
    if (pending.answered) continue;
    CFS_CHECK(!pending.packet.empty());
    pending.answered = true;
    passed_on_.push_back(pending.packet);
    wait->cancel();
  }
}

// A read or a writeback waits for no page, but a write may. So writes are served only for a request that was
// there before the pause, or is stuck itself. Otherwise the writers of many files would never all be idle.
void Session::serve_page_holders(runtime::Instant paused_at) {
  const runtime::Instant stuck_since = std::max(paused_at, env_.now() - kStuckAfter);
  const bool serves_writes =
      std::ranges::any_of(pending_, [&](const auto& each) { return each.second->started <= stuck_since; });
  for (const Buffer& packet : std::exchange(passed_on_, {})) {
    fuse_in_header header{};
    Result<Request> request = parse_request(packet, header);
    const bool is_write = request && header.opcode == FUSE_WRITE;
    const bool is_due =
        is_write ? serves_writes || (request->as<fuse_write_in>().write_flags & FUSE_WRITE_CACHE) != 0
                 : request && header.opcode == FUSE_READ;
    if (is_due && page_notifications_.contains(header.nodeid))
      submit(std::move(*request));
    else
      passed_on_.push_back(packet);
  }
}

Task<bool> Session::wait_for_readers(runtime::Instant deadline) {
  while (readers_left_ != 0)
    if (!co_await changed_.wait_until(deadline)) co_return false;
  co_return true;
}

// A request may wait for a notification, and that for a page whose READ or WRITE is still unread. Then this
// reads on to find those, and take() defers all requests.
Task<bool> Session::drain(runtime::PausableDevice* device) {
  const runtime::Instant paused_at = env_.now(), deadline = paused_at + kAnsweredWithin;
  paused_ = true;
  device->pause();
  if (!co_await wait_for_readers(deadline)) co_return false;
  for (pass_on_lock_waits(); !pending_.empty(); pass_on_lock_waits()) {
    if (env_.now() >= deadline) co_return false;
    if (!page_notifications_.empty() && !ended_) {
      if (readers_left_ == 0) {
        device->resume();
        start_reading();
      }
      serve_page_holders(paused_at);
    }
    co_await env_.executor().sleep(kDrainPoll);
  }
  device->pause();
  co_return co_await wait_for_readers(deadline);
}

Task<Result<void>> Session::hand_over() {
  auto* device = dynamic_cast<runtime::PausableDevice*>(device_.get());
  if (device == nullptr || stats_.over_uring)
    co_return fail(Errc::unsupported,
                   "requests come over io_uring, which belongs to this process: unmount, and mount "
                   "again");
  if (context_.passthrough && !co_await context_.passthrough->cache().pause(env_.now() + kAnsweredWithin)) {
    context_.passthrough->cache().resume();
    co_return fail(Errc::busy, "a copy to the passthrough cache has not stopped within 5 s: try again");
  }
  if (!co_await drain(device)) {
    take_back();
    co_return fail(Errc::busy,
                   "a request has not been answered for 5 s: see `claudefs status`, and try again");
  }
  if (lends_) context_.fs.lending().settle();
  co_await context_.renamed.drain();
  co_await catch_up();
  if (client::RecordStore* const records = context_.options.records.get()) {
    const KernelState state{
        .init = init_, .waiting = passed_on_, .maps_direct_descriptors = context_.maps_direct_descriptors};
    kernel_record_ = record_drained(*records, state, stats_.allows_idmap);
  }
  co_return Result<void>();
}

void Session::take_back() {
  paused_ = false;
  record_kernel(false);
  context_.fs.commit_records();
  if (context_.passthrough) context_.passthrough->cache().resume();
  if (auto* device = dynamic_cast<runtime::PausableDevice*>(device_.get())) device->resume();
  for (const Buffer& packet : std::exchange(passed_on_, {})) take(packet);
  if (readers_left_ == 0 && !ended_) start_reading();
}

void Session::take_over(const KernelState& from) {
  init_ = from.init;
  Request init;
  init.fixed = from.init;
  adopt_kernel(init.as<fuse_init_in>(), from.maps_direct_descriptors);
  stats_.allows_idmap = context_.options.allow_idmap;
  stats_.is_initialised = true;
  record_kernel(false);
  kernel_.take_over(from);
  for (const KernelState::Directory& each : from.directories)
    context_.places.note(each.inode, {each.parent, each.name});
  for (const KernelState::RollbackHint& hint : from.rollback_hints) context_.rollbacks.add(hint);
  if (context_.passthrough) {
    context_.passthrough->take_over(from.passthrough);
    context_.passthrough->start(init.as<fuse_init_in>());
  }
  for (const Buffer& packet : from.waiting) take(packet);
}

}  // namespace claudefs::access::fuse::detail
