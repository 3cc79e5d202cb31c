// `claudefs bench DIR`: measures a directory, ours or any other.
#include <unistd.h>

#include <filesystem>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "app/cli.h"
#include "app/playground/bench_run.h"
#include "manage/reports/json_text.h"
#include "manage/reports/text.h"

namespace claudefs::app {
namespace {
struct BenchFlags {
  BenchOptions bench;
  std::string big = "1GiB";
  std::string small = "128KiB";
  std::string baseline;
  bool json = false;
};

Result<std::vector<BenchRow>> measure_directory(const BenchOptions& options) {
  const bool terminal = ::isatty(2) != 0;
  auto rows = run_bench(options, [terminal](const std::string& step) {
    if (terminal) fmt::print(stderr, "\r\033[K{}...", step);
  });
  if (terminal) fmt::print(stderr, "\r\033[K");
  return rows;
}

nlohmann::json bench_json(const BenchOptions& options, const std::vector<BenchRow>& rows) {
  nlohmann::json out = {
      {"directory", options.directory}, {"threads", options.threads}, {"rows", nlohmann::json::array()}};
  for (const BenchRow& row : rows)
    out["rows"].push_back({{"what", row.what},
                           {"unit", row.unit},
                           {"one", row.one},
                           {"many", row.many},
                           {"one_p50_ms", row.one_p50_ms},
                           {"one_p99_ms", row.one_p99_ms}});
  return out;
}

Result<void> compare_with_baseline(const BenchFlags& options) {
  BenchOptions other = options.bench;
  other.directory = absolute_path(options.baseline);
  // A mistyped mount point would be created, and the local disk measured.
  for (const std::string& directory : {options.bench.directory, other.directory})
    if (std::error_code error; !std::filesystem::is_directory(directory, error))
      return fail(Errc::not_found, directory + " is not a directory: give two that exist");
  TRY_ASSIGN(const std::vector<BenchRow> base, measure_directory(other));
  TRY_ASSIGN(const std::vector<BenchRow> rows, measure_directory(options.bench));
  if (options.json) {
    nlohmann::json out = bench_json(options.bench, rows);
    out["baseline"] = bench_json(other, base);
    fmt::print("{}\n", json_text(out));
    return {};
  }
  const auto ratio = [](double rate, double to) { return to > 0 ? fmt::format("{:.2f}", rate / to) : "-"; };
  std::vector<std::vector<std::string>> table = {{"", "1 thread", "baseline", "ratio",
                                                  fmt::format("{} threads", other.threads), "baseline",
                                                  "ratio", "unit"}};
  for (const BenchRow& row : rows)
    if (const auto to = std::ranges::find(base, row.what, &BenchRow::what); to != base.end())
      table.push_back({row.what, format_rate(row.one), format_rate(to->one), ratio(row.one, to->one),
                       format_rate(row.many), format_rate(to->many), ratio(row.many, to->many), row.unit});
  fmt::print("{}", format_table(table));
  return {};
}

Result<void> run(BenchFlags options) {
  options.bench.directory = absolute_path(options.bench.directory);
  TRY_ASSIGN(options.bench.big_bytes, parse_size(options.big));
  TRY_ASSIGN(options.bench.small_bytes, parse_size(options.small));
  if (!options.baseline.empty()) return compare_with_baseline(options);
  TRY_ASSIGN(const std::vector<BenchRow> rows, measure_directory(options.bench));
  if (options.json) {
    fmt::print("{}\n", json_text(bench_json(options.bench, rows)));
    return {};
  }
  std::vector<std::vector<std::string>> table = {
      {"", "1 thread", fmt::format("{} threads", options.bench.threads), "unit", "p50 ms", "p99 ms"}};
  for (const BenchRow& row : rows)
    table.push_back({row.what, format_rate(row.one), format_rate(row.many), row.unit,
                     fmt::format("{:.3f}", row.one_p50_ms), fmt::format("{:.3f}", row.one_p99_ms)});
  fmt::print("{}", format_table(table));
  return {};
}
}  // namespace

void add_bench(Cli& cli) {
  auto options = std::make_shared<BenchFlags>();
  CLI::App* command = add_command(cli, "bench", "measure big and small files and metadata in a directory",
                                  [options] { return run(*options); });
  command->add_option("directory", options->bench.directory, "where; any file system")->required();
  add_option(command, "baseline", options->baseline,
             "a directory to compare with, such as a mount with another transport");
  add_option(command, "threads", options->bench.threads, "of the parallel column")
      ->check(CLI::Range(2, 256))
      ->capture_default_str();
  add_option(command, "big-size", options->big, "the big file, all threads together")->capture_default_str();
  add_option(command, "small-size", options->small, "a small file")->capture_default_str();
  add_option(command, "small-files", options->bench.small_files, "small files a thread")
      ->check(CLI::Range(1, 1000000))
      ->capture_default_str();
  add_option(command, "files", options->bench.files, "empty files a thread")
      ->check(CLI::Range(1, 1000000))
      ->capture_default_str();
  command->add_flag("--json", options->json, "for scripts");
}

}  // namespace claudefs::app
