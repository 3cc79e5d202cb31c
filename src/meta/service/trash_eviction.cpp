#include "meta/service/trash_eviction.h"

#include <algorithm>
#include <map>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/quota.h"
#include "meta/service/namespace_service.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;
using runtime::Task;

constexpr std::size_t kEvictableMax = 256;  // in one reply
constexpr std::size_t kTrashRowsPerStep = 1024;
constexpr runtime::Duration kTrashSearchTime = 500ms;
constexpr runtime::Duration kEvictAgainAfter = 200ms;
// At least this part of the files found is evicted, so that not every small write takes a round.
constexpr std::size_t kEvictedShare = 16;

using SubjectSearch = NamespaceService::TrashSearch::OfSubject;

// Nothing if the file has left the trash, or does not count for the subject.
std::optional<QuotaUse> charged_in_trash(const ReadContext& state, TrashPlace place,
                                         const QuotaSubject& subject) {
  const std::optional<HlcRecord> since = state.load<HlcRecord>(trashed_key(place.inode));
  if (!since || since->hlc != place.removed) return std::nullopt;
  const std::optional<Inode> inode = state.load<Inode>(inode_key(place.inode));
  if (!inode) return std::nullopt;
  const Charge charge = charge_of(*inode);
  if (std::ranges::count(subjects_of(state, charge.payers), subject) == 0 &&
      !CFS_MUTANT(meta_evicts_trash_of_others))
    return std::nullopt;
  return charge.use;
}

// New entries join the trash at its end, so each is looked at once for a subject. Returns true at the end.
bool search_trash(const ReadContext& state, const QuotaSubject& subject, SubjectSearch& search) {
  std::vector<TrashPlace> places;
  state.scan(key_of_table(Table::trash), trash_key(search.next.removed, InodeId{search.next.inode.value + 1}),
             [&](std::string_view key, std::string_view) {
               places.push_back({Hlc{number_in(key, 1)}, InodeId{number_in(key, 9)}});
               return places.size() < kTrashRowsPerStep;
             });
  for (const TrashPlace place : places) {
    if (charged_in_trash(state, place, subject)) search.found.push_back(place);
    search.next = place;
  }
  return places.size() < kTrashRowsPerStep;
}

std::vector<EvictableTrash::File> evictable_of(NamespaceService& leader, ShardId shard,
                                               const QuotaSubject& subject, SubjectSearch& search) {
  std::vector<EvictableTrash::File> out;
  const Hlc latest = hlc_after(hlc_of(leader.service().env().wall_now()), kRemovalAheadMax);
  std::erase_if(search.found, [&](TrashPlace place) {
    if (out.size() == kEvictableMax || place.removed > latest) return false;
    const std::optional<QuotaUse> use = charged_in_trash(leader.state(shard), place, subject);
    if (use && !leader.is_open(shard, place.inode)) out.push_back({place, *use});
    return !use;
  });
  return out;
}

QuotaUse purging_of(NamespaceService& leader, ShardId shard, const QuotaSubject& subject) {
  QuotaUse sum;
  leader.scan_unheld_orphans(shard, [&](const Inode& inode) {
    const Charge charge = charge_of(inode);
    if (std::ranges::count(subjects_of(leader.state(shard), charge.payers), subject) != 0) sum += charge.use;
    return true;
  });
  return sum;
}

// Merges the shards' lists, up to the time to which all of them are complete.
Task<Result<EvictableTrash>> evictable_everywhere(ShardService& service, QuotaSubject subject) {
  std::vector<Task<Result<EvictableTrash>>> asked;
  for (u16 shard = 0; shard < service.shard_count(); ++shard)
    asked.push_back(service.call_op(ShardId{shard}, FindEvictableTrash{subject}));
  EvictableTrash all{{}, true};
  Hlc complete_to{~u64{0}};
  for (const Result<EvictableTrash>& reply :
       co_await runtime::join_all(service.env().executor(), std::move(asked))) {
    if (!reply) co_return fail(reply.error());
    all.files.insert(all.files.end(), reply->files.begin(), reply->files.end());
    all.end &= reply->end;
    all.purging += reply->purging;
    if (!reply->end && !reply->files.empty())
      complete_to = std::min(complete_to, reply->files.back().place.removed);
  }
  std::erase_if(all.files, [&](const auto& file) { return file.place.removed > complete_to; });
  std::ranges::stable_sort(all.files, {}, [](const auto& file) { return file.place.removed; });
  co_return all;
}

}  // namespace

