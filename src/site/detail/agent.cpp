#include "site/detail/agent.h"

#include "meta/hlc.h"
#include "runtime/periodic.h"

namespace claudefs::site {
namespace {

// A site that is restored from an older backup brings deleted files back.
constexpr u64 kTombstoneMs = u64{30} * 24 * 3600 * 1000;

Task<void> note_failure(Task<Result<void>> task, Replica* replica) {
  if (const Result<void> done = co_await std::move(task); !done) replica->failure = done.error();
}

}  // namespace

Agent::Agent(const Service::Parts& node, PairedVolume settings, std::map<u64, Pair> pairs)
    : replica_(node, std::move(settings)), pairs_(std::move(pairs)), scope_(replica_.env.executor()) {
  scope_.spawn(note_failure(pairs_.empty() ? drop() : run(), &replica_));
}

bool Agent::configure(const PairedVolume& settings, std::map<u64, Pair> pairs) {
  const auto has_same_link = [](const auto& a, const auto& b) { return a.first == b.first; };
  if (settings != replica_.settings || !std::ranges::equal(pairs, pairs_, has_same_link)) return false;
  pairs_ = std::move(pairs);
  for (auto& [link, peer] : peers_) peer.configure(pairs_.at(link));
  return true;
}

// Also retires the images of pairs that have ended. Their points stay.
Task<Result<void>> Agent::remove_old_snapshots() {
  const auto is_needed = [&](const meta::Snapshot& snapshot) {
    if (!snapshot.name.starts_with(meta::kPointSourcePrefix))
      return !snapshot.name.starts_with(kSnapshotPrefix);
    return std::ranges::any_of(
        pairs_, [&](const auto& pair) { return snapshot.name.starts_with(point_source_prefix(pair.first)); });
  };
  for (const meta::Snapshot& snapshot :
       co_await list_snapshots(&replica_.router, meta::SnapshotRef(replica_.volume.id))) {
    const meta::DeleteSnapshots remove{replica_.volume.id, {snapshot.ref.id}};
    if (snapshot.temporary && !is_needed(snapshot) && check_deletable(snapshot))
      co_await replica_.router.call(ShardId{0}, remove);
  }
  const auto listed =
      co_await replica_.router.call(ShardId{0}, meta::ListImages(replica_.volume.id)).result();
  if (!listed) co_return listed.error().code == Errc::unsupported ? Result<void>() : fail(listed.error());
  for (const meta::RecoveryImage& image : listed->images)
    if (!image.retired && !pairs_.contains(image.link))
      co_await replica_.command(ShardId{0}, meta::SetImage(image.id, image.link, "", true));
  co_return Result<void>();
}

Task<Result<void>> Agent::drop() {
  const Result<void> opened = co_await replica_.open().result();
  if (!opened && opened.error().code != Errc::not_found) co_return opened;
  // A new leader may have shown an older catalog.
  if ((co_await load_catalog(&replica_.router)).is_paired(replica_.volume.id))
    co_return fail(Errc::conflict, "it is paired");
  if (opened) co_await remove_old_snapshots();
  if (opened) co_await replica_.in_all_shards(meta::DropReplica::kKind, wire::encode(meta::DropReplica()));
  const auto remove = [&](Catalog& catalog) {
    std::erase_if(catalog.volumes, [&](const auto& each) { return each.second == replica_.settings; });
    return Result<void>();
  };
  co_return co_await update_catalog(&replica_.router, remove).result();
}

// Follows the queue a month behind, so it looks at each entry once.
Task<Result<bool>> Agent::expire_tombstones(ShardId shard) {
  const std::set<ObjectId> position{{4, shard.value}};
  auto last =
      parse_value<meta::QueueEntry>((co_await replica_.query<meta::ReadRecords>(position)).begin()->second);
  u64 sent = UINT64_MAX;
  for (const auto& [link, peer] : peers_)
    sent = std::min(sent, peer.sent().shards.empty() ? 0 : peer.sent().shards.at(shard.value));
  std::set<meta::LocalId> old;
  for (const auto& entry :
       (co_await replica_.router.call(shard, meta::ReadQueue(replica_.volume.id, last.sequence, kMaxBatch)))
           .entries)
    if (entry.sequence <= sent && meta::hlc_after(entry.at, kTombstoneMs) < replica_.now())
      old.insert((last = entry).local);
  if (old.empty()) co_return false;
  const auto alone = co_await replica_.mutex.lock();
  std::map<ShardId, meta::StoreRecords> records;
  meta::StoreRecords rest{{{*position.begin(), wire::encode_text(last)}}};
  std::set<ObjectId> ids;
  for (const auto& [local, state] : co_await replica_.query<meta::ReadInodeStates>(std::move(old))) {
    if (state.unstable || state.inode.nlink != 0 || state.tracking.sequence > last.sequence) continue;
    rest.forget.push_back(local);
    if (state.tracking.id) ids.insert(*state.tracking.id);
  }
  for (const auto& [id, row] : co_await replica_.read_records(std::move(ids)))
    if (std::ranges::binary_search(rest.forget, parse_value<Record>(row).local))
      records[replica_.shard_of(id)].records[id];
  co_await replica_.store(std::move(records));
  co_await replica_.command(shard, std::move(rest));
  co_return true;
}

Task<Result<void>> Agent::run() {
  co_await replica_.open();
  co_await replica_.in_all_shards(meta::StartReplica::kKind,
                                  wire::encode(meta::StartReplica(replica_.settings.read_only)));
  co_await remove_old_snapshots();
  for (const auto& [link, pair] : pairs_) peers_.try_emplace(link, replica_, link, pair);
  for (u64 round = 1;; ++round) {
    runtime::report_outcome("site_conflict_count", co_await replica_.count_conflicts().result());
    runtime::report_outcome(
        "site_space_watch",
        co_await replica_.space_watch.observe(&replica_.env, &replica_.router, replica_.node.map()).result());
    co_await replica_.env.executor().sleep(2s);
    if (round % 5 != 0) continue;
    co_await replica_.follow_policy();
    const ShardId shard{static_cast<u16>(round / 5 % replica_.shard_count)};
    for (int page = 0; page < 100; ++page) {
      if (!co_await expire_tombstones(shard)) break;
      co_await replica_.env.executor().sleep(20ms);
    }
  }
}

}  // namespace claudefs::site
