#include "app/admin_access.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/log.h"

namespace claudefs::app {
using namespace std::chrono_literals;
namespace {

runtime::Task<Result<void>> with_admin_client(runtime::Env& env, cluster::ClusterSpec spec, AdminWork work) {
  ClusterClient cluster = connect_cluster(env, spec, {}, 30s);
  Result<void> done = co_await cluster.router->refresh().result();
  if (done) done = co_await work(env, cluster).result();
  co_await cluster.rpc->stop();
  co_return done;
}

runtime::Task<Result<void>> probe_join_address(ClusterClient& cluster, std::string& found) {
  cluster::ClusterMap map = cluster.router->map();
  std::ranges::sort(map.nodes, {}, [&map](const cluster::NodeView& node) {
    const auto leaves =
        std::ranges::count(map.draining, node.id) + std::ranges::count(map.maintained, node.id);
    return std::tuple(node.state != cluster::NodeState::up, leaves, node.id);
  });
  for (const cluster::NodeView& node : map.nodes) {
    found = node.address;
    if (co_await net::call(*cluster.rpc, node.address, cluster::AskNodes(), 2s).result())
      co_return Result<void>();
  }
  co_return fail(Errc::unavailable, "no node of the cluster answers: see `claudefs status`");
}

}  // namespace

Result<cluster::ClusterSpec> load_admin_file(const std::string& path) {
  TRY_ASSIGN(cluster::ClusterSpec spec, load_cluster_file(path));
  if (!spec.enrolled) return spec;
  return fail(Errc::access_denied, fmt::format("{} is the file of an enrolled client, which may use files, "
                                               "and not administer the cluster: run this command on a node",
                                               path));
}

Result<void> run_as_admin(const std::string& cluster_file, AdminWork work) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_admin_file(cluster_file));
  const Result<void> done =
      run_on_reactor([&](runtime::Reactor& reactor) { return with_admin_client(reactor.env(), spec, work); });
  return done ? done : fail(explained(done.error(), cluster_file));
}

Result<std::string> find_join_address(const std::string& cluster_file) {
  std::string found;
  TRY(run_as_admin(cluster_file, [&found](runtime::Env&, ClusterClient& cluster) {
    return probe_join_address(cluster, found);
  }));
  return found;
}

}  // namespace claudefs::app
