#include <algorithm>

#include "app/api/api.h"
#include "app/manage/cluster_admin.h"
#include "app/reports/upgrade_report.h"
#include "data/scrub.h"

namespace claudefs::app::api {
using web::Call;
using web::Field;
using web::Json;
using web::Reply;
namespace {

constexpr std::size_t kMaxFindings = 1000;

// The latest run of this gateway, as GET /fsck returns it.
using FsckState = std::shared_ptr<Json>;

runtime::Task<void> run_fsck_job(admin::Cluster cluster, data::FsckOptions options, FsckState state) {
  const auto on_progress = [state](const data::FsckProgress& progress) {
    state->update({{"phase", progress.phase}, {"done", progress.done}, {"total", progress.total}});
  };
  const Result<data::FsckReport> report = co_await check_file_system(cluster, options, on_progress);
  (*state)["state"] = report ? "done" : "failed";
  if (!report) {
    (*state)["error"] = report.error().text;
    co_return;
  }
  Json& stored = (*state)["report"] = fsck_json(*report);
  stored["findings"].get_ref<Json::array_t&>().resize(std::min(report->findings.size(), kMaxFindings));
}

Reply get_fsck(FsckState state, Call) { co_return *state; }

Reply post_fsck(Context* context, FsckState state, Call call) {
  const admin::Cluster cluster = co_await with_fresh_map(context);
  if ((*state)["state"] == "running") co_return fail(Errc::busy, "a check is running: wait until it ends");
  const data::FsckOptions options{.repair = call.flag("repair"), .asks_store = call.flag("store")};
  *state = {{"state", "running"},
            {"started", context->env.wall_now().ns / 1'000'000'000},
            {"repair", options.repair}};
  context->jobs.spawn(run_fsck_job(cluster, options, state));
  co_return *state;
}

// The nodes carry on by themselves, and GET /status shows their progress.
Reply post_scrub(Context* context, Call) {
  co_await context->router.refresh();
  const std::vector<cluster::NodeView> nodes = context->router.map().nodes;
  std::vector<runtime::Task<Result<net::TypedReply<data::ScrubReply>>>> calls;
  calls.reserve(nodes.size());
  for (const cluster::NodeView& node : nodes)
    calls.push_back(net::call(context->rpc, node.address, data::Scrub{true}, std::chrono::seconds(5)));
  const auto replies = co_await runtime::join_all(context->env.executor(), std::move(calls));
  Json missed = Json::array();
  for (std::size_t i = 0; i < nodes.size(); ++i)
    if (!replies[i]) missed.push_back(nodes[i].id.value);
  co_return Json{{"missed_nodes", missed}};
}

Reply post_upgrade(Context* context, Call) {
  const admin::Cluster cluster = co_await with_fresh_map(context);
  cluster::Formats formats = co_await ask_level(cluster);
  if (formats.level != formats.newest) co_await finish_upgrade(cluster, formats);
  co_return level_json(formats);
}

Reply put_tls(Context* context, Call call) {
  const bool required = call.flag("required");
  co_await check_tls_change(context->spec, required, "the cluster file");
  co_await context->router.call(ShardId{0}, meta::RequireTls{required});
  co_return Json::object();
}

}  // namespace

std::vector<web::Route> maintenance_routes(Context* context) {
  using std::bind_front;
  using web::Role;
  const FsckState fsck = std::make_shared<Json>(Json::object({{"state", "none"}}));
  return {
      {"POST", "/scrub", Role::operator_, bind_front(post_scrub, context)},
      // Findings name everybody's files.
      {"GET", "/fsck", Role::admin, bind_front(get_fsck, fsck)},
      {"POST",
       "/fsck",
       Role::admin,
       bind_front(post_fsck, context, fsck),
       {{"repair", Field::flag}, {"store", Field::flag}}},
      {"POST", "/upgrade/finish", Role::admin, bind_front(post_upgrade, context)},
      {"PUT", "/tls", Role::admin, bind_front(put_tls, context), {{"required", Field::flag, true}}},
  };
}

}  // namespace claudefs::app::api
