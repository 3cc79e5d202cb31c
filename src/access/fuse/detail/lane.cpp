#include "access/fuse/detail/lane.h"

#include <cstring>

#include "access/fuse/detail/spread_policy.h"
#include "runtime/pausable_device.h"
#include "runtime/queued_device.h"

namespace claudefs::access::fuse::detail {

using runtime::Task;

namespace {

// A reader calls another when it has so many points, so the role also rotates under a light load.
constexpr unsigned kPointsPerCall = 64, kPointsIfQueued = 8;
constexpr runtime::Duration kStreamingFor = std::chrono::milliseconds(100);
constexpr std::size_t kLanesPerStreamReader = 4;

}  // namespace

void Roster::set_lanes(std::vector<unsigned> reactors) {
  const std::lock_guard lock(lock_);
  idle_.assign(reactors.begin(), reactors.end());
  lanes_ = reactors.size();
}

void Roster::set_open(bool is_open) {
  const std::lock_guard lock(lock_);
  is_open_ = is_open;
}

std::optional<unsigned> Roster::call_next() {
  const std::lock_guard lock(lock_);
  if (!is_open_ || idle_.empty()) return std::nullopt;
  const unsigned next = idle_.front();
  idle_.pop_front();
  return next;
}

bool Roster::try_leave(unsigned reactor, bool is_streaming) {
  const std::lock_guard lock(lock_);
  const std::size_t wanted = is_streaming ? std::max<std::size_t>(2, lanes_ / kLanesPerStreamReader) : 1;
  if (is_open_ && lanes_ - idle_.size() <= wanted) return false;
  idle_.push_back(reactor);
  return true;
}

Lane::Lane(runtime::Env& env, std::shared_ptr<LaneHub> hub, Set all,
           std::unique_ptr<runtime::PacketDevice> device)
    : env_(env),
      owner_(env),
      index_(runtime::reactors_of(env).own_index()),
      hub_(std::move(hub)),
      all_(std::move(all)),
      device_(std::move(device)),
      shared_(dynamic_cast<runtime::SharedDevice&>(*device_)),
      scope_(env.executor()) {
  if (hub_->loans) lent_.emplace(env, hub_->loans);
}

void Lane::call_reader(LaneHub& hub, const Set& all) {
  if (const std::optional<unsigned> next = hub.roster.call_next())
    all.post(*next, [](Lane& lane) { lane.scope_.spawn(lane.read_requests()); });
}

Task<void> Lane::read_requests() {
  owner_.check();
  if (!reader_) reader_.emplace(hub_->io_bytes_max, hub_->records.get());
  unsigned points = 0;
  for (bool has_copied = false;;) {
    // After a long copy, the other tasks of this reactor come first.
    std::size_t size = has_copied || !hub_->roster.is_open() ? 0 : shared_.read_now(reader_->space());
    points += size != 0 ? kPointsIfQueued : 1;
    if (size == 0) {
      if (hub_->roster.try_leave(index_, env_.now().ns < hub_->streaming_until)) co_return;
      const Result<std::size_t> got = co_await device_->read(reader_->space()).result();
      if (!got) {
        hub_->roster.set_open(false);
        hub_->read_failed();
        continue;
      }
      size = *got;
    }
    Buffer packet = reader_->take(size);
    const bool is_large = is_large_transfer(packet);
    if (is_large) hub_->streaming_until = (env_.now() + kStreamingFor).ns;
    has_copied = is_large && size > FUSE_MIN_READ_BUFFER;
    scope_.spawn(serve(std::move(packet), 0));
    if (has_copied || points >= kPointsPerCall) {
      points = 0;
      call_reader(*hub_, all_);
    }
    co_await env_.executor().yield();
  }
}

// The count rises before the loan is checked. So after the end of a loan, it covers all replies from it.
Task<void> Lane::serve(Buffer packet, unsigned queue_of) {
  if (!lent_) co_return hub_->forward(std::move(packet), queue_of);
  LaneHub::Counts& counts = hub_->counts[index_];
  ++counts.unsent;
  std::optional<LentRequests::Answer> answer = co_await lent_->answer(packet);
  if (!answer) {
    --counts.unsent;
    co_return hub_->forward(std::move(packet), queue_of);
  }
  ++counts.lent;
  if (!co_await device_->write(std::move(answer->packet)).result()) {  // its caller was killed
    fuse_in_header header{};
    std::memcpy(&header, packet.data(), sizeof header);
    if (Buffer undo = answer->undo(header.unique); !undo.empty()) hub_->forward(std::move(undo), 0);
  }
  co_await end_reply();
}

void Lane::reply(std::vector<Buffer> packet) {
  owner_.check();
  scope_.spawn(send(std::move(packet)));
}

Task<void> Lane::send(std::vector<Buffer> packet) {
  (void)co_await device_->write(std::move(packet)).result();  // it gives the kernel nothing to take back
  co_await end_reply();
}

Task<void> Lane::end_reply() {
  if (has_queues_) {
    co_await env_.executor().yield();  // replies that are ready together share the system call
    shared_.submit_answers();
  }
  --hub_->counts[index_].unsent;
}

Task<Result<void>> Lane::open_queues() {
  owner_.check();
  auto* const queued = dynamic_cast<runtime::QueuedDevice*>(device_.get());
  if (queued == nullptr) co_return fail(Errc::unsupported, "this device has no queues");
  shared_.choose_queues(std::vector(1, index_), runtime::reactors_of(env_).count());
  co_await queued->prepare_queues(hub_->io_bytes_max);
  has_queues_ = true;
  co_await queued->open_queues([this](Buffer packet) { scope_.spawn(serve(std::move(packet), index_)); });
  co_return Result<void>();
}

Task<Result<void>> Lane::catch_up() {
  owner_.check();
  shared_.submit_answers();
  co_await env_.executor().yield();
  co_return Result<void>();
}

Task<Result<void>> Lane::pause() {
  owner_.check();
  dynamic_cast<runtime::PausableDevice&>(*device_).pause();
  co_await scope_.join();
  co_return Result<void>();
}

void Lane::resume() {
  owner_.check();
  dynamic_cast<runtime::PausableDevice&>(*device_).resume();
}

}  // namespace claudefs::access::fuse::detail
