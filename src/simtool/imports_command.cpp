// claudefs-sim imports: docs/simulator.md, "Scale".
#include <cstdio>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "simtool/commands.h"

namespace claudefs::simtool {

int imports_command(const simulator::ImportOptions& options, bool json) {
  const Result<simulator::ImportReport> report = simulator::measure_imports(options);
  if (!report) {
    fmt::print(stderr, "claudefs-sim: {}\n", report.error().to_string());
    return 1;
  }
  if (json) {
    fmt::print(R"({{"servers":{},"clients":{},"calls":{},"shard_0_at_start":{},"requests_by_shard":[{}]}})"
               "\n",
               options.servers, options.clients, report->calls, report->shard_0_at_start,
               fmt::join(report->requests, ","));
    return 0;
  }
  const auto each = [&](u64 count) { return static_cast<double>(count) / options.clients; };
  fmt::print(
      "{} servers, {} clients, {} shards, {} packages (simulated)\n"
      "for each client: {:.0f} calls, {:.0f} requests to {} shards\n"
      "  {:.0f} to the busiest shard, {:.0f} to shard 0 ({:.0f} of them at its start)\n",
      options.servers, options.clients, options.shards, options.packages, each(report->calls),
      each(report->all()), report->shards_used(), each(report->busiest()), each(report->requests.front()),
      each(report->shard_0_at_start));
  return 0;
}

}  // namespace claudefs::simtool