Task<Result<Buffer>> find_evictable_trash(NamespaceService& leader, Asked<FindEvictableTrash> asked) {
  co_await leader.service().barrier(asked.shard);
  runtime::Env& env = leader.service().env();
  const QuotaSubject& subject = asked.op.subject;
  const runtime::Instant deadline = env.now() + kTrashSearchTime;
  for (bool end = false;;) {
    SubjectSearch& search = leader.trash_search(asked.shard).subjects[subject];
    EvictableTrash reply{evictable_of(leader, asked.shard, subject, search)};
    const bool is_cut = reply.files.size() == kEvictableMax;
    reply.end = end && !is_cut;
    if (end || is_cut || env.now() >= deadline) {
      reply.purging = purging_of(leader, asked.shard, subject);
      co_return wire::encode(reply);
    }
    end = search_trash(leader.state(asked.shard), subject, search);
    if (!end) co_await env.executor().sleep(1ms);
  }
}

Task<Result<Buffer>> evict_trash(NamespaceService& leader, Asked<EvictTrash> asked) {
  ShardService& service = leader.service();
  const ShardId shard = asked.shard;
  co_await service.barrier(shard);
  // Files stay in the trash until they can be purged, so that the next round chooses the same ones.
  ExpireTrash expire;
  if (service.env().now() >= leader.trash_search(shard).open_files_known_at)
    for (const TrashPlace place : asked.op.places) {
      const auto record = leader.state(shard).load<TrashRecord>(trash_key(place.removed, place.inode));
      if (record && leader.is_old_orphan(place.removed, !record->was_closed)) expire.places.push_back(place);
    }
  if (!expire.places.empty()) co_await service.propose_op(shard, expire);
  PurgeInodes purge;
  const bool knows_open_files = service.env().now() >= leader.trash_search(shard).open_files_known_at;
  for (const TrashPlace place : expire.places)
    if (knows_open_files && !leader.is_open(shard, place.inode)) purge.inodes.push_back(place.inode);
  const EvictTrash::Reply reply{purge.inodes.size()};
  if (reply.files != 0) {
    CFS_PROBE(meta_trash_evicted, "files leave the trash early because of a quota");
    co_await service.call_op(shard, std::move(purge));
  }
  co_return wire::encode(reply);
}

Task<Result<Eviction>> evict_trash_of(ShardService& service, QuotaSubject subject, QuotaUse excess) {
  const auto is_enough = [&] { return excess.bytes <= 0 && excess.inodes <= 0; };
  if (is_enough()) co_return Eviction::done;  // quota has come back meanwhile
  const EvictableTrash all = co_await evictable_everywhere(service, subject);
  const std::size_t least = all.files.size() / kEvictedShare;
  std::map<ShardId, EvictTrash> chosen;
  for (std::size_t i = 0; i < all.files.size() && (!is_enough() || i < least); ++i) {
    chosen[all.files[i].place.inode.shard()].places.push_back(all.files[i].place);
    excess += -all.files[i].use;
  }
  // Counted last, because a file that was unlinked while open is not purged for half a minute.
  excess += -all.purging;
  if (all.end && !is_enough()) co_return Eviction::too_little;
  std::vector<Task<Result<EvictTrash::Reply>>> asked;
  for (auto& [shard, op] : chosen) asked.push_back(service.call_op(shard, std::move(op)));
  u64 evicted = 0;
  for (const auto& reply : co_await runtime::join_all(service.env().executor(), std::move(asked)))
    if (reply) evicted += reply->files;
  if (evicted != 0) co_return Eviction::done;
  co_await service.env().executor().sleep(kEvictAgainAfter);
  co_return Eviction::pending;
}

}  // namespace claudefs::meta
