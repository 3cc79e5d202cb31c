// claudefs-sim restarts: docs/simulator.md, "Scale".
#include <fmt/format.h>

#include <cstdio>

#include "simtool/commands.h"

namespace claudefs::simtool {

int restarts_command(const simulator::RestartOptions& options) {
  const Result<simulator::RestartReport> report = simulator::run_rolling_restart(options);
  if (!report) {
    fmt::print(stderr, "claudefs-sim: {}\n", report.error().to_string());
    return 1;
  }
  fmt::print(
      "{} servers, {} clients, {} shards (simulated)\n"
      "the restarts took {:.0f} s; no session was lost, and {} judged renewals of leases were right\n"
      "{} rounds of work; the longest took {:.1f} s\n"
      "the most connections of a server: {}\n",
      options.servers, options.clients, options.shards, report->seconds, report->renewals_judged,
      report->rounds, report->longest_round, report->most_connections);
  return 0;
}

}  // namespace claudefs::simtool
