#include "manage/core/purge_batch.h"

#include <algorithm>
#include <numeric>

#include "runtime/scope.h"

namespace claudefs::manage {
namespace {

class PurgeSteps {
 public:
  using Step = meta::PurgeFiles::Step;
  PurgeSteps(runtime::Env& env, cluster::Router& router, const PurgeBatch& batch)
      : env_(env), router_(router), batch_(batch), due_(batch.files.size()) {
    std::iota(due_.begin(), due_.end(), 0);
  }

  runtime::Task<Result<void>> run() {
    if (!batch_.removes) co_return co_await take(Step::list).result();
    co_await take(Step::watch);
    if (!due_.empty()) co_await env_.executor().sleep(wait_);
    for (int attempt = 0; !due_.empty() && attempt < kRemoveAttempts; ++attempt) {
      co_await env_.executor().sleep(attempt * kRemovePause);
      co_await take(Step::remove);
    }
    for (const std::size_t index : due_) batch_.report(index, {meta::PurgeVerdict::unknown});
    co_return Result<void>();
  }

 private:
  static constexpr int kRemoveAttempts = 5, kParallelRequests = 4;
  static constexpr runtime::Duration kRemovePause = std::chrono::milliseconds(200);

  InodeId inode_at(std::size_t index) const { return batch_.files[index].inode; }

  // Takes the step for all files that are still due. Neighbouring inodes mostly share a directory.
  runtime::Task<Result<void>> take(Step step) {
    waiting_ = std::exchange(due_, {});
    std::ranges::sort(waiting_, std::greater(), [this](std::size_t index) { return inode_at(index); });
    std::vector<runtime::Task<Result<void>>> senders;
    for (int i = 0; i < kParallelRequests; ++i) senders.push_back(send_waiting(step));
    for (const Result<void>& sent : co_await runtime::join_all(env_.executor(), std::move(senders)))
      if (!sent) co_return sent;
    co_return Result<void>();
  }

  runtime::Task<Result<void>> send_waiting(Step step) {
    while (!waiting_.empty()) {
      const ShardId shard = inode_at(waiting_.back()).shard();
      meta::PurgeFiles op{step, batch_.rule, {}, batch_.ahead_seconds};
      std::vector<std::size_t> sent;
      for (; !waiting_.empty() && inode_at(waiting_.back()).shard() == shard &&
             sent.size() < meta::kMaxPurgeFiles;
           waiting_.pop_back())
        op.files.push_back(batch_.files[sent.emplace_back(waiting_.back())]);
      Result<meta::PurgeFiles::Reply> reply = co_await router_.call(shard, std::move(op)).result();
      if (reply && reply->findings.size() != sent.size())
        reply = fail(Errc::corrupt, "a shard's answer to a purge is malformed");
      if (!reply) {
        waiting_.clear();
        co_return fail(reply.error());
      }
      wait_ = std::max<runtime::Duration>(wait_, std::chrono::milliseconds(reply->wait_ms));
      for (std::size_t i = 0; i < sent.size(); ++i)
        if (batch_.removes && reply->findings[i].verdict == meta::PurgeVerdict::due)
          due_.push_back(sent[i]);
        else
          batch_.report(sent[i], reply->findings[i]);
    }
    co_return Result<void>();
  }

  runtime::Env& env_;
  cluster::Router& router_;
  const PurgeBatch& batch_;
  std::vector<std::size_t> due_, waiting_;
  runtime::Duration wait_{};
};

}  // namespace

runtime::Task<Result<void>> run_purge_batch(runtime::Env* env, cluster::Router* router, PurgeBatch batch) {
  PurgeSteps steps(*env, *router, batch);
  co_return co_await steps.run().result();
}

}  // namespace claudefs::manage
