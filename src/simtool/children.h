// Runs jobs in child processes, so that a failed check, a crash or a hang of the tested code is a result like
// any other.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"

namespace claudefs::simtool {

struct ChildJob {
  u64 number = 0;
  std::function<std::string()> work;  // runs in the child; the parent gets the returned text
};
struct ChildResult {
  std::string answer;
  std::string failure;  // why there is no answer; empty if there is one
  double seconds = 0;   // of processor time
};
struct ChildLimits {
  unsigned jobs = 1;
  // Of processor time; a child that takes more is killed, which counts as a failure.
  double seconds_each = 600;
  bool quiet = false;            // discards the children's standard error
  bool ends_on_signals = false;  // SIGINT and SIGTERM end it early; results that have come by then count
  // For the progress display in a terminal: what is counted, and the expected total (0: unknown).
  std::string what = "jobs";
  u64 total = 0;
};

// Takes jobs from `next` until it returns nothing. Calls `done` for each result as it comes; stops early if
// `done` returns false.
void run_children(const ChildLimits& limits, const std::function<std::optional<ChildJob>()>& next,
                  const std::function<bool(u64 number, const ChildResult&)>& done);

// Runs a program to its end, and passes each line of its standard output and error to `line`, with the
// newline. Returns whether its status is 0.
bool run_program(const std::vector<std::string>& command, const std::function<void(std::string_view)>& line);

}  // namespace claudefs::simtool
