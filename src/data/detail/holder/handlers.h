// Answers the calls of data/messages.h from this node's journal and shard store.
#pragma once

#include <set>

#include "data/detail/background/throttle.h"
#include "data/detail/holder/disk_health.h"
#include "data/detail/holder/space_ledger.h"
#include "data/detail/segments/nodes.h"
#include "data/detail/segments/transfer_window.h"
#include "data/messages.h"
#include "store/journal.h"
#include "store/shard_store.h"

namespace claudefs::data {

// The parts of a strip request that need nothing of the node's state.
Result<store::PreparedStrip> prepare_shard_write(const ShardWrite& message, const net::Request& request);
using ReadRange = std::function<runtime::Task<Result<Buffer>>(u32 offset, u32 length)>;
runtime::Task<Result<Buffer>> read_shard_ranges(runtime::Env* env, ReadRange read, ShardRead message);

class Handlers {
 public:
  struct Parts {
    runtime::Env& env;
    Nodes& nodes;
    net::MethodTable& methods;
    store::Journal& journal;
    store::ShardStore& shards;
    DiskHealth& journal_disk;  // the same object as shard_disk if the node has one disk
    DiskHealth& shard_disk;
    Throttle& throttle;
    NodeId self{};
  };
  explicit Handlers(Parts parts);
  // This node's copy is damaged or cannot be read: from now on it does not count as held. Returns false if
  // that was known.
  bool note_bad(store::ShardKey key, const Error& error);
  const std::set<store::ShardKey>& bad_shards() const { return bad_; }
  bool is_bad(store::ShardKey key) const { return bad_.contains(key); }
  runtime::Task<Result<void>> remove(store::ShardKey key);
  const SpaceLedger& space() const { return space_; }

  template <class M>
  using Answer = runtime::Task<Result<net::TypedReply<typename M::Reply>>>;
  Answer<ShardWrite> write_prepared(ShardWrite message, net::Request request, store::PreparedStrip strip);
  Answer<ShardRead> shard_read(ShardRead message, net::Request request);

 private:
  template <class M>
  void on(Answer<M> (Handlers::*handler)(M, net::Request),
          net::Subject::Kind least = net::Subject::Kind::admin);
  Answer<JournalAppend> journal_append(JournalAppend message, net::Request request);
  Answer<JournalRead> journal_read(JournalRead message, net::Request request);
  Answer<JournalDrop> journal_drop(JournalDrop message, net::Request request);
  Answer<SealFromJournal> seal_from_journal(SealFromJournal message, net::Request request);
  Answer<ShardWrite> shard_write(ShardWrite message, net::Request request);
  Answer<ShardRemove> shard_remove(ShardRemove message, net::Request request);
  Answer<ShardHolds> shard_holds(ShardHolds message, net::Request request);
  Answer<SumStrips> sum_strips(SumStrips message, net::Request request);
  Answer<ReserveSpace> reserve_space(ReserveSpace message, net::Request request);
  // True if the index has the shard but the disk does not. Then it is noted as bad.
  runtime::Task<bool> note_if_missing(store::ShardKey key);
  Result<void> check_disk() const;
  Result<void> admit(const net::Request& request, SessionId writer);
  void note_traffic(const net::Request& request);

  runtime::Env& env_;
  Nodes& nodes_;
  net::MethodTable& methods_;
  store::Journal& journal_;
  store::ShardStore& shards_;
  DiskHealth& journal_disk_;
  DiskHealth& shard_disk_;
  Throttle& throttle_;
  const NodeId self_;
  SpaceLedger space_;
  std::shared_ptr<TransferWindow> seal_window_;
  // Damaged shards. They are still read where that works, but do not count as held, so that they are
  // replaced.
  std::set<store::ShardKey> bad_;
};

}  // namespace claudefs::data
