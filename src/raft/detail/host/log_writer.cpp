#include "raft/detail/host/log_writer.h"

#include "base/log.h"
#include "base/probe.h"

namespace claudefs::raft {

LogWriter::LogWriter(runtime::Env& env, std::unique_ptr<RaftLog> log, runtime::Duration retry_after)
    : executor_(env.executor()),
      owner_(env),
      log_(std::move(log)),
      retry_after_(retry_after),
      work_(std::make_shared<runtime::Condition>(executor_)),
      scope_(executor_) {
  scope_.spawn(run());
}

runtime::Task<Result<void>> LogWriter::write(runtime::Executor* caller, std::vector<GroupRecord> records) {
  std::vector<EncodedBatch> batches = log_->encode(std::move(records));
  const Done done = std::make_shared<runtime::Promised<Result<void>>>(*caller);
  bool must_wake = false;
  {
    const std::lock_guard locked(lock_);
    std::ranges::move(batches, std::back_inserter(next_.batches));
    next_.waiters.push_back({caller, done});
    must_wake = std::exchange(is_idle_, false);
  }
  if (must_wake && caller == &executor_)
    work_->notify_one();
  else if (must_wake)
    executor_.post_remote([work = work_] { work->notify_one(); });
  co_return co_await done->wait().result();
}

void LogWriter::collect_soon() {
  owner_.check();
  collect_wanted_ = true;
  work_->notify_one();
}

LogWriter::Round LogWriter::take_round() {
  const std::lock_guard locked(lock_);
  is_idle_ = next_.waiters.empty() && !collect_wanted_;
  return std::exchange(next_, {});
}

// Collecting writes hard states again. If it ran beside a round, an older one could follow a newer one.
runtime::Task<void> LogWriter::run() {
  while (!stopping_) {
    Round round = take_round();
    if (round.waiters.empty() && !collect_wanted_) {
      co_await work_->wait();
      continue;
    }
    const Result<void> written = co_await append(std::move(round.batches));
    for (Waiter& waiter : round.waiters) {
      if (waiter.caller == &executor_)
        waiter.done->set(written);
      else
        waiter.caller->post_remote([done = std::move(waiter.done), written] { done->set(written); });
    }
    if (!std::exchange(collect_wanted_, false) || !written) continue;
    const Result<void> collected = co_await log_->collect();
    if (!collected) log::warn("raft", "log files stay", {log::kv("error", collected.error().to_string())});
  }
}

// If there is no space, tries again. Until then this node promises nothing.
runtime::Task<Result<void>> LogWriter::append(std::vector<EncodedBatch> batches) {
  while (true) {
    Result<void> written = co_await log_->append_encoded(&batches).result();
    const bool again =
        !written && (written.error().code == Errc::no_space || written.error().code == Errc::overloaded);
    if (!again || !retries_) co_return std::move(written);
    CFS_PROBE(raft_host_log_full, "the log cannot grow and is tried again");
    log::warn("raft", "the log cannot grow, trying again", {log::kv("error", written.error().to_string())});
    co_await executor_.sleep(retry_after_);
  }
}

runtime::Task<void> LogWriter::stop() {
  stopping_ = true;
  work_->notify_all();
  co_await scope_.join();
  co_await log_->stop();
}

}  // namespace claudefs::raft
