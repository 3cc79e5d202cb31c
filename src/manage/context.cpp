#include "manage/context.h"

#include <unistd.h>

#include <cstdio>

#include "base/log.h"
#include "client/cluster_mount.h"
#include "manage/local/process.h"
#include "manage/reports/json_text.h"

namespace claudefs::manage {
namespace {

constexpr runtime::Duration kCommandTimeout = std::chrono::seconds(30);
constexpr runtime::Duration kRequestTimeout = std::chrono::seconds(10);

client::ClusterMount::Settings session_settings(const Context& context) {
  client::ClusterMount::Settings settings;
  settings.identity = identity_of(context.spec, NodeId{});
  settings.seeds = addresses_of(context.spec);
  for (const cluster::NodeView& node : context.router.map().nodes) settings.seeds.push_back(node.address);
  const char* const process = context.gateway != nullptr ? "web" : "server";
  settings.files.client_name = "claudefs " + (context.console != nullptr ? context.console->noun : process);
  settings.connect_within = kCommandTimeout;
  if (context.gateway != nullptr)
    settings.connect_within = settings.patience = settings.routing.give_up_after = kRequestTimeout;
  return settings;
}

runtime::Task<Result<void>> run_connected(runtime::Env& env, const cluster::ClusterSpec& spec,
                                          Console& console, const Work& work, const Call& call, Json& out) {
  const ClusterClient cluster = connect_cluster(env, spec, {}, kCommandTimeout);
  Context context{env, spec, *cluster.rpc, *cluster.router, nullptr, &console};
  const Result<void> found = co_await cluster.router->refresh().result();
  Result<Json> result;
  if (found) result = co_await work(&context, call).result();
  co_await cluster.rpc->stop();
  co_await found;
  out = co_await std::move(result);
  co_return Result<void>();
}

}  // namespace

Console::Console(std::string file)
    : cluster_file(std::move(file)), line(::isatty(STDERR_FILENO) == 1, monotonic_seconds) {}

void Console::print(const Json& result) {
  line.end();
  if (json) std::puts(json_text(result, one_line ? -1 : 2).c_str());
}

Json& Gateway::latest(const std::string& job) {
  return job_states.try_emplace(job, Json::object({{"state", "none"}})).first->second;
}

void Context::progress(std::string_view what, u64 done, u64 total) const {
  if (console != nullptr) console->line.show(std::string(what), done, total);
}

void Context::show(const std::string& text) const {
  if (console == nullptr || console->json) return;
  console->line.end();
  std::fputs(text.c_str(), stdout);
  std::fflush(stdout);  // the command may go on, while its reader waits for this
}

void Context::warn(const std::string& text) const {
  if (console == nullptr) return;
  console->line.end();
  std::fputs(text.c_str(), stderr);
}

void Context::set_incomplete() const {
  if (console != nullptr) console->exit_code = kLeftWrong;
}

std::string text_of(const Call& call, const char* field) { return call.text(field).value_or(""); }

runtime::Task<Result<admin::Cluster>> with_fresh_map(Context* context) {
  if (context->gateway != nullptr) co_await context->router.refresh();
  co_return context->cluster();
}

Reply in_session(Context* context, std::string volume, Work work, Call call,
                 std::optional<client::NameSync> names) {
  client::ClusterMount::Settings settings = session_settings(*context);
  if (names) settings.files.names = *names;
  settings.files.volume = std::move(volume);
  client::ClusterMount mount(context->env, std::move(settings));
  const Result<void> started = co_await mount.start().result();
  Result<Json> result;
  if (started) {
    // A gateway's own router may have an old map.
    cluster::Router& router = context->gateway != nullptr ? mount.router() : context->router;
    Context session{context->env,     context->spec,    context->rpc,  router,
                    context->gateway, context->console, &mount.files()};
    result = co_await work(&session, std::move(call)).result();
  }
  const Result<void> stopped = co_await mount.stop().result();
  co_await started;
  if (result) co_await stopped;
  co_return result;
}

Result<Json> perform(Console& console, const Work& work, const Call& call, ClusterFile accepted) {
  log::set_level(log::Level::error);
  const std::string& file = console.cluster_file;
  TRY_ASSIGN(const cluster::ClusterSpec spec,
             accepted == ClusterFile::any ? load_cluster_file(file) : load_admin_file(file));
  Json result;
  const Result<void> done = run_on_reactor([&](runtime::Reactor& reactor) {
    return run_connected(reactor.env(), spec, console, work, call, result);
  });
  console.line.end();
  if (!done) return fail(explained(done.error(), file));
  return result;
}

}  // namespace claudefs::manage
