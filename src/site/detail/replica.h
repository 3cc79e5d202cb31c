// An agent's session with its own cluster. It takes no leases, so no local program ever waits for it.
#pragma once

#include "data/chunk_io.h"
#include "meta/volumes.h"
#include "runtime/scope.h"
#include "site/catalog.h"
#include "site/detail/record.h"
#include "site/detail/space_watch.h"
#include "site/messages.h"
#include "site/service.h"

namespace claudefs::site {

using namespace std::chrono_literals;

// Runs all to their end, and returns the first error.
Task<Result<void>> run_all(runtime::Env* env, std::vector<Task<Result<void>>> tasks);

// Those of a volume after `after`, oldest first.
Task<Result<std::vector<meta::Snapshot>>> list_snapshots(cluster::Router* router, meta::SnapshotRef after);

// To a node: the ends of the queues in the shards that it leads. It wakes no idle shard.
struct QueueEnds {
  static constexpr u16 kMethod = 0x0360;
  struct Reply {
    std::map<ShardId, u64> ends;
    static auto fields(auto& self) { return field_list(self.ends); }
  };
  VolumeId volume{};
  static auto fields(auto& self) { return field_list(self.volume); }
};

struct PairState;

class Replica {
 public:
  Replica(const Service::Parts& node, PairedVolume settings);
  Task<Result<void>> open();
  Task<Result<void>> in_all_shards(u16 kind, Buffer body);  // until each is done
  Task<Result<void>> follow_policy();
  Task<Result<void>> count_conflicts();

  // If its outcome stays unknown, the agent must start over: only that fences the request.
  template <class Op>
  Task<Result<typename Op::Reply>> command(ShardId shard, Op op) {
    co_return wire::decode<typename Op::Reply>(co_await send(shard, Op::kKind, wire::encode(op)));
  }
  template <class Op>
  using Answers = std::map<typename Op::Key, typename Op::Value>;
  template <class Op>
  Task<Result<Answers<Op>>> query(std::set<typename Op::Key> keys, bool with_data = false);
  template <class Op>
  Task<Result<void>> query_shard(ShardId shard, Op op, Answers<Op>* answers);
  // These join and split records that exceed a row. A record must be read before it is replaced.
  Task<Result<Answers<meta::ReadRecords>>> read_records(std::set<ObjectId> ids);
  Task<Result<void>> store(std::map<ShardId, meta::StoreRecords> changes);

  Task<Result<std::vector<u64>>> queue_ends();
  Task<Result<meta::FragmentMap>> fragments(InodeId directory);
  struct Listing {
    std::vector<meta::Dentry> entries;
    u64 next = 0;  // 0: the end
  };
  Task<Result<Listing>> list(InodeId directory, u64 cookie, u32 max);
  // As a mount does, for bytes that are stored while the result lives. Errors: no_space.
  Task<Result<std::shared_ptr<void>>> reserve(u64 bytes);
  Task<Result<meta::Snapshot>> take_snapshot(std::string prefix);  // a temporary one, whose name begins so
  // Keeps files from being purged for some seconds.
  Task<Result<void>> hold(std::vector<InodeId> inodes, std::vector<InodeId> released = {});
  // Leaves out what a leader of an older release cannot answer.
  Task<Result<Answers<meta::FindFileUses>>> find_uses(std::set<meta::LocalId> files);

  ShardId shard_of(ObjectId id) const { return ShardId{static_cast<u16>(id.low % shard_count)}; }
  static ShardId shard_of(const meta::LocalId& local) { return local.inode.shard(); }
  static ShardId shard_of(const meta::LocalName& name) { return name.holder.shard(); }
  Hlc now() const;

  const Service::Parts& node;
  runtime::Env& env;
  cluster::Router& router;
  const u16 shard_count;
  const PairedVolume settings;
  meta::Volume volume;
  Author author;
  std::unique_ptr<data::ChunkIo> chunks;
  codec::SecretKey naming_key;
  runtime::Mutex mutex;  // for reading and changing records; never held while the other site is asked
  std::optional<Error> failure;
  u64 conflicts = 0;
  SpaceWatch space_watch;
  u32 level = 0;                          // of the cluster, at least
  std::map<u64, const PairState*> pairs;  // by link

 private:
  Task<Result<Buffer>> send(ShardId shard, u16 kind, Buffer body);
  Task<Result<void>> repeat_until_done(ShardId shard, u16 kind, Buffer body);
  Task<Result<void>> store_rows(std::map<ShardId, meta::StoreRecords> changes);
  Task<Result<void>> store_in(ShardId shard, meta::StoreRecords changes);

  meta::OpenSessionReply session_;
  u64 sequence_ = 0;
  std::set<u64> in_flight_;
  std::map<ObjectId, Record> split_;             // the rows of records in parts
  runtime::Semaphore scans_{env.executor(), 8};  // all shards at once would stall their nodes
  runtime::Event stopping_{env.executor()};
  runtime::Scope renewals_{env.executor()};
};

InodeId holder_of(InodeId directory, const meta::FragmentMap& fragments, u64 cookie);

template <class Op>
Task<Result<Replica::Answers<Op>>> Replica::query(std::set<typename Op::Key> keys, bool with_data) {
  std::map<ShardId, std::vector<typename Op::Key>> by_shard;
  for (const auto& key : keys) by_shard[shard_of(key)].push_back(key);
  Answers<Op> answers;
  std::vector<Task<Result<void>>> calls;
  for (auto& [shard, its] : by_shard)
    calls.push_back(query_shard(shard, Op{volume.id, std::move(its), with_data}, &answers));
  co_await run_all(&env, std::move(calls));
  co_return answers;
}

template <class Op>
Task<Result<void>> Replica::query_shard(ShardId shard, Op op, Answers<Op>* answers) {
  // A reply may end early, and the remaining keys are then sent again.
  constexpr std::size_t kMaxKeysPerCall = 1024;
  const std::vector<typename Op::Key> keys = std::move(op.keys);
  for (std::span rest(keys); !rest.empty();) {
    const auto page = rest.first(std::min(rest.size(), kMaxKeysPerCall));
    op.keys.assign(page.begin(), page.end());
    typename Op::Reply reply = co_await router.call(shard, op);
    for (std::size_t i = 0; i < reply.values.size(); ++i)
      (*answers)[op.keys.at(i)] = std::move(reply.values[i]);
    rest = rest.subspan(reply.values.size());
  }
  co_return failure ? fail(*failure) : Result<void>();
}

}  // namespace claudefs::site
