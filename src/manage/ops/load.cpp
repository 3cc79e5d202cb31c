// Who causes the load, and what makes the cluster slow. docs/top.md
#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include <fmt/format.h>

#include "base/log.h"
#include "manage/cluster_monitor.h"
#include "manage/core/cluster_access.h"
#include "manage/operation.h"
#include "manage/reports/diagnosis.h"
#include "manage/reports/json_text.h"
#include "manage/reports/load_text.h"
#include "manage/reports/lock_report.h"
#include "manage/with_owner_names.h"
#include "meta/remove_node.h"

namespace claudefs::manage {
namespace {

struct TopFlags {
  std::string file = kClusterFile;
  unsigned rows = 10;
  bool once = false;
  bool json = false;
};

// Returns the exit status.
using TopWork = runtime::Task<Result<int>> (*)(runtime::Env&, ClusterClient&, TopFlags);

runtime::Task<Result<int>> show_top(runtime::Env& env, ClusterClient& cluster, TopFlags flags) {
  const bool is_live = !flags.once && !flags.json && ::isatty(1) != 0;
  for (;; co_await env.executor().sleep(admin::kReportInterval)) {
    const admin::LoadReport load = co_await admin::ask_load(env, *cluster.rpc, *cluster.router);
    if (flags.json)
      std::puts(json_text(load_json(load, flags.rows)).c_str());
    else
      std::fputs(((is_live ? "\033[H\033[2J" : "") + load_text(load, flags.rows)).c_str(), stdout);
    if (std::fflush(stdout) != 0 || !is_live) co_return 0;
  }
}

void print_problems(const std::vector<Problem>& problems, const admin::LoadReport& load) {
  if (problems.empty()) fmt::print("No problem found.\n\n");
  for (const Problem& problem : problems)
    fmt::print("{}\n  evidence: {}\n{}\n", problem.cause, problem.evidence,
               problem.fix.empty() ? "" : "  fix:      " + problem.fix + "\n");
  if (!load.round_trips.empty()) fmt::print("load: {}\n", load_summary(load.total));
  if (!load.users.empty())
    fmt::print("busiest: client {}, uid {}\n", load.clients[0].name, load.users[0].name);
  if (!load.jobs.empty()) fmt::print("busiest job: {}, {}\n", load.jobs[0].name, load_summary(load.jobs[0]));
}

runtime::Task<Result<int>> show_why(runtime::Env& env, ClusterClient& cluster, TopFlags flags) {
  const Result<StatusReport> status = co_await ask_status(env, *cluster.rpc, *cluster.router).result();
  if (!status && !is_retryable(status.error().code)) co_return fail(status.error());
  admin::LoadReport load;
  if (status) load = co_await admin::ask_load(env, *cluster.rpc, *cluster.router);
  std::vector<Problem> problems = diagnose(status, load);
  if (status && status->shards_without_leader == 0)
    for (Problem& problem : co_await diagnose_locks(&env, cluster.router.get()))
      problems.push_back(std::move(problem));
  if (flags.json)
    std::puts(json_text(Json{{"problems", problems_json(problems)},
                             {"load", load_json(load.total)},
                             {"jobs", load_json(load, flags.rows)["jobs"]}})
                  .c_str());
  else
    print_problems(problems, load);
  co_return problems.empty() ? 0 : kLeftWrong;
}

runtime::Task<Result<void>> run_top_work(runtime::Env& env, TopFlags flags, TopWork work, int* exit_code) {
  log::set_level(log::Level::error);
  const cluster::ClusterSpec spec = co_await load_cluster_file(flags.file);
  if (spec.enrolled)
    co_return fail(Errc::access_denied,
                   "an enrolled client may not see the load of others: run this on a node");
  ClusterClient cluster = connect_cluster(env, spec, {}, std::chrono::seconds(3));
  const Result<int> status = co_await work(env, cluster, flags).result();
  co_await cluster.rpc->stop();
  if (!status) co_return fail(explained(status.error(), flags.file));
  *exit_code = *status;
  co_return Result<void>();
}

template <TopWork kWork>
Result<void> watch_load(Console& console, const Call& call) {
  const TopFlags flags{console.cluster_file, call.body.value("rows", TopFlags().rows), call.flag("once"),
                       console.json};
  return run_on_reactor([&](runtime::Reactor& reactor) {
    return run_top_work(reactor.env(), flags, kWork, &console.exit_code);
  });
}

constexpr std::size_t kLoadRows = 50;

Reply get_load(Context* context, Call) { co_return load_json(context->gateway->view.load, kLoadRows); }

Reply get_load_history(Context* context, Call) {
  Json samples = Json::array();
  for (const ClusterView::Sample& sample : context->gateway->view.history)
    samples.emplace_back(load_json(sample.load))["time"] = sample.time.ns / 1'000'000'000;
  co_return samples;
}

}  // namespace

void add_load_operations(Table& table) {
  const Access reads{Role::viewer, Tenants::refused, Audit::never};
  table.add(
      {.command = "top",
       .route = {"GET /load", "getLoad", "Load", "the 50 busiest volumes, clients and users"},
       .summary = "show the live load by volume, client and user",
       .access = reads,
       .arguments =
           {arg::number("--rows", "rows in each table").within(1, 100'000).by_default("10").command_only(),
            arg::flag("--once", "print once and exit, as when the output is not a terminal").command_only()},
       .run = with_owner_names<get_load>,
       .local = watch_load<show_top>,
       .has_config_option = true});
  table.add({.command = "why",
             .summary = "explain what makes the cluster slow, with evidence and a fix",
             .access = reads,
             .local = watch_load<show_why>,
             .has_config_option = true});
  table.add({.route = {"GET /load/history", "getLoadHistory", "LoadSamples"},
             .summary = "the total load of the last 10 minutes",
             .access = reads,
             .run = get_load_history});
}

}  // namespace claudefs::manage
