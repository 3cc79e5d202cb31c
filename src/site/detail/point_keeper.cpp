#include "site/detail/point_keeper.h"

#include <fmt/chrono.h>

#include "base/log.h"
#include "meta/hlc.h"
#include "runtime/periodic.h"

namespace claudefs::site {
namespace {

constexpr std::size_t kConcurrentShards = 16;
// A failed snapshot slows the other site's clients down, so attempts are not frequent.
constexpr runtime::Duration kPointRetry = 15s, kProgressSaveInterval = 5s;
constexpr runtime::Duration kMaxReplicationWait = 30s, kMaxPointDelay = 15min;

i64 milliseconds_of(meta::Time time) { return time.seconds * 1000 + time.nanoseconds / 1'000'000; }

}  // namespace

Task<Result<std::vector<meta::Snapshot>>> list_recovery_points(cluster::Router* router, VolumeId volume,
                                                               u64 link) {
  const auto listed = co_await router->call(ShardId{0}, meta::ListImages(volume)).result();
  if (!listed && listed.error().code != Errc::unsupported) co_return fail(listed.error());
  std::set<VolumeId> images;
  if (listed)
    for (const meta::RecoveryImage& image : listed->images)
      if (image.link == link) images.insert(image.id);
  if (images.empty()) co_return std::vector<meta::Snapshot>();
  std::vector<meta::Snapshot> points =
      co_await list_snapshots(router, meta::SnapshotRef(volume, meta::kFirstRecoveryPoint));
  std::erase_if(points, [&](const meta::Snapshot& point) {
    return point.state != meta::SnapshotState::ready || !images.contains(meta::stored_ref(point.ref).volume);
  });
  co_return points;
}

u64 PairState::Points::age_ms(Hlc now) const {
  CFS_CHECK(newest.has_value());
  return static_cast<u64>(std::max<i64>(
      0, milliseconds_of(meta::time_of(now)) - milliseconds_of(std::max(newest->created, confirmed))));
}

Task<Result<void>> PointKeeper::find_newest() {
  const std::vector<meta::Snapshot> points =
      co_await list_recovery_points(&replica_.router, replica_.volume.id, state_.link);
  if (points.empty() || !points_.newest || points_.newest->ref != points.back().ref) points_.confirmed = {};
  points_.newest = points.empty() ? std::nullopt : std::optional(points.back());
  if (points_.newest) given_way_.clear();
  has_looked_ = true;
  co_return Result<void>();
}

// Held, retained, cloned and relayed ones stay until that ends.
Task<Result<bool>> PointKeeper::remove_point(meta::Snapshot point) {
  const auto relays = [&](const auto& pair) {
    return std::ranges::count(pair.second->cursors.relayed, point.ref.id) != 0;
  };
  if (!check_deletable(point) || std::ranges::any_of(replica_.pairs, relays)) co_return false;
  const meta::DeleteSnapshots remove{replica_.volume.id, {point.ref.id}};
  co_return (co_await replica_.router.call(ShardId{0}, remove).result()).has_value();
}

Task<Result<void>> PointKeeper::remove_old_points() {
  std::vector<meta::Snapshot> points =
      co_await list_recovery_points(&replica_.router, replica_.volume.id, state_.link);
  if (!points.empty()) points.pop_back();
  for (const meta::Snapshot& point : points)
    if (!state_.pair.paused) co_await remove_point(point);
  co_return Result<void>();
}

// False if no file that the newest point can have has changed or gone from the live volume.
Task<Result<bool>> PointKeeper::may_keep_deleted_content(meta::Time created) {
  if (!basis_ || basis_->is_estimate) {
    if (state_.remote.is_open()) co_return true;
    // Nothing could replace the point, so only a change that the other site has not received counts.
    if (!basis_) basis_ = {state_.cursors.sent.shards, created, true};
  }
  basis_->sent.resize(replica_.shard_count);
  for (u16 shard = 0; shard < replica_.shard_count; ++shard)
    for (bool more = true; more;) {
      const meta::ReadQueue read{replica_.volume.id, basis_->sent[shard], kMaxBatch};
      const meta::ReadQueue::Reply page = co_await replica_.router.call(ShardId{shard}, read);
      std::set<meta::LocalId> changed;
      for (const meta::QueueEntry& entry : page.entries)
        if (entry.local.born <= basis_->whole_at) changed.insert(entry.local);
      for (const auto& [local, state] : co_await replica_.query<meta::ReadInodeStates>(std::move(changed)))
        if (state.inode.nlink == 0 || state.inode.type == FileType::regular) co_return true;
      more = page.through < page.end;
      if (more) basis_->sent[shard] = page.through;  // the next look need not read these again
    }
  co_return false;
}

// The image has the newest point's content too, so both go.
Task<Result<void>> PointKeeper::give_way() {
  // An administrator has kept the last point, or is about to restore it.
  if (state_.pair.recovery_seconds == 0 || state_.pair.paused) co_return Result<void>();
  std::vector<meta::Snapshot> points =
      co_await list_recovery_points(&replica_.router, replica_.volume.id, state_.link);
  if (!points.empty() && !co_await may_keep_deleted_content(points.back().created)) points.pop_back();
  bool is_removed = false;
  for (const meta::Snapshot& point : points) is_removed = co_await remove_point(point);
  co_await find_newest();
  if (points_.newest) co_return Result<void>();
  if (is_removed) {
    given_way_ = points.back().name;
    log::warn("site", "the cluster is full, so a recovery point was deleted",
              {log::kv("volume", replica_.volume.name), log::kv("snapshot", given_way_)});
  }
  co_await load_image();
  if (image_ != VolumeId{})
    co_await replica_.command(ShardId{0}, meta::SetImage(image_, state_.link, "", true));
  co_return Result<void>();
}

// An image from before a restore is not trusted, and is replaced.
Task<Result<void>> PointKeeper::load_image() {
  const auto listed = co_await replica_.router.call(ShardId{0}, meta::ListImages(replica_.volume.id));
  image_ = {};
  progress_ = {};
  for (const meta::RecoveryImage& image : listed.images) {
    if (image.link != state_.link || image.retired) continue;
    image_ = image.id;
    if (auto stored = parse_value<ImageProgress>(image.progress); stored.birth == replica_.node.birth())
      progress_ = std::move(stored);
  }
  co_return Result<void>();
}

Task<Result<void>> PointKeeper::save() {
  saved_ = replica_.env.now();
  const meta::SetImage set{image_, state_.link, wire::encode_text(progress_)};
  image_ = (co_await replica_.command(ShardId{0}, set)).id;
  co_return Result<void>();
}

Task<Result<void>> PointKeeper::release_sources() {
  co_await state_.remote.call(OfferPoint(progress_.base, meta::SnapshotId(), 0, true));
  co_return Result<void>();
}

// The newest point stays, as the snapshots of a removed schedule do.
Task<Result<void>> PointKeeper::retire() {
  if (image_ != VolumeId{})
    co_await replica_.command(ShardId{0}, meta::SetImage(image_, state_.link, "", true));
  progress_ = {};
  co_await remove_old_points();
  const Result<void> released = co_await release_sources().result();
  is_retired_ = released || released.error().code == Errc::unsupported;
  co_return Result<void>();
}

Task<Result<void>> PointKeeper::begin(OfferPoint::Reply offer, meta::Time asked) {
  if (offer.shards == 0 || (offer.base != progress_.base && offer.base != meta::SnapshotId{}))
    co_return fail(Errc::corrupt, "the other site made an invalid offer; compare the releases");
  if (offer.base == meta::SnapshotId{}) image_ = {};
  progress_ = {replica_.node.birth(),        offer.base, offer.target, offer.queues,
               replica_.env.random().next(), asked,      offer.root};
  progress_.shards.resize(offer.shards);
  co_await save();
  // What replication brings meanwhile need not be fetched.
  const runtime::Instant taken = replica_.env.now();
  while (receiver_.applied_through < taken && !must_check_space() &&
         replica_.env.now() - taken < std::min(interval(), kMaxReplicationWait))
    co_await replica_.env.executor().sleep(200ms);
  co_return Result<void>();
}

Task<Result<void>> PointKeeper::copy_shards(ImageWriter* writer, std::size_t* next) {
  while (*next < progress_.shards.size()) {
    const ShardId shard{static_cast<u16>((*next)++)};
    for (meta::RowCursor& cursor = progress_.shards[shard.value]; !cursor.end;) {
      if (state_.pair.paused || state_.pair.recovery_seconds == 0 || must_check_space())
        co_return fail(Errc::cancelled);
      cursor = co_await writer->copy_page(shard, cursor);
      if (replica_.env.now() - saved_ > kProgressSaveInterval) co_await save();
    }
  }
  co_return Result<void>();
}

Task<Result<void>> PointKeeper::copy_rows() {
  CFS_CHECK(progress_.target != meta::SnapshotId());
  ImageWriter writer(replica_, state_, receiver_.transfers, image_, progress_);
  const meta::RowPhase last =
      progress_.base == meta::SnapshotId{} ? meta::RowPhase::entries : meta::RowPhase::removals;
  for (;;) {
    std::size_t next = 0;
    std::vector<Task<Result<void>>> lanes;
    while (lanes.size() < std::min(kConcurrentShards, progress_.shards.size()))
      lanes.push_back(copy_shards(&writer, &next));
    const Result<void> copied = co_await run_all(&replica_.env, std::move(lanes)).result();
    if (!copied && !CFS_MUTANT(site_point_ignores_failure)) {
      co_await save();
      co_return copied;
    }
    if (progress_.phase >= last) break;
    progress_.phase = meta::RowPhase{static_cast<u8>(std::to_underlying(progress_.phase) + 1)};
    std::ranges::fill(progress_.shards, meta::RowCursor{});
  }
  progress_.base = std::exchange(progress_.target, {});
  progress_.shards.clear();
  co_return co_await save().result();
}

// The image equals its base. A repetition finds the point that an earlier agent has queued.
Task<Result<void>> PointKeeper::publish() {
  CFS_CHECK(progress_.base != meta::SnapshotId() && progress_.target == meta::SnapshotId());
  if (points_.newest && points_.newest->token == progress_.token) co_return Result<void>();
  if (state_.pair.paused) co_return fail(Errc::cancelled);
  // The previous point outlives its successor's arrival by an interval, for those who are reading it.
  co_await remove_old_points();
  const meta::CreateRecoveryPoint create{
      image_,
      fmt::format("{}{:%Y%m%d-%H%M%S}-{:04x}", meta::kRecoveryPointPrefix,
                  fmt::gmtime(static_cast<std::time_t>(progress_.asked.seconds)), progress_.token & 0xffff),
      progress_.token, progress_.asked};
  for (meta::Snapshot point = co_await replica_.command(ShardId{0}, create);
       point.state == meta::SnapshotState::creating;) {
    co_await replica_.env.executor().sleep(50ms);
    point = co_await replica_.router.call(ShardId{0}, meta::FindSnapshot(point.ref));
  }
  co_return co_await find_newest().result();
}

Task<Result<void>> PointKeeper::round() {
  co_await load_image();
  if (state_.pair.recovery_seconds == 0) co_return co_await retire().result();
  is_retired_ = false;
  co_await find_newest();
  const meta::SnapshotId none;
  if (progress_.base != none && progress_.target == none) co_await publish();
  const Hlc sent = replica_.now();
  const std::vector<u64> replicated = state_.cursors.sent.shards;
  Result<OfferPoint::Reply> reply =
      co_await state_.remote.call(OfferPoint(progress_.base, progress_.target, progress_.queues)).result();
  if (!reply && reply.error().code == Errc::busy) points_.is_peer_replica = false;
  const OfferPoint::Reply offer = co_await std::move(reply);
  const meta::Time asked = meta::time_of(meta::hlc_before(sent, offer.age_ms));
  points_.is_peer_replica = offer.is_replica;
  if (offer.is_replica) co_return Result<void>();
  if (offer.target == none) {
    if (points_.newest && points_.newest->token == progress_.token) {
      points_.confirmed = asked;
      basis_ = {replicated, meta::time_of(replica_.now())};
    }
    co_return co_await remove_old_points().result();
  }
  const bool is_new = offer.target != progress_.target;
  if (is_new) co_await begin(offer, asked);
  co_await copy_rows();
  co_await publish();
  replica_.space_watch.forget_refusals();
  demands_seen_ = replica_.space_watch.demands();
  if (is_new) basis_ = {replicated, {}};
  if (basis_) basis_->whole_at = meta::time_of(replica_.now());
  (void)co_await release_sources().result();  // or else the next offer does
  co_return Result<void>();
}

Task<void> PointKeeper::run() {
  for (std::optional<runtime::Instant> last;; co_await replica_.env.executor().sleep(1s)) {
    if (!has_looked_) (void)co_await find_newest();
    if (must_check_space() && replica_.level >= meta::kRecoveryPointLevel) {
      demands_seen_ = replica_.space_watch.demands();
      runtime::report_outcome("site_point_space", co_await give_way());
    }
    // Replication gets the freed space first.
    if (!given_way_.empty() && replica_.space_watch.keeps_refusing(replica_.env.now())) continue;
    const bool is_off = state_.pair.recovery_seconds == 0;
    const runtime::Duration pause = is_off            ? kPointRetry
                                    : points_.failure ? std::min(kPointRetry, interval())
                                                      : interval();
    if (replica_.level < meta::kRecoveryPointLevel || (is_off && is_retired_) ||
        (last && replica_.env.now() - *last < pause))
      continue;
    // The first copy of a volume comes before its first point.
    const bool is_copying = !points_.newest && receiver_.applied_through < started_;
    if (!is_off && (!state_.remote.is_open() || state_.pair.paused || is_copying)) continue;
    last = replica_.env.now();
    const Result<void> done = co_await round();
    if (!done && done.error().code == Errc::cancelled) {
      last.reset();
      continue;
    }
    const std::optional<Error> before =
        std::exchange(points_.failure, done ? std::nullopt : std::optional(done.error()));
    const Errc code = done ? Errc::ok : done.error().code;
    if (!done && code != Errc::unsupported && code != Errc::busy && (!before || before->code != code))
      log::warn("site", "no recovery point can be made",
                {log::kv("volume", replica_.volume.name),
                 log::kv("error", printable(points_.failure->to_string()))});
  }
}

RecoveryStatus PointKeeper::status() const {
  RecoveryStatus out{.interval_seconds = state_.pair.recovery_seconds};
  if (!has_looked_) return out;
  runtime::Duration age = replica_.env.now() - started_;
  if (points_.newest) {
    out.snapshot = points_.newest->name;
    out.age_ms = points_.age_ms(replica_.now());
    age = std::chrono::milliseconds(out.age_ms);
  }
  const bool is_new_enough = age <= interval() + std::min(9 * interval(), kMaxPointDelay);
  if (state_.pair.recovery_seconds == 0) {
    out.state = "off";
  } else if (replica_.level < meta::kRecoveryPointLevel) {
    out.state = "unsupported";
    out.problem = "this site has not finished its upgrade; see `claudefs cluster upgrade`";
  } else if (points_.failure && points_.failure->code == Errc::unsupported && !points_.newest) {
    out.state = "unsupported";
    out.problem = "the other site runs an earlier release, or has not finished its upgrade";
  } else if (points_.is_peer_replica) {
    out.state = "not_needed";
  } else if (!given_way_.empty()) {
    out.state = "old";
    out.problem = fmt::format("{} was deleted to make space on the full cluster", given_way_);
    if (points_.failure) out.problem += "; " + printable(points_.failure->to_string());
  } else {
    out.state = !is_new_enough ? "old" : points_.newest ? "current" : "pending";
    if (points_.failure)
      out.problem =
          printable(points_.failure->text.empty() ? points_.failure->to_string() : points_.failure->text);
  }
  return out;
}

}  // namespace claudefs::site
