#include "client/detail/delegation/step_queue.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/recovery/records.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
constexpr std::size_t kBatchSteps = 256;
constexpr std::size_t kBatchBytesLeast = 32 << 10;
// A request that takes 2 s is sent again, to each replica. On a full line that would make the next one late,
// too.
constexpr runtime::Duration kBatchTakes = 700ms;
constexpr std::size_t kContentMost = 16 << 20;
constexpr std::size_t kItemsMost = 1 << 15;  // with applied ones behind a step that waits
constexpr std::size_t kRunsApartMost = 4;    // so many batches in a row take as long as one transaction
constexpr runtime::Duration kGather = 50ms;  // how long a batch may wait for more steps
constexpr runtime::Duration kGatherContent = 10ms;
// How long others wait for steps that wait for content. It is less than the time after which a client that
// does not give a directory back is fenced.
constexpr runtime::Duration kContentWithin = 12s;

}  // namespace

class StepQueue::Waiter {
 public:
  explicit Waiter(StepQueue& queue) : queue_(queue) {
    if (queue_.waiters_++ == 0) queue_.waiting_since_ = queue_.common_.env.now();
    queue_.hurry();
  }
  Waiter(const Waiter&) = delete;
  Waiter& operator=(const Waiter&) = delete;
  ~Waiter() { --queue_.waiters_; }

 private:
  StepQueue& queue_;
};

void StepQueue::add(ShardId shard, meta::Step step, std::vector<InodeId> inodes, StoreAgain store_again,
                    StepBasis basis) {
  if (store_again.is_copy) ++copies_;
  const auto place = step.kind == meta::CommitWrite::kKind ? places_.find(inodes.front()) : places_.end();
  if (place != places_.end()) {
    const u64 number = place->second;
    Item& item = at(number);
    CFS_CHECK(item.stage == Stage::kept);
    places_.erase(place);
    item.bytes = step.body.size();
    bytes_ += item.bytes;
    content_bytes_ += store_again.bytes - item.store_again.bytes;
    item.step = std::move(step);
    item.store_again = std::move(store_again);
    item.basis = std::move(basis);
    item.stage = Stage::waiting;
    record(number);
    return grew_.notify_all();
  }
  const std::size_t bytes = step.body.size();
  push({shard, std::move(step), bytes, std::move(inodes), std::move(store_again), common_.env.now(),
        Stage::waiting, false, std::move(basis)});
}

bool StepQueue::Item::waits_for(std::set<ShardId>& shards) const {
  if (!spans() || CFS_MUTANT(client_steps_overtake_spanning)) return shards.contains(shard);
  if (std::ranges::none_of(inodes, [&](InodeId inode) { return shards.contains(inode.shard()); }))
    return false;
  for (const InodeId inode : inodes) shards.insert(inode.shard());
  return true;
}

void StepQueue::push(Item item) {
  item.link_current_span();
  for (const InodeId inode : item.inodes) ++touched_[inode];
  bytes_ += item.bytes;
  content_bytes_ += item.store_again.bytes;
  ++open_;
  ++counts_.made;
  items_.push_back(std::move(item));
  record(counts_.made);
  CFS_CHECK(counts_.durable + items_.size() == counts_.made);
  if (!running_) {
    running_ = true;
    common_.scope.spawn(run());
  }
  if (open_ >= kBatchSteps || bytes_ >= batch_bytes_) grew_.notify_all();
}

void StepQueue::record(u64 number) {
  if (!common_.recorder) return;
  Item& item = at(number);
  const auto& chunks = item.store_again.chunks;
  const SavedStep saved{number, item.shard, item.step, item.inodes, item.basis, chunks != nullptr};
  item.record = put_step(common_.recorder.store(), RecordKind::step, saved, chunks.get());
}

void StepQueue::keep_place(InodeId file, u64 bytes) {
  CFS_CHECK(!has_place(file));
  places_[file] = counts_.made + 1;
  push({file.shard(), {}, 0, {file}, {{}, bytes}, common_.env.now(), Stage::kept});
}

bool StepQueue::leave_place(InodeId file) {
  const auto place = places_.find(file);
  if (place == places_.end()) return false;
  const u64 number = place->second;
  places_.erase(place);
  applied({number});
  grew_.notify_all();
  return true;
}

Task<void> StepQueue::gather(InodeId file) {
  const auto place = places_.find(file);
  if (place == places_.end() || waiters_ != 0 || wanted_ >= place->second) co_return;
  if (gathers_until_ <= common_.env.now()) gathers_until_ = common_.env.now() + kGatherContent;
  (void)co_await hurry_.wait_until(gathers_until_);
}

