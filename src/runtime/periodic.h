// Background tasks have no caller to return an error to, so their failures are logged and counted here.
// `task` is a label of the metric claudefs_task_failures_total: a fixed name such as "volume_purge".
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "runtime/executor.h"
#include "runtime/task.h"

namespace claudefs::runtime {

// `error` is null after a success. not_leader and cancelled are not failures: the task is about to end.
void report_outcome(std::string_view task, const Error* error);

// For a task with a loop of its own: report_outcome("trash_expiry", co_await expire().result());
// Returns true for a success.
template <class T>
bool report_outcome(std::string_view task, const Result<T>& result) {
  report_outcome(task, result ? nullptr : &result.error());
  return result.has_value();
}

// Waits as sleep_until_round() does, runs `round`, reports its outcome, and repeats until it is destroyed.
// `round` may capture, but must then not be a coroutine itself.
Task<void> run_periodically(Executor& executor, std::string task, Duration every,
                            std::function<Task<Result<void>>()> round);

// The failures in this process, of each task that has reported an outcome.
using TaskFailures = std::map<std::string, u64, std::less<>>;
TaskFailures task_failures();

}  // namespace claudefs::runtime
