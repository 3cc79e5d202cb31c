#include "simtool/mutant_tests.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>
#include <sstream>

#include <fmt/format.h>

#include "simtool/children.h"

namespace claudefs::simtool {
namespace {

constexpr double kTestSecondsMax = 3600;                    // of processor time
constexpr std::string_view kSwitchedOn = "mutant is on: ";  // printed by Mutant::select

struct TestRun {
  bool passed = false;
  std::set<std::string> switched_on;
  double seconds = 0;
};
using TestCommand = std::vector<std::string>;

// The test programs of this build are in the same directory as this program.
std::filesystem::path program_of(const MutantTest& test) {
  return std::filesystem::read_symlink("/proc/self/exe").parent_path() / test.program;
}

TestCommand baseline_command(const MutantTest& test) {
  return {program_of(test).string(), "--gtest_brief=1", "--gtest_fail_fast", "--gtest_filter=" + test.filter};
}

TestCommand mutated_command(const MutantTest& test, const TestRun& baseline) {
  // A bug may show as work without end.
  const double seconds = std::min(30 + 20 * baseline.seconds, kTestSecondsMax);
  TestCommand command = baseline_command(test);
  command.insert(command.begin(), {"/usr/bin/env", "CLAUDEFS_MUTANT=" + test.mutant, "/usr/bin/prlimit",
                                   fmt::format("--cpu={:.0f}", seconds)});
  return command;
}

// Runs in a child. Returns the mutants that were switched on, and then "passed" or "failed".
std::string summarise_test(const TestCommand& command) {
  std::string summary;
  const bool passed = run_program(command, [&summary](std::string_view line) {
    if (const std::size_t at = line.find(kSwitchedOn); at != std::string_view::npos)
      summary += line.substr(at + kSwitchedOn.size());
  });
  return summary + (passed ? "\npassed" : "\nfailed");
}

void run_test_commands(const std::vector<TestCommand>& commands, unsigned jobs,
                       const std::function<void(std::size_t, const TestRun&)>& done) {
  std::size_t given = 0;
  run_children(
      {.jobs = jobs, .seconds_each = kTestSecondsMax, .what = "tests", .total = commands.size()},
      [&]() -> std::optional<ChildJob> {
        if (given == commands.size()) return std::nullopt;
        const TestCommand& command = commands[given];
        return ChildJob{given++, [&command] { return summarise_test(command); }};
      },
      [&](u64 number, const ChildResult& child) {
        TestRun run{.passed = child.answer.ends_with("passed"), .seconds = child.seconds};
        std::istringstream words(child.answer.substr(0, child.answer.rfind('\n')));
        for (std::string mutant; words >> mutant;) run.switched_on.insert(mutant);
        done(number, run);
        return true;
      });
}

// `decisive` is the run in which the mutant must have been on. Returns nothing if the mutant is killed.
std::string why_alive(const MutantTest& test, const TestRun& baseline, const TestRun& decisive) {
  if (!std::filesystem::exists(program_of(test))) return "not built: ninja -C build/sim " + test.program;
  if (!baseline.passed) return test.fails_with_it ? "it fails without the mutant" : "it fails";
  if (!decisive.switched_on.contains(test.mutant))
    return "it never switches the mutant on; correct its row in simtool/mutants.cpp";
  return test.fails_with_it && decisive.passed ? "it passes with the mutant" : "";
}

}  // namespace

void run_mutant_tests(const std::vector<MutantTest>& tests, unsigned jobs,
                      const std::function<void(const std::string&, const MutantVerdict&)>& done) {
  struct Baseline {
    TestRun run;
    unsigned users = 0;
  };
  std::map<TestCommand, Baseline> baselines;
  std::vector<TestCommand> commands;
  for (const MutantTest& test : tests)
    if (baselines[baseline_command(test)].users++ == 0) commands.push_back(baseline_command(test));
  run_test_commands(commands, jobs,
                    [&](std::size_t number, const TestRun& run) { baselines[commands[number]].run = run; });

  const auto judge = [&](const MutantTest& test, const TestRun* mutated) {
    const Baseline& baseline = baselines[baseline_command(test)];
    const std::string why = why_alive(test, baseline.run, mutated != nullptr ? *mutated : baseline.run);
    done(test.mutant,
         {.killed = why.empty(),
          .seconds = baseline.run.seconds / baseline.users + (mutated != nullptr ? mutated->seconds : 0),
          .how = fmt::format("{} --gtest_filter={}{}", test.program, test.filter,
                             why.empty() ? "" : " (" + why + ")")});
  };
  std::vector<const MutantTest*> pending;
  commands.clear();
  for (const MutantTest& test : tests) {
    const TestRun& baseline = baselines[baseline_command(test)].run;
    if (test.fails_with_it && baseline.passed) {
      pending.push_back(&test);
      commands.push_back(mutated_command(test, baseline));
    } else {
      judge(test, nullptr);
    }
  }
  run_test_commands(commands, jobs,
                    [&](std::size_t number, const TestRun& run) { judge(*pending[number], &run); });
}

}  // namespace claudefs::simtool
