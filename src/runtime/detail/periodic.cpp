#include "runtime/periodic.h"

#include "base/log.h"
#include "runtime/rounds.h"
#include "runtime/thread_lock.h"

namespace claudefs::runtime {
namespace {

struct FailureCounts {
  ThreadLock lock;
  TaskFailures by_task;
};

FailureCounts& failure_counts() {
  static auto* const counts = new FailureCounts;  // never destroyed: other threads may outlive main()
  return *counts;
}

}  // namespace

void report_outcome(std::string_view task, const Error* error) {
  const bool failed = error != nullptr && error->code != Errc::not_leader && error->code != Errc::cancelled;
  // The name is part of the message, because repeats are limited by message.
  if (failed)
    log::warn("task", fmt::format("the background task {} failed and will run again", task),
              {log::kv("error", error->to_string())});
  FailureCounts& counts = failure_counts();
  const std::lock_guard guard(counts.lock);
  auto count = counts.by_task.find(task);
  if (count == counts.by_task.end()) count = counts.by_task.emplace(task, 0).first;
  if (failed) ++count->second;
}

Task<void> run_periodically(Executor& executor, std::string task, Duration every,
                            std::function<Task<Result<void>>()> round) {
  for (;;) {
    co_await sleep_until_round(executor, every);
    report_outcome(task, co_await round());
  }
}

TaskFailures task_failures() {
  FailureCounts& counts = failure_counts();
  const std::lock_guard guard(counts.lock);
  return counts.by_task;
}

}  // namespace claudefs::runtime
