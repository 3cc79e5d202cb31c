#include "site/detail/point_source.h"

#include <fmt/format.h>

#include "base/log.h"
#include "meta/hlc.h"

namespace claudefs::site {

std::string point_source_prefix(u64 link) {
  return fmt::format("{}{:016x}-", meta::kPointSourcePrefix, link);
}

// They outlive an agent, or each restart would make the other site start over.
Task<Result<void>> PointSource::load() {
  std::map<meta::SnapshotId, meta::Time> found;
  for (const meta::Snapshot& each :
       co_await list_snapshots(&replica_.router, meta::SnapshotRef(replica_.volume.id)))
    if (each.state == meta::SnapshotState::ready &&
        (std::ranges::count(state_.cursors.relayed, each.ref.id) != 0
             ? replica_.settings.read_only
             : each.temporary && each.name.starts_with(point_source_prefix(state_.link))))
      found[each.ref.id] = each.created;
  snapshots_ = std::move(found);
  note_relayed();
  co_return Result<void>();
}

void PointSource::note_relayed() {
  state_.cursors.relayed.clear();
  for (const auto& [id, created] : *snapshots_)
    if (meta::is_recovery_point(id)) state_.cursors.relayed.push_back(id);
}

Task<Result<bool>> PointSource::keeps(meta::SnapshotId id) {
  if (!snapshots_) {
    const auto alone = co_await mutex_.lock();
    if (!snapshots_) co_await load();
  }
  co_return snapshots_->contains(id);
}

Task<Result<void>> PointSource::keep_only(meta::SnapshotId base, meta::SnapshotId target) {
  const auto before = *snapshots_;
  for (const auto& [id, created] : before) {
    if (id == base || id == target) continue;
    if (!meta::is_recovery_point(id)) {  // its keeper deletes that
      const meta::DeleteSnapshots remove{replica_.volume.id, {id}};
      const auto deleted = co_await replica_.router.call(ShardId{0}, remove).result();
      if (!deleted && deleted.error().code != Errc::not_permitted) co_return fail(deleted.error());  // held
    }
    snapshots_->erase(id);
    note_relayed();
  }
  co_return Result<void>();
}

Task<Result<u64>> PointSource::digest_queues() {
  const auto birth = replica_.node.birth();
  auto queue_ends = co_await replica_.queue_ends();
  const Cursor ends{birth, std::move(queue_ends)};
  co_return derive_id(wire::encode_text(ends)).high;
}

Task<Result<OfferPoint::Reply>> PointSource::relay(OfferPoint::Reply reply) {
  const PairState* origin = nullptr;
  for (const auto& [link, pair] : replica_.pairs)
    if (link != state_.link && !pair->points.is_peer_replica && (origin == nullptr || !origin->points.newest))
      origin = pair;
  if (origin == nullptr) {
    reply.is_replica = true;
    co_await keep_only(meta::SnapshotId(), meta::SnapshotId());
    co_return reply;
  }
  const PairState::Points& points = origin->points;
  if (!points.newest && points.failure && points.failure->code == Errc::unsupported)
    co_return fail(Errc::unsupported);
  if (!points.newest)
    co_return fail(Errc::busy,
                   fmt::format("the other site is a read-only replica, and has no recovery point of "
                               "{} to pass on; see `claudefs site status` there",
                               origin->pair.peer_name));
  const meta::SnapshotRef point = points.newest->ref;
  reply.age_ms = points.age_ms(replica_.now());
  if (point.id == reply.base) co_return reply;
  if (reply.base > point.id ||
      meta::stored_ref({point.volume, reply.base}).volume != meta::stored_ref(point).volume)
    reply.base = {};
  (*snapshots_)[reply.target = point.id] = points.newest->created;
  note_relayed();
  co_await keep_only(reply.base, reply.target);
  co_return reply;
}

Task<Result<OfferPoint::Reply>> PointSource::offer(OfferPoint request) {
  if (replica_.level < meta::kRecoveryPointLevel) co_return fail(Errc::unsupported);
  const auto alone = co_await mutex_.lock();
  co_await load();
  const auto is_gone = [&](meta::SnapshotId id) {
    return id != meta::SnapshotId{} && !snapshots_->contains(id);
  };
  OfferPoint::Reply reply{.root = replica_.volume.root, .shards = replica_.shard_count};
  if (!is_gone(request.base) && !is_gone(request.target))
    std::tie(reply.base, reply.target) = std::tie(request.base, request.target);
  co_await keep_only(reply.base, reply.target);
  if (request.only_release || reply.target != meta::SnapshotId{}) co_return reply;
  queues_ = reply.queues = co_await digest_queues();
  if (replica_.settings.read_only) co_return co_await relay(reply).result();
  // Restoring such a point would delete all that had not arrived here.
  if (const PairState* from = find_unfinished_copy(replica_);
      from != nullptr && !CFS_MUTANT(site_point_of_partial_copy))
    co_return fail(Errc::busy, fmt::format("the other site has not finished copying the volume from {}; see "
                                           "`claudefs site status` there",
                                           from->pair.peer_name));
  if (reply.base != meta::SnapshotId{} && reply.queues == request.queues) co_return reply;
  const meta::Snapshot taken = co_await replica_.take_snapshot(point_source_prefix(state_.link));
  (*snapshots_)[reply.target = taken.ref.id] = taken.created;
  co_return reply;
}

Task<Result<void>> PointSource::check_kept(meta::SnapshotId target, meta::SnapshotId base) {
  if (co_await keeps(target))
    if (base == meta::SnapshotId() || co_await keeps(base)) co_return Result<void>();
  co_return fail(Errc::stale, "the other site has deleted its snapshot");
}

Task<Result<ListPointRows::Reply>> PointSource::list_rows(ListPointRows request) {
  co_await check_kept(request.query.target.id, request.query.base);
  if (request.shard.value >= replica_.shard_count) co_return fail(Errc::invalid_argument);
  request.query.target.volume = replica_.volume.id;
  ListPointRows::Reply reply = co_await replica_.router.call(request.shard, request.query);
  for (meta::InodeRow& row : reply.inodes) state_.pair.ids.translate(row, IdMap::To::remote);
  co_return reply;
}

Task<Result<ListPointWindows::Reply>> PointSource::list_windows(ListPointWindows request) {
  co_await check_kept(request.target.id, request.base);
  if (request.inode.shard().value >= replica_.shard_count) co_return fail(Errc::invalid_argument);
  const meta::ListChangedWindows query{
      {replica_.volume.id, request.target.id}, request.base, request.inode, request.from};
  co_return co_await replica_.router.call(request.inode.shard(), query).result();
}

Task<Result<bool>> PointSource::may_keep_deleted_content() {
  if (snapshots_->empty()) co_return false;
  // Recovery points cannot be measured.
  if (!state_.cursors.relayed.empty() && snapshots_->size() > 1) co_return true;
  if (!state_.cursors.relayed.empty()) co_return queues_ != co_await digest_queues();
  for (u16 shard = 0; shard < replica_.shard_count; ++shard) {
    const meta::MeasureSnapshots::Reply page =
        co_await replica_.router.call(ShardId{shard}, meta::MeasureSnapshots(replica_.volume.id));
    if (!page.next.empty()) co_return true;
    for (const auto& [range, bytes] : page.bytes) {
      const auto first = snapshots_->upper_bound(range.after);
      if (bytes != 0 && first != snapshots_->end() && first->first <= range.last) co_return true;
    }
  }
  co_return false;
}

// The snapshots keep all that is deleted here until the other site has its next point.
Task<Result<void>> PointSource::maintain() {
  const u64 demands = replica_.space_watch.demands();
  if (demands == demands_seen_ || replica_.level < meta::kRecoveryPointLevel) co_return Result<void>();
  const auto alone = mutex_.try_lock();
  if (!alone) co_return Result<void>();
  if (!snapshots_) co_await load();
  const bool helps = co_await may_keep_deleted_content();
  demands_seen_ = demands;
  if (!helps) co_return Result<void>();
  log::warn("site", "the cluster is full, so the other site's next recovery point starts over",
            {log::kv("volume", replica_.volume.name), log::kv("site", state_.pair.peer_name)});
  co_return co_await keep_only(meta::SnapshotId(), meta::SnapshotId()).result();
}

}  // namespace claudefs::site
