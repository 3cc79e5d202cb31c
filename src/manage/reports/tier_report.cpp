#include "manage/reports/tier_report.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "data/audit.h"
#include "manage/core/copy_list.h"
#include "manage/reports/clock_report.h"
#include "manage/reports/text.h"
#include "runtime/scope.h"

namespace claudefs::manage {

using namespace std::chrono_literals;
using node::AskObjectStore;
using runtime::Task;

namespace {

Task<Result<AskObjectStore::Reply>> ask_object_store(net::Client* rpc, std::string address) {
  co_return (co_await net::call(*rpc, std::move(address), AskObjectStore(), 3s)).message;
}

Task<Result<u64>> count_away_in(cluster::Router* router, ShardId shard) {
  u64 out = 0;
  for (data::AuditSegments ask;;) {
    const data::AuditSegmentsReply page = co_await router->call(shard, ask);
    for (const data::SegmentRecord& segment : page.records)
      if (segment.state == data::SegmentState::away) out += segment.length;
    if (page.end || page.records.empty()) co_return out;
    ask.after = page.records.back().id;
  }
}

std::string time_text(u64 seconds) {
  return fmt::format("{:%F %R} UTC", fmt::gmtime(static_cast<std::time_t>(seconds)));
}

const char* state_text(meta::TierState state) {
  return state == meta::TierState::on ? "on" : state == meta::TierState::off ? "off" : "leaving";
}

nlohmann::json figures_json(const objects::RequestFigures& figures) {
  return {{"requests", figures.requests}, {"bytes", figures.bytes}, {"errors", figures.errors}};
}

std::string figures_text(const objects::RequestFigures& figures) {
  return figures.bytes == 0 ? std::to_string(figures.requests)
                            : fmt::format("{} ({})", figures.requests, format_size(figures.bytes));
}

std::vector<std::string> node_row(const TierReport::Node& node) {
  const std::string id = std::to_string(node.id.value);
  if (!node.says) return {id, "does not answer", "", "", "", ""};
  const objects::StoreFigures& figures = node.says->figures;
  return {id,
          node.says->open ? "yes" : "no",
          figures_text(figures.put),
          figures_text(figures.get),
          std::to_string(figures.remove.requests),
          std::to_string(figures.put.errors + figures.get.errors + figures.remove.errors)};
}

u64 put_rate(const TierReport& report) {
  u64 out = 0;
  for (const TierReport::Node& node : report.nodes) out += node.says ? node.says->put_rate : 0;
  return out;
}
u64 seconds_left(const TierReport& report) {  // 0: nobody knows
  const u64 rate = put_rate(report);
  return rate == 0 ? 0 : (report.waiting + rate - 1) / rate;
}
std::string waiting_text(const TierReport& report) {
  if (report.waiting == 0) return "nothing waits";
  const u64 left = seconds_left(report);
  return fmt::format("waiting {}{}", format_size(report.waiting),
                     left == 0 ? ""
                               : fmt::format(", at {}/s: {} left", format_size(put_rate(report)),
                                             format_time_span(std::chrono::seconds(left))));
}

double money(u64 billionths) { return static_cast<double>(billionths) / 1e9; }
bool has_prices(const TierReport& report) { return report.tier.prices != meta::TierPrices{}; }

std::string cost_text(const TierReport& report) {
  const TierCost cost = cost_of(report);
  return fmt::format(
      "cost in {}: {:.2f} for these requests (writes {:.2f}, reads {:.2f}, bytes read {:.2f}), {:.2f} a "
      "month "
      "for what lies there\n",
      report.tier.prices.currency, money(cost.puts + cost.gets + cost.read), money(cost.puts),
      money(cost.gets), money(cost.read), money(cost.month));
}
nlohmann::json cost_json(const TierReport& report) {
  if (!has_prices(report)) return nullptr;
  const TierCost cost = cost_of(report);
  return {{"currency", report.tier.prices.currency},
          {"puts", money(cost.puts)},
          {"gets", money(cost.gets)},
          {"bytes_read", money(cost.read)},
          {"month", money(cost.month)}};
}

}  // namespace

TierCost cost_of(const TierReport& report) {
  const meta::TierPrices& prices = report.tier.prices;
  const auto times = [](u64 price, u64 count, double each) {
    return static_cast<u64>(static_cast<double>(price) * static_cast<double>(count) / each);
  };
  TierCost out;
  out.month = times(prices.stored, report.stored, 1e9);
  for (const TierReport::Node& node : report.nodes) {
    if (!node.says) continue;
    out.puts += times(prices.puts, node.says->figures.put.requests, 1000);
    out.gets += times(prices.gets, node.says->figures.get.requests, 1000);
    out.read += times(prices.read, node.says->figures.get.bytes, 1e9);
  }
  return out;
}

Task<Result<TierReport>> ask_tier(runtime::Env& env, net::Client& rpc, cluster::Router& router) {
  TierReport out;
  out.tier = co_await router.call(ShardId{0}, meta::FindTier());
  if (auto copies = co_await router.call(ShardId{0}, node::AskCopies()).result())
    out.copies = std::move(*copies);
  out.now = static_cast<u64>(env.wall_now().ns / 1'000'000'000);
  const cluster::ClusterMap map = router.map();
  data::StorageSummary ask;
  ask.up = map.up();
  std::vector<Task<Result<data::StorageSummaryReply>>> shards;
  for (const cluster::ShardView& shard : map.shards) shards.push_back(router.call(shard.shard, ask));
  std::vector<Task<Result<AskObjectStore::Reply>>> nodes;
  for (const cluster::NodeView& node : map.nodes) nodes.push_back(ask_object_store(&rpc, node.address));
  for (const auto& shard : co_await runtime::join_all(env.executor(), std::move(shards))) {
    out.shards_silent += shard ? 0 : 1;
    if (!shard) continue;
    out.stored += shard->stored_bytes;
    out.away += shard->away_bytes;
    out.waiting += shard->unstored_bytes;
    out.objects += shard->blobs;
  }
  const auto answers = co_await runtime::join_all(env.executor(), std::move(nodes));
  for (std::size_t i = 0; i < answers.size(); ++i) {
    out.nodes.push_back({map.nodes[i].id, {}});
    if (answers[i]) out.nodes.back().says = *answers[i];
  }
  co_return out;
}

Task<Result<u64>> count_away(runtime::Env& env, cluster::Router& router) {
  std::vector<Task<Result<u64>>> shards;
  for (u16 shard = 0; shard < router.shard_count(); ++shard)
    shards.push_back(count_away_in(&router, ShardId{shard}));
  u64 out = 0;
  for (const Result<u64>& each : co_await runtime::join_all(env.executor(), std::move(shards))) {
    if (!each) co_return fail(each.error());
    out += *each;
  }
  co_return out;
}

std::string where_of(const meta::TierPlace& place) {
  const std::string prefix = place.prefix.empty() ? "" : fmt::format(", prefix {}", place.prefix);
  return fmt::format("bucket {} at {}{}", place.bucket, place.endpoint, prefix);
}

std::string tier_text(const TierReport& report) {
  if (report.tier.version == 0) return "The cluster has no object store: `claudefs tier set` gives it one.\n";
  std::string out =
      report.tier.state == meta::TierState::on
          ? fmt::format("{}, since {}\n", where_of(report.tier.place), time_text(report.tier.since))
          : fmt::format("off; it was {}\n", where_of(report.tier.place));
  out +=
      fmt::format("stored {} in {} objects, of which {} evicted from flash; {}\n", format_size(report.stored),
                  report.objects, format_size(report.away), waiting_text(report));
  if (report.shards_silent != 0)
    out += fmt::format("not counted: {} metadata shards, which do not answer\n", report.shards_silent);
  if (report.copies && report.tier.state == meta::TierState::on)
    out += newest_copy_text(*report.copies, report.now);
  std::vector<std::vector<std::string>> rows = {{"node", "uses it", "written", "read", "deleted", "errors"}};
  for (const TierReport::Node& node : report.nodes) rows.push_back(node_row(node));
  out += "\nrequests since each node's start:\n" + format_table(rows);
  if (has_prices(report)) out += cost_text(report);
  for (const TierReport::Node& node : report.nodes)
    if (node.says && node.says->figures.failed_at != 0)
      out += fmt::format("last error of node {}, {}: {}\n", node.id, time_text(node.says->figures.failed_at),
                         node.says->figures.last_error);
  return out;
}

nlohmann::json tier_json(const TierReport& report) {
  nlohmann::json nodes = nlohmann::json::array();
  for (const TierReport::Node& node : report.nodes) {
    nodes.push_back({{"id", node.id.value}, {"answers", node.says.has_value()}});
    if (!node.says) continue;
    const objects::StoreFigures& figures = node.says->figures;
    nodes.back().update({{"uses_it", node.says->open},
                         {"put", figures_json(figures.put)},
                         {"get", figures_json(figures.get)},
                         {"delete", figures_json(figures.remove)},
                         {"last_error", figures.last_error},
                         {"failed_at", figures.failed_at}});
  }
  const meta::TierPlace& place = report.tier.place;
  return {{"state", state_text(report.tier.state)},
          {"since", report.tier.since},
          {"endpoint", place.endpoint},
          {"bucket", place.bucket},
          {"prefix", place.prefix},
          {"region", place.region},
          {"stored", report.stored},
          {"only_there", report.away},
          {"waiting", report.waiting},
          {"bytes_per_second", put_rate(report)},
          {"seconds_left", seconds_left(report)},
          {"cost", cost_json(report)},
          {"objects", report.objects},
          {"shards_not_counted", report.shards_silent},
          {"metadata", report.copies ? copies_json(*report.copies) : nlohmann::json()},
          {"nodes", nodes}};
}

}  // namespace claudefs::manage
