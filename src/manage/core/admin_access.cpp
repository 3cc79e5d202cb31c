#include "manage/core/admin_access.h"

#include <fmt/format.h>

#include "admin/join_tokens.h"
#include "base/log.h"

namespace claudefs::manage {
using namespace std::chrono_literals;
namespace {

runtime::Task<Result<void>> with_admin_client(runtime::Env& env, cluster::ClusterSpec spec, AdminWork work) {
  ClusterClient cluster = connect_cluster(env, spec, {}, 30s);
  Result<void> done = co_await cluster.router->refresh().result();
  if (done) done = co_await work(env, cluster).result();
  co_await cluster.rpc->stop();
  co_return done;
}

runtime::Task<Result<void>> probe_join_address(admin::Cluster cluster, std::string& found) {
  found = co_await admin::find_join_address(cluster);
  co_return Result<void>();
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
  TRY(run_as_admin(cluster_file, [&found](runtime::Env& env, ClusterClient& cluster) {
    return probe_join_address(admin_of(env, cluster), found);
  }));
  return found;
}

}  // namespace claudefs::manage
