// claudefs-sim scale: docs/simulator.md, "Scale".
#include <cstdio>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "simtool/commands.h"

namespace claudefs::simtool {

int scale_command(const simulator::ScaleOptions& options, bool json) {
  const Result<simulator::ScaleReport> report = simulator::measure_scale(options);
  if (!report) {
    fmt::print(stderr, "claudefs-sim: {}\n", report.error().to_string());
    return 1;
  }
  if (json) {
    const nlohmann::json out{{"servers", options.servers},
                             {"clients", options.clients},
                             {"shards", options.shards},
                             {"idle_alone", report->idle_alone},
                             {"idle_with_clients", report->idle_with_clients},
                             {"busiest_idle", report->busiest_idle},
                             {"per_file", report->per_file}};
    fmt::print("{}\n", out.dump());
    return 0;
  }
  fmt::print(
      "{} servers, {} clients, {} shards (simulated)\n"
      "messages a second of an idle server: {:.0f} alone, {:.0f} with clients ({:.0f} on the busiest)\n"
      "messages for a durable file of 64 KiB: {:.0f}\n",
      options.servers, options.clients, options.shards, report->idle_alone, report->idle_with_clients,
      report->busiest_idle, report->per_file);
  return 0;
}

}  // namespace claudefs::simtool
