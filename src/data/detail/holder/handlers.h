// Answers the calls of data/messages.h from this node's journal and shard store, on the main reactor.
#pragma once

#include "data/detail/holder/strip_server.h"
#include "data/detail/segments/nodes.h"
#include "data/detail/segments/transfer_window.h"
#include "data/messages.h"
#include "store/journal.h"
#include "store/shard_store.h"

namespace claudefs::data {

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
  StripServer& strips() { return strips_; }
  const StripServer& strips() const { return strips_; }

 private:
  template <class M>
  using Answer = runtime::Task<Result<net::TypedReply<typename M::Reply>>>;
  template <class M>
  void on(Answer<M> (Handlers::*handler)(M, net::Request),
          net::Subject::Kind least = net::Subject::Kind::admin);
  Answer<JournalAppend> journal_append(JournalAppend message, net::Request request);
  Answer<JournalRead> journal_read(JournalRead message, net::Request request);
  Answer<JournalDrop> journal_drop(JournalDrop message, net::Request request);
  Answer<SealFromJournal> seal_from_journal(SealFromJournal message, net::Request request);
  Answer<ShardRemove> shard_remove(ShardRemove message, net::Request request);
  Answer<ShardHolds> shard_holds(ShardHolds message, net::Request request);
  Answer<SumStrips> sum_strips(SumStrips message, net::Request request);
  Answer<ReserveSpace> reserve_space(ReserveSpace message, net::Request request);

  runtime::Env& env_;
  Nodes& nodes_;
  net::MethodTable& methods_;
  store::Journal& journal_;
  store::ShardStore& shards_;
  DiskHealth& journal_disk_;
  const NodeId self_;
  StripServer strips_;
  std::shared_ptr<TransferWindow> seal_window_;
};

}  // namespace claudefs::data
