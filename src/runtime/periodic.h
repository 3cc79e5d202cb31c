// Background tasks have no caller to return an error to, so their failures are logged and counted here.
// `task` is a label of the metric claudefs_task_failures_total: a fixed name such as "volume_purge".
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/log.h"
#include "runtime/rounds.h"
#include "runtime/task.h"
#include "runtime/thread_lock.h"

namespace claudefs::runtime {

using TaskFailures = std::map<std::string, u64, std::less<>>;

namespace detail {

struct FailureCounts {
  ThreadLock lock;
  TaskFailures by_task;

  static FailureCounts& of_process() {
    static auto* const counts = new FailureCounts;  // never destroyed: other threads may outlive main()
    return *counts;
  }
};

inline void count_outcome(std::string_view task, const Error* error, std::optional<ShardId> shard) {
  const bool failed = error != nullptr && error->code != Errc::not_leader && error->code != Errc::cancelled;
  // The name is part of the message, because repeats are limited by message.
  if (failed)
    log::warn("task", fmt::format("the background task {} failed and will run again", task),
              {log::kv("shard", shard ? std::to_string(shard->value) : "none"),
               log::kv("error", error->to_string())});
  FailureCounts& counts = FailureCounts::of_process();
  const std::lock_guard guard(counts.lock);
  auto count = counts.by_task.find(task);
  if (count == counts.by_task.end()) count = counts.by_task.emplace(task, 0).first;
  if (failed) ++count->second;
}

}  // namespace detail

// For a task with a loop of its own. Returns true for a success. not_leader and cancelled are not counted as
// failures: they only mean that the task is about to end.
template <class T>
bool report_outcome(std::string_view task, const Result<T>& result, std::optional<ShardId> shard = {}) {
  detail::count_outcome(task, result ? nullptr : &result.error(), shard);
  return result.has_value();
}

// Waits as sleep_until_round() does, runs `round`, reports its outcome, and repeats until it is destroyed.
// `round` returns a Task<Result<T>>. If it captures, it must not be a coroutine itself.
template <class Round>
Task<void> run_periodically(Executor& executor, std::string task, Duration every, Round round,
                            std::optional<ShardId> shard = {}) {
  for (;;) {
    co_await sleep_until_round(executor, every);
    report_outcome(task, co_await round(), shard);
  }
}

// The failures in this process, of each task that has reported an outcome.
inline TaskFailures task_failures() {
  detail::FailureCounts& counts = detail::FailureCounts::of_process();
  const std::lock_guard guard(counts.lock);
  return counts.by_task;
}

}  // namespace claudefs::runtime
