// The coordinator of transactions over shards: docs/architecture/transactions.md.
#pragma once

#include "meta/ops/ops.h"
#include "meta/shard_service.h"
#include "meta/steps.h"
#include "runtime/scope.h"
#include "runtime/sync.h"

namespace claudefs::meta {

class Coordinator {
 public:
  explicit Coordinator(ShardService& service) : service_(service), scope_(service.env().executor()) {}

  struct Work {
    std::vector<Part> parts;
    // A directory that moves, and its new parent, which must not be in it.
    std::vector<std::pair<InodeId, InodeId>> moves;
    std::function<Buffer(const After&)> answer;
    std::optional<FeedEvent> event = {};
    // Runs when all is prepared. An error aborts; otherwise the decision is proposed without a suspension.
    std::function<Result<void>()> confirm = {};
  };
  template <class Reply>
  static Work work_of(Plan<Reply> plan) {
    Work work{std::move(plan.parts), {}, [answer = std::move(plan.answer)](const After& after) {
                return wire::encode(answer(after));
              }};
    for (const auto& move : plan.moves) work.moves.emplace_back(move.directory, move.below);
    work.event = std::move(plan.event);
    return work;
  }
  // Performs all parts or none, and returns the answer, which is recorded under `id`. `shard` must be led
  // here; it coordinates. Errors: busy (another transaction was in the way: plan again).
  runtime::Task<Result<Buffer>> run(ShardId shard, cluster::RequestId id, Work work);
  // The same for a batch with steps for several shards.
  struct ShardSteps {
    std::vector<Step> steps;
    std::vector<u32> indexes;  // of each in the batch
  };
  using StepsByShard = std::map<ShardId, ShardSteps>;
  runtime::Task<Result<Buffer>> run(ShardId shard, cluster::RequestId id, StepsByShard steps);

  // Moves entries out of a directory or fragment. First prepares `source`, whose parts are all in one shard.
  // `rest` then makes the other parts from the entries that were cut out. No session asks for this, so all
  // leases on what changes are recalled.
  struct Move {
    std::vector<Part> source;
    std::function<std::vector<Part>(FragmentContent)> rest;
  };
  runtime::Task<Result<void>> move_entries(ShardId shard, Move move);

 private:
  struct Transaction;
  runtime::Task<Result<void>> prepare_moves(Transaction* txn, const Work* work,
                                            std::map<ShardId, std::vector<Part>> moved);
  runtime::Task<Result<void>> prepare_all(Transaction& txn, std::map<ShardId, std::vector<Part>> remote);
  // Adds to `payers` what shards answer in place of a promise; then it fails with busy.
  runtime::Task<Result<void>> ask_for_promises(Transaction* txn, const StepsByShard* steps,
                                               std::vector<NewPayer>* payers);
  runtime::Task<Result<void>> check_no_loop(ShardId shard, InodeId directory, InodeId below);
  Decide begin(ShardId shard, TxnId txn);
  runtime::Task<Result<Buffer>> finish(Transaction& txn, cluster::RequestId id, Decide decide,
                                       Result<void> prepared);
  runtime::Task<void> abort(ShardId at, TxnId txn);
  TxnId next_txn(ShardId shard);

  ShardService& service_;
  u64 count_ = 0;
  std::shared_ptr<runtime::Event> last_move_;  // set when the latest move of a directory has ended
  runtime::Scope scope_;
};

}  // namespace claudefs::meta
