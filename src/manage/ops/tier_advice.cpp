// Replays the leaders' samples of recent reads on other flash sizes. docs/tier.md
#include <fmt/format.h>

#include "data/read_trace.h"
#include "manage/core/cluster_access.h"
#include "manage/core/copy_list.h"
#include "manage/operation.h"
#include "manage/reports/text.h"
#include "meta/level.h"
#include "meta/tier.h"

namespace claudefs::manage {
namespace {

struct FlashAdvice {
  meta::TierPrices prices;
  u64 flash = 0;  // raw, of all nodes
  u64 data_bytes = 0, samples = 0, seconds = 0;
  u64 short_traces = 0;  // shards whose sample covers less than half of `seconds`
  data::ReadRates observed;
  std::map<u64, data::ReadRates> by_size;
};

runtime::Task<Result<void>> replay_all_shards(cluster::Router& router, FlashAdvice& advice) {
  const meta::Tier tier = co_await router.call(ShardId{0}, meta::FindTier());
  if (tier.state == meta::TierState::off)
    co_return fail(Errc::not_found, "the cluster has no object store; `claudefs tier set` connects one");
  advice.prices = tier.prices;
  u64 used = 1;
  for (const cluster::NodeView& node : router.map().nodes) {
    advice.flash += node.stats.shard_bytes_max;
    used += node.stats.shard_bytes;
  }
  if (advice.by_size.empty())
    for (const u64 quarters : {1, 2, 8, 16}) advice.by_size.try_emplace(advice.flash / 4 * quarters);
  advice.by_size.try_emplace(advice.flash);
  std::vector<data::ReadTrace> traces;
  u64 on_flash = 1;
  for (u16 shard = 0; shard < router.shard_count(); ++shard) {
    auto trace = co_await router.call(ShardId{shard}, data::GetReadTrace()).result();
    if (!trace && trace.error().code == Errc::unsupported)
      co_return fail(Errc::unsupported, meta::kNeedsLevel);
    traces.push_back(co_await std::move(trace));
    on_flash += traces.back().flash_bytes;
    advice.data_bytes += traces.back().flash_bytes + traces.back().evicted_bytes;
  }
  const double without_parity = static_cast<double>(on_flash) / static_cast<double>(used);
  for (const data::ReadTrace& trace : traces) {
    advice.samples += trace.reads.size();
    advice.seconds = std::max(advice.seconds, trace.seconds);
    for (const auto& read : trace.reads) advice.observed.add(trace, read, read.on_flash);
    const double share = static_cast<double>(trace.flash_bytes + trace.evicted_bytes) /
                         static_cast<double>(advice.data_bytes + 1);
    for (auto& [size, rates] : advice.by_size)
      data::replay_reads(trace, static_cast<double>(size) * without_parity * share, rates);
  }
  for (const data::ReadTrace& trace : traces) advice.short_traces += trace.seconds < advice.seconds / 2;
  if (advice.samples == 0)
    co_return fail(
        Errc::no_data,
        "no client has reported reads since the nodes started; run the usual workload, then try again");
  co_return Result<void>();
}

Json report_advice(const Context* context, const FlashAdvice& advice, double flash_price) {
  constexpr double kMonth = 30 * 86400, kGB = 1e9;
  const auto price = [](u64 billionths) { return static_cast<double>(billionths) / 1e9; };
  const auto money = [](bool known, double amount) {
    return known ? nlohmann::json(amount) : nlohmann::json();
  };
  const bool store_priced = advice.prices != meta::TierPrices(), flash_priced = flash_price > 0;
  nlohmann::json sizes = nlohmann::json::array();
  std::vector<std::vector<std::string>> rows = {
      {"flash", "hit rate", "read from store", "store cost", "flash cost", "total"}};
  for (const auto& [size, rates] : advice.by_size) {
    const double flash = flash_price * static_cast<double>(size) / kGB;
    const double store = price(advice.prices.stored) * static_cast<double>(advice.data_bytes) / kGB +
                         kMonth * (price(advice.prices.gets) * rates.misses / 1000 +
                                   price(advice.prices.read) * rates.missed_bytes / kGB);
    const auto missed = static_cast<u64>(rates.missed_bytes * kMonth);
    const nlohmann::json row = {{"flash_bytes", size},
                                {"hit_rate", rates.hit_rate()},
                                {"store_read_bytes", missed},
                                {"store_cost", money(store_priced, store)},
                                {"flash_cost", money(flash_priced, flash)},
                                {"total_cost", money(store_priced && flash_priced, store + flash)}};
    sizes.push_back(row);
    rows.push_back({format_size(size) + (size == advice.flash ? " (now)" : ""),
                    fmt::format("{:.1f} %", 100 * rates.hit_rate()), format_size(missed)});
    for (const char* cost : {"store_cost", "flash_cost", "total_cost"})
      rows.back().push_back(row[cost].is_null()
                                ? "-"
                                : fmt::format("{:.2f} {}", row[cost].get<double>(), advice.prices.currency));
  }

  context->show(fmt::format(
      "Flash served {:.1f} % of {} sampled reads in {}. Estimates for a month of such reads:\n\n{}",
      100 * advice.observed.hit_rate(), advice.samples, span_text(advice.seconds), format_table(rows)));
  context->show("\nSizes include parity, but not the space that nodes reserve for logs and metadata.\n");
  if (advice.short_traces != 0)
    context->show(fmt::format(
        "{} shards sampled less than half of that time, as after a leader change. Their earlier reads are "
        "missing.\n",
        advice.short_traces));
  if (!store_priced || !flash_priced)
    context->show("\nFor all costs, run `claudefs tier prices` and pass --flash-price.\n");
  return {{"flash_bytes", advice.flash},
          {"samples", advice.samples},
          {"seconds", advice.seconds},
          {"observed_hit_rate", advice.observed.hit_rate()},
          {"currency", advice.prices.currency},
          {"sizes", sizes},
          {"shards_with_short_sample", advice.short_traces}};
}

Reply advise_on_flash(Context* context, Call call) {
  FlashAdvice advice;
  for (const std::string& text : call.texts("flash"))
    advice.by_size.try_emplace(co_await parse_capacity("--flash", text, 1_MiB));
  co_await replay_all_shards(context->router, advice);
  co_return report_advice(context, advice, call.decimal("flash_price"));
}

}  // namespace

void add_tier_advice_operations(Table& table) {
  table.add(
      {.command = "tier advise",
       .summary = "estimate hit rate and monthly cost for other flash sizes",
       .access = {Role::viewer, Tenants::refused, Audit::never},
       .arguments =
           {arg::texts(
                "--flash",
                "raw sizes of all nodes together, such as 200TiB,1000TiB; default: 1/4 to 4 times today's")
                .comma_separated(),
            arg::decimal("--flash-price", "of 10^9 bytes of raw flash for a month").within(0, 1'000'000)},
       .run = advise_on_flash,
       .accepts = ClusterFile::any});
}

}  // namespace claudefs::manage
