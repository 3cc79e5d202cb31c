// The subcommands of claudefs-sim; each returns the exit status.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "simulator/import_run.h"
#include "simulator/restart_run.h"
#include "simulator/scale_run.h"

namespace claudefs::simtool {

struct RunOptions {
  std::optional<u64> seed;
  u64 seeds = 0;
  u64 from = 1;
  double minutes = 0;
  unsigned jobs = 0;          // 0: one per core
  unsigned max_unjudged = 0;  // percent of the runs
  bool dense = false, job_files = false;
  bool trace = false, logs = false, shrink = false, canary = false, json = false;
  std::string skip, mutant;
};
int run_command(const RunOptions& options);

struct CrashOptions {
  unsigned ops = 1;
  unsigned servers = 1;
  bool raw = false;  // servers keep their data on raw devices
  u64 sample = 0;    // number of workloads to choose at random from those with `ops` operations; 0: all
  u64 from = 1;      // seed of that choice
  double minutes = 0;
  unsigned jobs = 0;
  std::string workload;      // runs only this workload, given by the names or numbers of its operations
  std::optional<u64> state;  // runs only this crash state of `workload`, with a trace
  std::string mutant;
  bool list = false, logs = false, json = false;
};
int crash_command(const CrashOptions& options);

struct DamageOptions {
  u64 count = 200;
  u64 from = 1;
  unsigned jobs = 0;
  std::optional<u64> seed;  // runs only this drill, with a trace
  u64 each = 40;            // damages per drill
  std::string mutant;
  bool logs = false, json = false;
};
int damage_command(const DamageOptions& options);

int restarts_command(const simulator::RestartOptions& options);
int scale_command(const simulator::ScaleOptions& options, bool json);
int imports_command(const simulator::ImportOptions& options, bool json);

struct KillOptions {
  std::vector<std::string> names;
  bool all = false;
  double minutes = 2;  // of processor time, per mutant
  unsigned jobs = 0;
  u64 from = 1;
  bool json = false;
};
int list_mutants();
int kill_mutants(const KillOptions& options);

struct ProbeOptions {
  u64 seeds = 100;
  unsigned jobs = 0;
  bool json = false;
};
int show_probes(const ProbeOptions& options);

// Switches on this mutant and no other; "" switches all off. If there is no mutant of that name, prints an
// error and returns false.
bool select_mutant(const std::string& name);
void print_logs();  // prints the logs of servers and clients from now on
unsigned jobs_or_cores(unsigned jobs);
double wall_seconds();

}  // namespace claudefs::simtool
