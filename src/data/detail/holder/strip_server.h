// Serves strip reads and writes on the reactor where they arrive, and admits all writes to the node:
// docs/architecture/strip-io.md.
#pragma once

#include <set>

#include "data/detail/background/throttle.h"
#include "data/detail/holder/disk_health.h"
#include "data/detail/holder/space_ledger.h"
#include "net/rpc.h"
#include "store/strip_reader.h"
#include "store/strip_sums.h"

namespace claudefs::data {

// This node's copies that are damaged or cannot be read. They are still read where that works, but do not
// count as held, so that they are replaced. Any reactor may use it.
class BadStrips {
 public:
  bool add(store::ShardKey key, const Error& error);  // false: that was known
  void erase(store::ShardKey key);
  bool contains(store::ShardKey key) const;
  std::vector<store::ShardKey> within(store::SegmentIds segments = {{}, SegmentId{~u64{0}}}) const;

 private:
  mutable runtime::ThreadLock lock_;
  std::set<store::ShardKey> keys_;
};

class StripServer {
 public:
  struct Parts {
    // Of this reactor.
    runtime::Env& env;
    net::MethodTable& methods;
    store::ShardStore& shards;
    Throttle& throttle;
    // Of the node.
    const store::Journal& journal;
    DiskHealth& journal_disk;  // the same object as shard_disk if the node has one disk
    DiskHealth& shard_disk;
    NodeId self{};
  };
  explicit StripServer(Parts parts) : StripServer(parts, nullptr, std::make_shared<BadStrips>()) {}
  // For a further reactor, on which this is called.
  StripServer(const StripServer& main, runtime::Env& env, net::MethodTable& methods,
              store::ShardStore& shards, Throttle& throttle);

  Result<void> check_disks() const;
  // Call check_disks() first. If the write does not fit, fail with no_space().
  SpaceLedger::Admission admit(const net::Request& request, SessionId writer);
  Error no_space() const;
  ReserveSpaceReply reserve(const net::Request& request, const ReserveSpace& message);
  const SpaceLedger& space() const { return space_; }

  BadStrips& bad() const { return *bad_; }
  // True if the index has the strip but the disk does not. Then it is bad.
  runtime::Task<bool> note_if_missing(store::ShardKey key);
  runtime::Task<Result<void>> remove(store::ShardKey key);

 private:
  StripServer(Parts parts, SpaceLedger::SharedPtr space, std::shared_ptr<BadStrips> bad);
  using Answer = runtime::Task<Result<net::TypedReply<net::Empty>>>;
  Answer write(ShardWrite message, net::Request request);
  Answer read(ShardRead message, net::Request request);
  runtime::Task<Result<net::TypedReply<ShardReadMany::Reply>>> read_many(ShardReadMany message,
                                                                         net::Request request);
  runtime::Task<Result<Buffer>> read_from_store(ShardRead message);

  const Parts parts_;
  SpaceLedger space_;
  const std::shared_ptr<BadStrips> bad_;
  const std::unique_ptr<store::StripReader> reader_;  // null: this is the only reactor
};

}  // namespace claudefs::data
