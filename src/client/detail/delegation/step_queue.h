// Changes that were answered before the servers have them. They leave in the order in which they were made,
// many at a time, and one batch after the other. So what a dead client loses is always the end of what it
// did.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "client/detail/replay/pending.h"
#include "client/detail/session/session.h"
#include "meta/steps.h"
#include "runtime/trace.h"

namespace claudefs::client {

class StepQueue {
 public:
  // Returns when the shard has applied the batch. Errors: conflict (content must be stored again); after any
  // other the queue is lost.
  using Send = std::function<Task<Result<void>>(ShardId shard, meta::ApplySteps batch)>;
  // `settled` is told of each inode when no step changes it any more. While `*refusal` is set, flushes
  // fail with it.
  StepQueue(Common common, Send send, std::function<void(InodeId)> settled,
            const std::optional<Error>* refusal = nullptr)
      : common_(common),
        send_(std::move(send)),
        settled_(std::move(settled)),
        refusal_(refusal),
        grew_(common.env.executor()),
        shrank_(common.env.executor()),
        hurry_(common.env.executor()) {}

  // `inodes` are those that the step changes. A commit goes to the place that was kept for it.
  void add(ShardId shard, meta::Step step, std::vector<InodeId> inodes, StoreAgain store_again,
           StepBasis basis = {});
  // Keeps the next place for the commit of a file whose content is still being stored. All later steps wait
  // for it, so nobody finds a file that was renamed into place without its content. leave_place()
  // gives up a place that no commit has taken.
  void keep_place(InodeId file, u64 bytes);
  bool has_place(InodeId file) const { return places_.contains(file); }
  bool has_last_place(InodeId file) const { return has_place(file) && places_.at(file) == counts_.made; }
  // True if no later step can have overtaken the place.
  bool has_place_in_order(InodeId file) const { return has_place(file) && !at(places_.at(file)).late; }
  bool leave_place(InodeId file);  // true if it was still kept
  // Waits a moment before the content for a place is stored, unless somebody waits for it. Then files that
  // are closed one after the other share messages and flushes. hurry() ends that moment.
  Task<void> gather(InodeId file);
  void hurry() { hurry_.notify_all(); }
  // True if the step with this number is not sent yet, and all from there on are locks or unlocks.
  bool has_only_unsent_locks_from(u64 first) const;
  void withdraw_from(u64 first, InodeId file);  // the file's steps among those; they count as applied
  bool is_full() const;
  // Waits until it is not full. Returns false if a shard is silent, since that may take long.
  Task<bool> room();
  bool touches(InodeId inode) const { return touched_.contains(inode); }
  bool only_locks(InodeId inode) const;  // true if all steps that touch it are locks or unlocks
  std::vector<InodeId> touched() const;  // all such inodes, sorted
  bool empty() const { return items_.empty(); }
  bool are_all_awaited() const { return empty() || wanted_ >= counts_.made; }

  // Waits until all that is in it now is durable. Errors: timed_out; io_error if it was lost with the
  // session; fenced if a replay has taken it.
  Task<Result<void>> flush() { return flush_up_to(counts_.made, {}); }
  // The same for a request that goes to this shard. Other shards that are silent now are not waited for.
  Task<Result<void>> flush_before(ShardId shard) { return flush_up_to(counts_.made, shard); }
  // The same for what is before the file's place.
  Task<Result<void>> flush_before_place(InodeId file);
  // Sends the whole queue now, if it makes one batch that changes only this shard.
  bool try_send_all(ShardId shard);
  // Waits until no step touches the inode, or until the session has ended.
  Task<void> flush(InodeId inode);
  // The session has ended. Returns the inodes whose changes are lost.
  std::vector<InodeId> drop_all();
  // The same for a replay.
  std::vector<PendingChange> take_all(const ClusterSession& session, Recorder::Records& records);
  const ChangeCounts& counts() const { return counts_; }
  bool is_any_silent() const;  // a shard is, so that steps for the others overtake its steps

 private:
  static constexpr std::size_t kBatchBytesMost = 512 << 10;
  enum class Stage : u8 { kept, waiting, sent, applied };  // kept: the step itself is not there yet
  struct Item {
    ShardId shard{};
    meta::Step step;
    std::size_t bytes = 0;  // of its body when it was added
    std::vector<InodeId> inodes;
    StoreAgain store_again;
    runtime::Instant added;
    Stage stage = Stage::waiting;
    bool late = false;  // later steps need not wait for its content any more
    StepBasis basis;
    ShardId sent_to{};
    std::vector<runtime::SpanLink> traced;  // the operations that made it, or wait for it
    Record record;
    void link_current_span() {
      if (auto span = runtime::SpanLink::current()) traced.push_back(std::move(span));
    }
    bool spans() const { return step.kind == meta::kSpanningStep; }
    // True if it changes one of these shards. Then it adds all that it changes: their later steps wait, too.
    bool waits_for(std::set<ShardId>& shards) const;
  };
  // A request or another client waits for steps, not for content.
  class Waiter;
  using Batch = std::vector<u64>;  // numbers of its steps
  const Item& at(u64 number) const { return items_[number - counts_.durable - 1]; }
  Item& at(u64 number) { return items_[number - counts_.durable - 1]; }
  void push(Item item);
  void record(u64 number);
  void clear();
  bool is_silent(ShardId shard) const;
  void give_up_late_content();
  Task<Result<void>> flush_up_to(u64 target, std::optional<ShardId> before);
  bool is_through(u64 target, std::optional<ShardId> before) const;
  Batch next_batch() const;
  bool spans(const Batch& batch) const;  // one of its steps does
  Batch next_steps(bool of_one_shard) const;
  meta::ApplySteps message_of(const Batch& batch) const;
  bool is_due(const Batch& batch) const;
  Task<void> run();
  void mark_sent(ShardId shard, const Batch& batch);
  Task<void> send(ShardId shard, Batch batch);
  Task<Result<void>> store_again(Batch batch);
  void fit_batches_to(runtime::Duration last_took);
  void applied(const Batch& batch);

  Common common_;
  Send send_;
  std::function<void(InodeId)> settled_;
  const std::optional<Error>* refusal_;
  std::deque<Item> items_;                         // the first has the number behind counts_.durable
  std::map<ShardId, runtime::Instant> under_way_;  // since when each shard has a batch
  std::map<InodeId, u32> touched_;                 // number of steps that change each
  std::map<InodeId, u64> places_;                  // numbers of the places that are kept
  std::size_t open_ = 0;                           // steps that are not applied
  std::size_t bytes_ = 0;                          // of their bodies
  std::size_t content_bytes_ = 0;                  // and of chunks that are kept for them
  std::size_t copies_ = 0;                         // those of them with StoreAgain::is_copy
  std::size_t batch_bytes_ = kBatchBytesMost;      // a batch is whole with so many
  ChangeCounts counts_;
  u64 wanted_ = 0;  // somebody waits for all up to this number
  u64 era_ = 0;     // grows when all is dropped
  u32 waiters_ = 0;
  runtime::Instant waiting_since_{};  // when the first of them came
  runtime::Instant gathers_until_{};
  bool running_ = false;
  runtime::Condition grew_, shrank_, hurry_;
};

}  // namespace claudefs::client