bool StepQueue::has_only_unsent_locks_from(u64 first) const {
  if (first <= counts_.durable || at(first).stage != Stage::waiting) return false;
  for (u64 number = first; number <= counts_.made; ++number)
    if (at(number).step.kind != meta::SetLock::kKind) return false;
  return true;
}

void StepQueue::withdraw_from(u64 first, InodeId file) {
  Batch undone;
  for (u64 number = first; number <= counts_.made; ++number)
    if (at(number).stage == Stage::waiting && at(number).inodes.front() == file) undone.push_back(number);
  applied(undone);
}

bool StepQueue::only_locks(InodeId inode) const {
  return std::ranges::all_of(items_, [inode](const Item& item) {
    return item.step.kind == meta::SetLock::kKind || std::ranges::count(item.inodes, inode) == 0;
  });
}

std::vector<InodeId> StepQueue::touched() const {
  std::vector<InodeId> out;
  out.reserve(touched_.size());
  for (const auto& [inode, count] : touched_) out.push_back(inode);
  return out;
}

bool StepQueue::is_full() const {
  return open_ >= 3 * kBatchSteps || bytes_ >= 3 * batch_bytes_ || content_bytes_ >= kContentMost ||
         items_.size() >= kItemsMost;
}

Task<bool> StepQueue::room() {
  const Waiter waiter(*this);
  while (is_full()) {
    if (is_any_silent() || items_.front().late) co_return false;
    (void)co_await shrank_.wait_until(common_.env.now() + runtime::Duration(1s));
  }
  co_return true;
}

// Steps for other shards overtake those of a silent one. For a client that cannot give a directory back is
// fenced after 20 s.
bool StepQueue::is_silent(ShardId shard) const {
  // mv removes the source of a copy next, and the content would go with it.
  if (copies_ != 0 && !CFS_MUTANT(client_steps_overtake_copy)) return false;
  const auto since = under_way_.find(shard);
  return since != under_way_.end() && common_.env.now() - since->second >= common_.options.overtaken_after;
}

bool StepQueue::is_any_silent() const {
  return std::ranges::any_of(under_way_, [this](const auto& sent) { return is_silent(sent.first); });
}

void StepQueue::give_up_late_content() {
  if (places_.empty() || waiters_ == 0 || common_.env.now() - waiting_since_ < kContentWithin) return;
  for (const auto& [file, number] : places_)
    if (at(number).added <= waiting_since_) at(number).late = true;
}

// Empty while a batch is under way, unless a shard is silent: then the order is lost anyway, and all others
// get their steps at once. Programs that work side by side change shards all the time. Their steps go
// together.
StepQueue::Batch StepQueue::next_batch() const {
  if (!under_way_.empty()) return is_any_silent() ? next_steps(true) : Batch();
  Batch all = next_steps(false);
  if (spans(all)) return all;
  std::size_t runs = 1;
  for (std::size_t i = 1; i < all.size(); ++i) runs += at(all[i]).shard != at(all[i - 1]).shard ? 1 : 0;
  return runs == 1 || runs > kRunsApartMost ? all : next_steps(true);
}

bool StepQueue::spans(const Batch& batch) const {
  return std::ranges::any_of(batch, [this](u64 number) { return at(number).spans(); });
}

// Up to a place that is kept.
StepQueue::Batch StepQueue::next_steps(bool of_one_shard) const {
  Batch batch;
  std::size_t bytes = 0;
  std::set<ShardId> busy;
  for (const auto& [shard, since] : under_way_) busy.insert(shard);
  for (u64 number = counts_.durable + 1; number <= counts_.made; ++number) {
    const Item& item = at(number);
    if (item.stage == Stage::kept && !item.late && !CFS_MUTANT(client_steps_overtake_content)) break;
    if (item.waits_for(busy) || item.stage != Stage::waiting) continue;
    if (of_one_shard && !batch.empty() && item.shard != at(batch.front()).shard) break;
    if (batch.size() == kBatchSteps || bytes >= batch_bytes_) break;
    bytes += item.bytes;
    batch.push_back(number);
  }
  return batch;
}

bool StepQueue::is_due(const Batch& batch) const {
  if (batch.empty()) return false;
  const Item& oldest = at(batch.front());
  const Item& next = at(std::min(batch.back() + 1, counts_.made));
  const bool is_cut = next.stage != Stage::kept && open_ >= kBatchSteps;
  const bool is_whole = batch.size() == kBatchSteps || bytes_ >= batch_bytes_ || is_cut;
  return is_whole || wanted_ >= batch.front() || common_.env.now() - oldest.added >= kGather;
}

