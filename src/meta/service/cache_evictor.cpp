// One shard coordinates each volume: it merges the shards' oldest files and names a position in the LRU
// order. Each shard evicts its files up to there. No state is replicated; a new leader asks or reports again.
#include "meta/service/cache_evictor.h"

#include <algorithm>
#include <set>

#include "meta/detail/cache_index.h"
#include "meta/detail/namespace.h"
#include "meta/hlc.h"
#include "meta/service/cache_counters.h"
#include "meta/warming.h"
#include "runtime/deadline.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;
using runtime::Task;

// The position up to which files have to go to free `excess` bytes, as far as the lists tell.
LruPosition eviction_cutoff(const std::map<ShardId, ReadCacheUsage::Reply>& shards, u64 excess) {
  std::vector<CachedFile> files;
  LruPosition known_through = LruRange().through;
  for (const auto& [shard, reply] : shards) {
    files.insert(files.end(), reply.oldest.begin(), reply.oldest.end());
    if (!reply.oldest.empty() && reply.oldest.size() < reply.usage.files)
      known_through = std::min(known_through, reply.oldest.back().position);
  }
  std::ranges::sort(files, {}, &CachedFile::position);
  LruPosition cutoff;
  u64 freed = 0;
  for (const CachedFile& file : files) {
    if (freed >= excess || file.position > known_through) break;
    freed += file.bytes;
    cutoff = file.position;
  }
  return cutoff;
}

void read_eviction_rows(const ReadContext& state, VolumeId volume, const std::vector<CachedFile>& files) {
  for (const CachedFile& file : files)
    for (const CachedName& name : cached_names(state, volume, file.position.inode))
      if (is_local(state, name.parent)) (void)find_dentry(state, name.parent, name.name);
}

// The work of one shard's leader for one volume.
class CacheTrimmer {
 public:
  CacheTrimmer(ShardService& service, ShardId shard, VolumeId volume)
      : service_(service),
        env_(service.env()),
        shard_(shard),
        volume_(volume),
        trim_wanted_(env_.executor()),
        scope_(env_.executor()) {
    scope_.spawn(evict_loop());
    scope_.spawn(report_loop());
    if (shard == coordinator()) scope_.spawn(coordinate_loop());
  }
  bool has_ended() const { return scope_.running() == 0; }
  bool is_stuck() const { return over_since_ && env_.now() - *over_since_ > kAlertAfter; }
  void receive(const CacheUsageChanged& op) {
    if (op.shard.value < service_.shard_count()) changed_.insert(op.shard);
  }
  void receive(const TrimCache& op) {
    cutoff_ = op.through;
    trim_wanted_.notify_all();
  }

 private:
  static constexpr runtime::Duration kRound = 500ms, kBusyRound = 100ms, kTimeout = 2s, kAlertAfter = 1min;
  static constexpr u64 kBatch = 128;
  static constexpr u64 kListedMin = 64, kListedTotalMax = 65536;
  using Replies = std::map<ShardId, ReadCacheUsage::Reply>;

  const ReadContext& state() const { return service_.machine(shard_)->reader(); }
  // Nothing once the volume is deleted.
  std::optional<CachePolicy> policy() const { return state().load<CachePolicy>(cache_policy_key(volume_)); }
  ShardId coordinator() const { return ShardId{static_cast<u16>(volume_.value % service_.shard_count())}; }
  // Not for commands, which must hold their leases' guard until they are applied.
  template <class Op>
  Task<Result<typename Op::Reply>> ask(ShardId shard, Op op) {
    return runtime::with_deadline(env_.executor(), env_.now() + kTimeout,
                                  service_.call_op(shard, std::move(op)));
  }

  Task<void> report_loop() {
    while (policy()) {
      const CacheUsage usage = co_await read_warmed(service_, shard_, cache_usage, volume_);
      const CacheUsageChanged op{volume_, shard_};
      const bool has_changed = std::exchange(reported_, usage) != usage;
      if (has_changed && !co_await ask(coordinator(), op)) reported_.reset();
      co_await runtime::sleep_until_round(env_.executor(), kRound);
    }
  }

