// The shards of one reactor: answers ShardRequests, proposes commands, runs queries behind a read barrier,
// coordinates transactions over shards, and runs a shard's background tasks while this node leads it.
#pragma once

#include <functional>
#include <memory>

#include "cluster/alert.h"
#include "cluster/shard_call.h"
#include "meta/shard_machine.h"
#include "meta/split.h"
#include "meta/trash.h"
#include "net/rpc.h"
#include "raft/host.h"
#include "runtime/env.h"

namespace claudefs::meta {

class ShardService {
 public:
  struct Parts {  // all outlive the service
    runtime::Env& env;
    raft::Host& raft;
    cluster::Router& router;
    net::MethodTable& methods;
    store::Kv& kv;
    OperationTable& table;
  };
  static std::unique_ptr<ShardService> create(Parts parts, u16 shard_count);
  virtual ~ShardService() = default;

  // Opens the shard's state and joins its Raft group. Call this for every shard that this reactor runs,
  // then start().
  virtual Result<void> add_shard(ShardId shard, std::vector<NodeId> members) = 0;
  virtual void start() = 0;

  // One operation on a shard that this node may lead. Errors include not_leader (with leader_hint).
  virtual runtime::Task<cluster::ShardReply> execute(cluster::ShardRequest request) = 0;

  // The procedures of the namespace's operations run with this. For register_namespace().
  virtual void set_namespace(std::shared_ptr<NamespaceService>) {}
  // Other operations that are more than one command.
  using Procedure =
      std::function<runtime::Task<Result<Buffer>>(ShardId shard, cluster::RequestId id, Buffer body)>;
  virtual void add_procedure(u16 kind, Procedure procedure) = 0;

  // Starts when this node begins to lead a shard, and loops. Its frame is destroyed when this node no longer
  // leads, or a restore begins. After a restore it starts again in the same term.
  using LeaderTask = std::function<runtime::Task<void>(ShardId shard, Term term)>;
  virtual void add_leader_task(LeaderTask task) = 0;

  // `listener` is told which inodes each answered request has changed, in shards that this node leads.
  // `is_load`: these changes would be faster if they were spread over shards.
  using ChangeListener = std::function<void(ShardId shard, const std::vector<InodeId>& inodes, bool is_load)>;
  virtual void set_change_listener(ChangeListener listener) = 0;
  // True if a client has the write lease on an inode of a shard that is led here.
  virtual bool is_held(ShardId shard, InodeId inode) const = 0;

  // For procedures and leader tasks: proposes a command of a shard that this node leads, without a look at
  // the procedures. Errors: those of the raft host and of the command (busy: a transaction holds a key; try
  // again soon).
  virtual runtime::Task<Result<Buffer>> propose(ShardId shard, u16 kind, cluster::RequestId id,
                                                Buffer body) = 0;
  // After this, the state of a shard that this node leads includes all that was acknowledged before the call.
  virtual runtime::Task<Result<void>> barrier(ShardId shard) = 0;
  // Runs an operation on any shard, without deduplication: here if this node leads it, else over the router.
  virtual runtime::Task<Result<Buffer>> call(ShardId shard, u16 kind, Buffer body) = 0;
  template <class Op>
  runtime::Task<Result<typename Op::Reply>> call_op(ShardId shard, Op op) {
    return call_and_decode<typename Op::Reply>(shard, Op::kKind, wire::encode(op));
  }
  template <class Op>
  runtime::Task<Result<typename Op::Reply>> propose_op(ShardId shard, Op op) {
    return propose_and_decode<typename Op::Reply>(shard, Op::kKind, wire::encode(op));
  }
  virtual runtime::Env& env() = 0;
  virtual u16 shard_count() const = 0;
  virtual Hlc seen_hlc() const { return {}; }  // as in cluster::Router

  virtual ShardMachine* machine(ShardId shard) = 0;  // nullptr if not here
  virtual bool leads(ShardId shard) const = 0;
  virtual std::vector<ShardId> led() const = 0;
  // The voters of a shard that is led here that do not follow closely.
  virtual std::vector<NodeId> lagging(ShardId shard) const = 0;
  // Makes the applied state durable, so that logs can shrink. The service does this by itself every so often.
  virtual runtime::Task<Result<void>> checkpoint() = 0;
  virtual runtime::Task<void> stop() = 0;
  virtual std::vector<SessionId> recalled_sessions() const { return {}; }  // whose leases this node waits for

  // For a service whose keep-alives come through another reactor: call it twice a second while they can.
  // Otherwise no session counts as silent.
  virtual void note_keep_alives_pass() {}
  virtual void set_leadership_listener(std::function<void()> /*listener*/) {}  // after led() has changed

  // What a source refers to must live as long as the node answers requests.
  void add_alert_source(cluster::AlertSource source) { alert_sources_.push_back(std::move(source)); }
  std::vector<cluster::Alert> alerts() const {
    std::vector<cluster::Alert> all;
    for (const cluster::AlertSource& source : alert_sources_) source(all);
    return all;
  }

 private:
  // Coroutines are slow to compile, so operations with the same reply share one.
  template <class Reply>
  runtime::Task<Result<Reply>> call_and_decode(ShardId shard, u16 kind, Buffer body) {
    const Buffer reply = co_await call(shard, kind, std::move(body));
    co_return wire::decode<Reply>(reply);
  }
  template <class Reply>
  runtime::Task<Result<Reply>> propose_and_decode(ShardId shard, u16 kind, Buffer body) {
    const Buffer reply = co_await propose(shard, kind, cluster::RequestId(), std::move(body));
    co_return wire::decode<Reply>(reply);
  }

  std::vector<cluster::AlertSource> alert_sources_;
};

// Registers the namespace's operations (meta/ops/) in a table, and its leader tasks in a service.
void register_namespace(OperationTable& table);
void register_namespace(ShardService& service, TrashPolicy trash = {}, SplitPolicy split = {});

}  // namespace claudefs::meta
