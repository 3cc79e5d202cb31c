#include "access/fuse/detail/spread_device.h"

#include <cstring>

#include "base/log.h"
#include "base/mutant.h"

namespace claudefs::access::fuse::detail {

using runtime::Task;

std::unique_ptr<runtime::PacketDevice> SpreadDevice::wrap(runtime::Env& env,
                                                          std::unique_ptr<runtime::PacketDevice> device) {
  if (!spreads_requests(env) || dynamic_cast<runtime::SharedDevice*>(device.get()) == nullptr) return device;
  return std::make_unique<SpreadDevice>(env, std::move(device));
}

SpreadDevice::SpreadDevice(runtime::Env& env, std::unique_ptr<runtime::PacketDevice> device)
    : env_(env),
      owner_(env),
      device_(std::move(device)),
      self_(std::make_shared<SpreadDevice*>(this)),
      hub_(std::make_shared<LaneHub>(runtime::reactors_of(env).count())),
      order_(env.executor()),
      started_(env.executor()),
      changed_(env.executor()),
      scope_(env.executor()) {}

SpreadDevice::~SpreadDevice() {
  *self_ = nullptr;
  if (lanes_ && !closed_) lanes_.close();
}

void SpreadDevice::start(std::size_t io_bytes_max, std::shared_ptr<const LoanAccess> loans,
                         std::function<void(Buffer)> take, std::shared_ptr<client::RecordStore> records) {
  take_ = std::move(take);
  hub_->records = std::move(records);
  hub_->open_device = dynamic_cast<runtime::SharedDevice&>(*device_).opener();
  hub_->io_bytes_max = io_bytes_max;
  hub_->loans = std::move(loans);
  hub_->forward = [main = &env_.executor(), self = self_](Buffer packet, unsigned queue_of) {
    main->post_remote([self, packet = std::move(packet), queue_of]() mutable {
      if (*self != nullptr) (*self)->take_forwarded(std::move(packet), queue_of);
    });
  };
  // The main reactor's own read then finds the reason.
  hub_->read_failed = [main = &env_.executor(), self = self_] {
    main->post_remote([self] {
      if (*self == nullptr) return;
      (*self)->policy_.gather();
      (*self)->follow_policy();
    });
  };
  lanes_ = Lane::Set::create(env_, nullptr, [hub = hub_](runtime::Env& env, Lane::Set all) {
    std::unique_ptr<runtime::PacketDevice> device = hub->open_device(env);
    return device ? std::make_shared<Lane>(env, hub, std::move(all), std::move(device)) : nullptr;
  });
  scope_.spawn(start_lanes());
}

Task<std::vector<Result<void>>> SpreadDevice::call_lanes(std::vector<unsigned> reactors, LaneCall call) {
  std::vector<Task<Result<void>>> calls;
  for (const unsigned reactor : reactors)
    calls.push_back(lanes_.call<void>(env_, reactor, [call](Lane& lane) { return (lane.*call)(); }));
  return runtime::join_all(env_.executor(), std::move(calls));
}

Task<void> SpreadDevice::start_lanes() {
  const std::vector<unsigned> further = lanes_.further();
  const std::vector<Result<void>> started = co_await call_lanes(further, &Lane::catch_up);
  for (std::size_t i = 0; i < further.size(); ++i)
    if (started[i]) usable_.push_back(further[i]);
  hub_->roster.set_lanes(usable_);
  started_.set();
}

Task<Result<std::size_t>> SpreadDevice::read(MutableByteSpan into) {
  owner_.check();
  for (;;) {
    while (policy_.spreads()) co_await changed_.wait();
    const Result<std::size_t> got = co_await device_->read(into).result();
    if (got) note_request(into.first(*got));
    if (got || got.error().code != Errc::cancelled) co_return got;
    if (paused_) (void)co_await call_lanes(usable_, &Lane::pause);
    if (paused_) co_return got;
    for (const unsigned reactor : usable_) lanes_.post(reactor, [](Lane& lane) { lane.resume(); });
  }
}

void SpreadDevice::note_request(ByteSpan packet) {
  if (has_queues_ || paused_ || closed_ || usable_.empty() || !policy_.note(packet)) return;
  u64 lent = 0;
  for (const LaneHub::Counts& counts : hub_->counts) lent += counts.lent;
  const bool did_spread = policy_.spreads();
  policy_.decide(lent, hub_->loans != nullptr);
  if (policy_.spreads() != did_spread) follow_policy();
}

// Whoever waits in a read takes one more request.
void SpreadDevice::follow_policy() {
  hub_->roster.set_open(policy_.spreads());
  Lane::call_reader(*hub_, lanes_);
  changed_.notify_all();
}

void SpreadDevice::take_forwarded(Buffer packet, unsigned queue_of) {
  owner_.check();
  if (closed_) return;
  if (queue_of != 0) {
    fuse_in_header header{};
    std::memcpy(&header, packet.data(), sizeof header);
    queue_of_[header.unique] = queue_of;
  }
  note_request(packet);
  take_(std::move(packet));
}

std::vector<unsigned> SpreadDevice::with_unsent_replies() const {
  std::vector<unsigned> reactors;
  for (const unsigned reactor : usable_)
    if (hub_->counts[reactor].unsent != 0 && !CFS_MUTANT(fuse_notice_overtakes_lane))
      reactors.push_back(reactor);
  return reactors;
}

Task<void> SpreadDevice::catch_up() {
  const runtime::Mutex::Guard turn = co_await order_.lock();
  if (std::vector<unsigned> late = with_unsent_replies(); !late.empty())
    (void)co_await call_lanes(std::move(late), &Lane::catch_up);
}

Task<void> SpreadDevice::await_requests() { (void)co_await call_lanes(usable_, &Lane::catch_up); }

// The next in line runs only after this packet is written, or submitted if it is patient.
Task<Result<void>> SpreadDevice::send(std::vector<Buffer> pieces, bool patiently) {
  owner_.check();
  fuse_out_header header{};
  std::memcpy(&header, pieces.front().data(), sizeof header);
  if (header.unique == 0)
    co_await catch_up();
  else if (!order_.try_lock())
    (void)co_await order_.lock();

  unsigned lane = 0;
  if (const auto queued = queue_of_.extract(header.unique))
    lane = queued.mapped();
  else if (header.unique != 0 && patiently && !has_queues_ && !usable_.empty())
    lane = usable_[next_copier_++ % usable_.size()];
  if (lane != 0 && !closed_) {
    ++hub_->counts[lane].unsent;
    lanes_.post(lane, [pieces = std::move(pieces)](Lane& its) mutable { its.reply(std::move(pieces)); });
    co_return Result<void>();
  }
  auto* const patient = patiently ? dynamic_cast<runtime::PatientDevice*>(device_.get()) : nullptr;
  auto write =
      patient != nullptr ? patient->write_patiently(std::move(pieces)) : device_->write(std::move(pieces));
  co_return co_await std::move(write).result();
}

void SpreadDevice::close() {
  if (std::exchange(closed_, true)) return;
  policy_.gather();
  follow_policy();
  if (lanes_) lanes_.close();
  device_->close();
}

void SpreadDevice::pause() {
  paused_ = true;
  policy_.gather();
  follow_policy();
  dynamic_cast<runtime::PausableDevice&>(*device_).pause();
}

void SpreadDevice::resume() {
  paused_ = false;
  dynamic_cast<runtime::PausableDevice&>(*device_).resume();
  for (const unsigned reactor : usable_) lanes_.post(reactor, [](Lane& lane) { lane.resume(); });
}

// This proves that the main reactor could serve all queues, before the kernel is told that there will be any.
Result<void> SpreadDevice::prepare_queues(std::size_t bytes_max) {
  auto* const queued = dynamic_cast<runtime::QueuedDevice*>(device_.get());
  if (queued == nullptr) return fail(Errc::unsupported, "this device has no queues");
  return queued->prepare_queues(bytes_max);
}

Task<Result<void>> SpreadDevice::open_queues(std::function<void(Buffer)> take) {
  co_await started_.wait();
  has_queues_ = true;
  const std::vector<Result<void>> opened = co_await call_lanes(usable_, &Lane::open_queues);
  const unsigned count = runtime::reactors_of(env_).count();
  std::vector<unsigned> left;
  for (unsigned reactor = 1; reactor < count; ++reactor) {
    const auto at = std::ranges::find(usable_, reactor);
    if (at == usable_.end() || !opened[static_cast<std::size_t>(at - usable_.begin())])
      left.push_back(reactor);
  }
  has_queues_ = left.size() + 1 < count;
  if (has_queues_) dynamic_cast<runtime::SharedDevice&>(*device_).choose_queues(left, count);
  if (left.empty()) co_return Result<void>();
  auto& queued = dynamic_cast<runtime::QueuedDevice&>(*device_);
  if (has_queues_) {
    log::info("fuse", "the main reactor serves the queues of others", {log::kv("reactors", left.size())});
    co_await queued.prepare_queues(hub_->io_bytes_max);
  }
  co_return co_await queued.open_queues(std::move(take)).result();
}

}  // namespace claudefs::access::fuse::detail