  Task<void> evict_loop() {
    while (const std::optional<CachePolicy> current = policy()) {
      LruRange range{.through = std::exchange(cutoff_, {})};
      if (current->ttl_seconds != 0)
        range.through =
            std::max(range.through, {hlc_before(hlc_of(env_.wall_now()), current->ttl_seconds * 1000), {}});
      for (;;) {
        const std::vector<CachedFile> files =
            co_await read_warmed(service_, shard_, oldest_cached_files, volume_, range, kBatch);
        if (files.empty()) break;
        range.after = files.back().position;
        co_await evict(files);
        // The coordinator may read the lower usage, and puts may restore the reported one within a round.
        reported_.reset();
      }
      if (cutoff_ == LruPosition())
        (void)co_await trim_wanted_.wait_until(runtime::next_round(env_.now(), kRound));
    }
  }

  // A file that cannot be evicted now stays among the oldest, and is chosen again.
  Task<void> evict(std::vector<CachedFile> files) {
    co_await service_.machine(shard_)->warm_if_cold(reads_by(read_eviction_rows, volume_, files));
    EvictFiles local{files.back().position, {}};
    std::vector<Task<Result<UnlinkReply>>> remote;
    for (const CachedFile& file : files)
      for (CachedName& name : cached_names(state(), volume_, file.position.inode)) {
        if (local.names.size() + remote.size() == 2 * kBatch) break;  // many hard links
        if (is_local(state(), name.parent) && find_dentry(state(), name.parent, name.name))
          local.names.push_back(std::move(name));
        else
          remote.push_back(evict_remote(std::move(name)));
      }
    if (!local.names.empty())
      runtime::report_outcome("cache_eviction", co_await service_.call_op(shard_, local), shard_);
    u64& evictions = CacheCounterTable::of(service_, volume_).evictions;
    for (const CachedName& name : local.names) evictions += !find_dentry(state(), name.parent, name.name);
    for (const auto& unlinked : co_await runtime::join_all(env_.executor(), std::move(remote)))
      evictions += unlinked.has_value();
  }

  // A rename or a directory split has moved the entry.
  Task<Result<UnlinkReply>> evict_remote(CachedName name) {
    const ReadFragments::Reply directory =
        co_await ask(name.directory.shard(), ReadFragments(name.directory));
    name.parent = fragment_for(name.directory, directory.fragments, name.name);
    co_return co_await service_.call_op(name.parent.shard(), EvictName(name));
  }

  Task<void> coordinate_loop() {
    for (u16 shard = 0; shard < service_.shard_count(); ++shard) changed_.insert(ShardId{shard});
    while (const std::optional<CachePolicy> current = policy()) {
      (void)co_await survey(std::exchange(changed_, {}), 0);
      if (total().bytes > current->bytes) co_await trim(current->bytes);
      const u64 bytes = total().bytes;
      if (bytes / 2 <= current->bytes)
        over_since_.reset();
      else if (!over_since_)
        over_since_ = env_.now();
      co_await runtime::sleep_until_round(env_.executor(), bytes > current->bytes ? kBusyRound : kRound);
    }
  }

  CacheUsage total() const {
    CacheUsage sum;
    for (const auto& [shard, usage] : usage_) sum = {sum.files + usage.files, sum.bytes + usage.bytes};
    return sum;
  }

  // A shard that does not answer is left out of the total. Otherwise the others would evict in its place.
  Task<Replies> survey(std::set<ShardId> shards, u64 oldest_max) {
    std::vector<Task<Result<ReadCacheUsage::Reply>>> calls;
    for (const ShardId shard : shards) calls.push_back(ask(shard, ReadCacheUsage{volume_, oldest_max}));
    auto answers = co_await runtime::join_all(env_.executor(), std::move(calls));
    Replies replies;
    auto next = answers.begin();
    for (const ShardId shard : shards) {
      Result<ReadCacheUsage::Reply>& answer = *next++;
      usage_.erase(shard);
      if (!answer) changed_.insert(shard);
      if (!answer || answer->usage.files == 0) continue;
      usage_[shard] = answer->usage;
      replies[shard] = std::move(*answer);
    }
    co_return replies;
  }