Task<void> StepQueue::run() {
  while (!items_.empty()) {
    give_up_late_content();
    Batch batch = next_batch();
    if (!is_due(batch)) {
      const runtime::Instant again =
          batch.empty() ? common_.env.now() + runtime::Duration(1s) : at(batch.front()).added + kGather;
      co_await grew_.wait_until(again);
      continue;
    }
    const ShardId shard = at(batch.front()).shard;
    mark_sent(shard, batch);
    if (common_.scope.accepting())
      common_.scope.spawn(send(shard, std::move(batch)));
    else  // the mount ends, and waits for this
      co_await send(shard, std::move(batch));
  }
  running_ = false;
}

void StepQueue::mark_sent(ShardId shard, const Batch& batch) {
  const runtime::Instant now = common_.env.now();
  for (const u64 number : batch) {
    at(number).stage = Stage::sent;
    at(number).sent_to = shard;
    under_way_[at(number).shard] = now;
  }
}

bool StepQueue::try_send_all(ShardId shard) {
  if (empty() || !under_way_.empty() || !common_.scope.accepting()) return false;
  Batch batch = next_steps(true);
  if (batch.size() != open_ || at(batch.front()).shard != shard || spans(batch)) return false;
  wanted_ = counts_.made;
  mark_sent(shard, batch);
  common_.scope.spawn(send(shard, std::move(batch)));
  return true;
}

meta::ApplySteps StepQueue::message_of(const Batch& batch) const {
  CFS_CHECK(!batch.empty() && std::ranges::is_sorted(batch));
  meta::ApplySteps out;
  for (const u64 number : batch) {
    out.steps.push_back(at(number).step);
    out.shards.push_back(at(number).shard);
  }
  if (!spans(batch) && std::ranges::count(out.shards, out.shards.front()) == std::ssize(batch))
    out.shards.clear();
  return out;
}

Task<void> StepQueue::send(ShardId shard, Batch batch) {
  std::vector<runtime::SpanLink> traced;
  for (const u64 number : batch)
    std::ranges::move(std::exchange(at(number).traced, {}), std::back_inserter(traced));
  const runtime::Span span("commit", traced);
  const u64 era = era_;
  meta::ApplySteps steps = message_of(batch);
  const std::vector<ShardId> shards = steps.shards.empty() ? std::vector{shard} : steps.shards;
  const runtime::Instant began = common_.env.now();
  common_.recorder.next_batch_has(shard, batch);
  const Result<void> done = co_await send_(shard, std::move(steps)).result();
  if (era != era_) co_return;
  if (done) {
    fit_batches_to(common_.env.now() - began);
    applied(batch);
  } else if (done.error().code == Errc::conflict) {
    (void)co_await store_again(batch).result();
    co_await common_.env.executor().sleep(common_.options.retry_after);
    if (era != era_) co_return;
    for (const u64 number : batch) at(number).stage = Stage::waiting;
  } else {
    log::error(
        "client", "the last changes of names are lost: the cluster did not answer",
        {log::kv("changes", counts_.made - counts_.durable), log::kv("error", done.error().to_string())});
    (void)drop_all();
  }
  for (const ShardId each : shards) under_way_.erase(each);
  grew_.notify_all();
}

void StepQueue::fit_batches_to(runtime::Duration last_took) {
  const auto fitting = static_cast<i64>(batch_bytes_) * kBatchTakes / std::max(last_took, kBatchTakes / 2);
  batch_bytes_ = std::clamp(static_cast<std::size_t>(fitting), kBatchBytesLeast, kBatchBytesMost);
}

void StepQueue::applied(const Batch& batch) {
  std::vector<InodeId> settled;
  for (const u64 number : batch) {
    Item& item = at(number);
    CFS_CHECK(item.stage != Stage::applied);
    item.stage = Stage::applied;
    for (const InodeId inode : item.inodes)
      if (const auto touched = touched_.find(inode); --touched->second == 0) {
        settled.push_back(inode);
        touched_.erase(touched);
      }
    --open_;
    bytes_ -= item.bytes;
    content_bytes_ -= item.store_again.bytes;
    if (item.store_again.is_copy) --copies_;
    item.store_again = {};
    item.step.body = {};
    item.inodes = {};
    item.basis = {};
    item.record = {};
  }
  for (; !items_.empty() && items_.front().stage == Stage::applied; ++counts_.durable) items_.pop_front();
  if (items_.empty()) {
    CFS_CHECK(touched_.empty() && places_.empty());
    CFS_CHECK(open_ == 0 && bytes_ == 0 && content_bytes_ == 0 && copies_ == 0);
  }
  shrank_.notify_all();
  for (const InodeId inode : settled) settled_(inode);
}

