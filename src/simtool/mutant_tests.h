// Kills seeded bugs with the unit tests that mutants.cpp names for them.
#pragma once

#include <functional>
#include <string>
#include <vector>

namespace claudefs::simtool {

struct MutantTest {
  std::string mutant, program, filter;
  // True: the test gets the mutant's name in CLAUDEFS_MUTANT and must fail. False: the test switches the
  // mutant on itself and must pass.
  bool fails_with_it = true;
};
struct MutantVerdict {
  bool killed = false;
  double seconds = 0;  // of processor time, with a share of the run without a mutant
  std::string how;     // the test, and why the mutant lives if it does
};

// Runs each distinct test once without a mutant, and then once with each of its mutants, `jobs` at a time.
// A mutant is killed only if the test program reported that it switched it on.
void run_mutant_tests(const std::vector<MutantTest>& tests, unsigned jobs,
                      const std::function<void(const std::string& mutant, const MutantVerdict&)>& done);

}  // namespace claudefs::simtool