  Task<void> trim(u64 capacity) {
    std::set<ShardId> shards;
    for (const auto& [shard, usage] : usage_) shards.insert(shard);
    const Replies replies = co_await survey(shards, listed_);
    if (total().bytes <= capacity) co_return;
    const TrimCache op{volume_, eviction_cutoff(replies, total().bytes - capacity)};
    std::vector<Task<Result<Nothing>>> calls;
    u64 victims_max = 0;
    for (const auto& [shard, reply] : replies) {
      const auto victims = std::ranges::upper_bound(reply.oldest, op.through, {}, &CachedFile::position) -
                           reply.oldest.begin();
      victims_max = std::max(victims_max, static_cast<u64>(victims));
      if (victims != 0) calls.push_back(ask(shard, op));
    }
    listed_ = std::max(kListedMin, std::min(4 * victims_max, kListedTotalMax / shards.size()));
    for (const Result<Nothing>& done : co_await runtime::join_all(env_.executor(), std::move(calls)))
      runtime::report_outcome("cache_eviction", done, shard_);
  }

  ShardService& service_;
  runtime::Env& env_;
  const ShardId shard_;
  const VolumeId volume_;
  LruPosition cutoff_;
  std::optional<CacheUsage> reported_;
  runtime::Condition trim_wanted_;
  // Only the coordinator uses these four.
  std::set<ShardId> changed_;
  std::map<ShardId, CacheUsage> usage_;
  u64 listed_ = kListedMin;  // of each shard's oldest files; follows the eviction rate
  std::optional<runtime::Instant> over_since_;
  runtime::Scope scope_;  // last, because its tasks use the rest
};

// The leader task of each shard owns its trimmers.
using CacheTrimmers = std::map<std::pair<ShardId, VolumeId>, std::weak_ptr<CacheTrimmer>>;

Task<void> lead_cache_volumes(ShardService* service, std::shared_ptr<CacheTrimmers> all, ShardId shard) {
  std::map<VolumeId, std::shared_ptr<CacheTrimmer>> own;
  for (;;) {
    co_await runtime::sleep_until_round(service->env().executor(), 1s);
    if (std::erase_if(own, [](const auto& each) { return each.second->has_ended(); }) != 0)
      std::erase_if(*all, [](const auto& each) { return each.second.expired(); });
    for (const auto& [volume, policy] : co_await read_warmed(*service, shard, cache_policies))
      if (!own.contains(volume))
        (*all)[{shard, volume}] = own[volume] = std::make_shared<CacheTrimmer>(*service, shard, volume);
  }
}

template <class Op>
Task<Result<Buffer>> pass_to_trimmer(ShardService* service, std::shared_ptr<CacheTrimmers> all, ShardId shard,
                                     cluster::RequestId, Buffer body) {
  const Op op = co_await wire::decode<Op>(body);
  co_await service->barrier(shard);  // a deposed leader must not swallow a report
  if (const auto found = all->find({shard, op.volume}); found != all->end())
    if (const std::shared_ptr<CacheTrimmer> trimmer = found->second.lock()) trimmer->receive(op);
  co_return wire::encode(Nothing());
}

}  // namespace

void register_cache_evictor(ShardService& service) {
  const auto all = std::make_shared<CacheTrimmers>();
  service.add_leader_task(
      [&service, all](ShardId shard, Term) { return lead_cache_volumes(&service, all, shard); });
  service.add_procedure(CacheUsageChanged::kKind,
                        std::bind_front(pass_to_trimmer<CacheUsageChanged>, &service, all));
  service.add_procedure(TrimCache::kKind, std::bind_front(pass_to_trimmer<TrimCache>, &service, all));
  service.add_alert_source([all](std::vector<cluster::Alert>& alerts) {
    for (const auto& [key, weak] : *all)
      if (const auto trimmer = weak.lock(); trimmer && trimmer->is_stuck())
        alerts.push_back(
            {"cache_over_size",
             fmt::format("the cache volume with id {} holds more than twice its size, because eviction does "
                         "not keep up: raise its size with `claudefs volume set`, or slow its writers",
                         key.second)});
  });
}

}  // namespace claudefs::meta