// These steps waited for minutes, so what they refer to may be gone.
Task<Result<void>> StepQueue::store_again(Batch batch) {
  CFS_PROBE(client_steps_stored_again, "the content of answered commits is stored again after a long outage");
  const u64 era = era_;
  for (const u64 number : batch) {
    if (era != era_) break;
    const StoreAgain kept = at(number).store_again;
    if (!kept.run) continue;
    Buffer body = co_await kept.run();
    if (era == era_) at(number).step.body = std::move(body);
  }
  co_return Result<void>();
}

// True if no step up to this number has to be waited for.
bool StepQueue::is_through(u64 target, std::optional<ShardId> before) const {
  if (counts_.durable >= target) return true;
  if (!before) return false;
  std::set<ShardId> own{*before}, silent;
  for (const auto& [shard, since] : under_way_)
    if (is_silent(shard)) silent.insert(shard);
  for (u64 number = counts_.durable + 1; number <= target; ++number) {
    const Item& item = at(number);
    const bool counts = item.stage != Stage::applied && !(item.stage == Stage::kept && item.late);
    if (counts && (item.waits_for(own) || !item.waits_for(silent))) return false;
  }
  return true;
}

Task<Result<void>> StepQueue::flush_up_to(u64 target, std::optional<ShardId> before) {
  if (is_through(target, before) || CFS_MUTANT(client_fsync_without_steps)) co_return Result<void>();
  const u64 era = era_;
  const runtime::Span span("wait for commit");
  at(target).link_current_span();
  wanted_ = std::max(wanted_, target);
  hurry();
  grew_.notify_all();
  const runtime::Instant began = common_.env.now();
  std::optional<Waiter> waiter;
  if (before) waiter.emplace(*this);  // an fsync wants the content, too
  while (!is_through(target, before)) {
    if (refusal_ != nullptr && *refusal_) co_return fail(**refusal_);
    // Somebody may shorten the patience meanwhile, and shards may fall silent.
    if (common_.env.now() - began >= common_.options.patience)
      co_return fail(Errc::timed_out, "the cluster has not taken the last changes of names yet");
    (void)co_await shrank_.wait_until(common_.env.now() +
                                      std::min<runtime::Duration>(common_.options.patience, 1s));
  }
  if (era != era_ && counts_.lost_from <= target && target <= counts_.lost_to)
    co_return fail(lost_with_session());
  if (era != era_ && counts_.lost_to < target) co_return fail(Errc::fenced, "the session has expired");
  co_return Result<void>();
}

Task<Result<void>> StepQueue::flush_before_place(InodeId file) {
  const auto place = places_.find(file);
  const u64 target = place == places_.end() ? counts_.made : place->second - 1;
  co_return co_await flush_up_to(target, {}).result();
}

Task<void> StepQueue::flush(InodeId inode) {
  const Waiter waiter(*this);
  const u64 era = era_;
  wanted_ = std::max(wanted_, counts_.made);
  grew_.notify_all();
  while (era == era_ && touches(inode)) co_await shrank_.wait();
}

std::vector<InodeId> StepQueue::drop_all() {
  std::vector<InodeId> lost = touched();
  if (items_.empty()) return lost;
  counts_.lost_from = counts_.durable + 1;
  counts_.lost_to = counts_.made;
  clear();
  return lost;
}

std::vector<PendingChange> StepQueue::take_all(const ClusterSession& session, Recorder::Records& records) {
  std::vector<PendingChange> out;
  if (items_.empty()) return out;
  for (Item& item : items_) {
    if (item.stage == Stage::applied) continue;
    const InDoubt batch{item.sent_to, item.stage == Stage::sent ? session.batch_under_way(item.sent_to) : 0};
    out.push_back({item.shard, std::move(item.step), std::move(item.inodes), std::move(item.basis),
                   item.store_again.chunks, batch});
    records.push_back(std::make_shared<Record>(std::move(item.record)));
  }
  clear();
  return out;
}

void StepQueue::clear() {
  counts_.durable = counts_.made;
  ++era_;
  items_.clear();
  under_way_.clear();
  touched_.clear();
  places_.clear();
  open_ = bytes_ = content_bytes_ = copies_ = 0;
  shrank_.notify_all();
  grew_.notify_all();
}

}  // namespace claudefs::client
