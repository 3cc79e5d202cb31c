// Serves the shards of one reactor: dispatches requests to queries, commands and procedures.
#pragma once

#include <map>
#include <tuple>

#include "meta/service/cache_counters.h"
#include "meta/service/extent_answers.h"
#include "meta/service/lease_keeper.h"
#include "meta/shard_service.h"
#include "runtime/detached_offload.h"
#include "runtime/owner.h"
#include "runtime/scope.h"

namespace claudefs::meta {

// One shard that is replicated here. Its address is stable while the service lives.
struct HostedShard {
  HostedShard(ShardId id_, std::unique_ptr<ShardMachine> machine_, runtime::Executor& executor)
      : id(id_),
        machine(std::move(machine_)),
        role_changed(executor),
        outbox_grew(executor),
        delivered(executor) {}
  ShardId id;
  std::unique_ptr<ShardMachine> machine;
  Term leading{};  // 0: not the leader
  u64 role = 0;    // changes with `leading`, and when a restore begins or ends
  runtime::Condition role_changed;
  bool outbox_dirty = false;
  bool outbox_urgent = false;
  runtime::Condition outbox_grew;
  u64 deliveries = 0;  // from outboxes; they end transactions here
  runtime::Condition delivered;
  std::unique_ptr<runtime::Scope> tasks;  // exists while leading; only supervise() makes and destroys it
};

class Service final : public ShardService, public CacheCounterTable {
 public:
  Service(Parts parts, u16 shard_count);
  // Without a stop(), leader tasks still wait on members that are destroyed before the shards.
  ~Service() override {
    for (auto& [id, shard] : shards_) shard->tasks.reset();
  }
  Result<void> add_shard(ShardId shard, std::vector<NodeId> members) override;
  void start() override;
  runtime::Task<cluster::ShardReply> execute(cluster::ShardRequest request) override;
  void set_namespace(std::shared_ptr<NamespaceService> names) override { namespace_ = std::move(names); }
  void add_procedure(u16 kind, Procedure procedure) override {
    CFS_CHECK(procedures_.emplace(kind, std::move(procedure)).second);
  }
  void add_leader_task(LeaderTask task) override { leader_tasks_.push_back(std::move(task)); }
  bool is_held(ShardId shard, InodeId inode) const override { return leases_.is_held(shard, inode); }
  std::vector<SessionId> recalled_sessions() const override { return leases_.recalled_sessions(); }
  void note_keep_alives_pass() override { leases_.note_keep_alives_pass(); }
  void set_leadership_listener(std::function<void()> listener) override {
    leadership_listener_ = std::move(listener);
  }
  void set_change_listener(ChangeListener listener) override { change_listener_ = std::move(listener); }
  runtime::Task<Result<Buffer>> propose(ShardId shard, u16 kind, cluster::RequestId id, Buffer body) override;
  runtime::Task<Result<void>> barrier(ShardId shard) override { return parts_.raft.read_barrier(shard); }
  runtime::Task<Result<Buffer>> call(ShardId shard, u16 kind, Buffer body) override;
  runtime::Env& env() override { return parts_.env; }
  u16 shard_count() const override { return shard_count_; }
  ShardMachine* machine(ShardId shard) override;
  bool leads(ShardId shard) const override;
  Hlc seen_hlc() const override { return Hlc{parts_.router.seen_hlc()}; }
  std::vector<ShardId> led() const override;
  std::vector<NodeId> lagging(ShardId shard) const override;
  runtime::Task<Result<void>> checkpoint() override;
  runtime::Task<void> stop() override;
  LeaseKeeper& leases() { return leases_; }

 private:
  struct InFlight;
  class InFlightGuard;
  using InFlightKey = std::tuple<ShardId, SessionId, u64>;

  using DecodedPtr = std::shared_ptr<const DecodedRequest>;

  runtime::Task<cluster::ShardReply> retry_while_busy(cluster::ShardRequest request);
  // `is_warm`: a worker has just read its rows, so it no longer gives up at a cold one.
  runtime::Task<Result<Buffer>> attempt(cluster::ShardRequest request, DecodedPtr decoded,
                                        cluster::LeaseGrants* grants, bool is_warm = false);
  runtime::Task<void> warm(const cluster::ShardRequest& request, DecodedPtr decoded);
  runtime::Task<Result<Buffer>> warm_and_attempt(cluster::ShardRequest request, DecodedPtr decoded,
                                                 cluster::LeaseGrants* grants);
  runtime::Task<Result<Buffer>> fill_and_attempt(std::vector<InodeId> stubs, cluster::ShardRequest request,
                                                 DecodedPtr decoded, cluster::LeaseGrants* grants);
  runtime::Task<Result<Buffer>> test_lock(cluster::ShardRequest request, DecodedPtr decoded);
  runtime::Task<Result<Buffer>> get_extents(cluster::ShardRequest request, DecodedPtr decoded,
                                            cluster::LeaseGrants* grants);
  // `read` replaces that of `decoded` for a request that has a session.
  runtime::Task<Result<Buffer>> query(cluster::ShardRequest request, DecodedPtr decoded,
                                      cluster::LeaseGrants* grants,
                                      std::function<DecodedRequest::Answer(const ReadContext&)> read = {});
  runtime::Task<Result<Buffer>> run_under_leases(cluster::ShardRequest request, DecodedPtr decoded,
                                                 Claims claims, cluster::LeaseGrants* grants);
  runtime::Task<Result<Buffer>> run(const cluster::ShardRequest& request, const DecodedPtr& decoded);
  runtime::Task<Result<Buffer>> dispatch(const cluster::ShardRequest& request, const DecodedPtr& decoded);
  // In service_space.cpp: what a shard does whose replicas are short of space.
  Result<Buffer> limit_growth(const cluster::ShardRequest& request);
  runtime::Duration growth_delay(const cluster::ShardRequest& request);
  std::optional<Error> space_refusal(const cluster::ShardRequest& request) const;
  runtime::Task<Result<Buffer>> refuse_unless_exempt(cluster::ShardRequest request, DecodedPtr decoded,
                                                     Error why);
  cluster::ShardReply not_leader(ShardId shard) const;
  Hlc feed_clock(ShardId shard);  // 0 without a change feed
  runtime::Task<void> supervise(HostedShard* shard);
  runtime::Task<void> checkpoint_now_and_then();

  Parts parts_;
  // Losing leadership destroys tasks, perhaps while their cold read hangs.
  runtime::DetachedOffload workers_{parts_.env};
  u16 shard_count_;
  runtime::Owner owner_{parts_.env};
  ExtentAnswers extent_answers_;
  std::map<ShardId, std::unique_ptr<HostedShard>> shards_;
  std::map<u16, Procedure> procedures_;
  std::shared_ptr<NamespaceService> namespace_;
  std::vector<LeaderTask> leader_tasks_;
  ChangeListener change_listener_;
  std::function<void()> leadership_listener_;
  std::map<InFlightKey, std::shared_ptr<InFlight>> in_flight_;
  LeaseKeeper leases_;
  bool started_ = false;
  runtime::Scope scope_;
};

// Leader task: delivers the shard's outbox to the other shards, in order for each.
runtime::Task<void> pump_outbox(ShardService& service, HostedShard& shard);

}  // namespace claudefs::meta
