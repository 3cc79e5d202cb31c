// Gives a command access to a cluster: its cluster file, its identity, a client and a router.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "bootstrap/cluster_file.h"
#include "bootstrap/peers_file.h"
#include "client/file_system.h"
#include "cluster/shard_call.h"
#include "cluster/spec.h"
#include "net/rpc.h"
#include "runtime/reactor.h"

namespace claudefs::manage {

using bootstrap::addresses_of;
using bootstrap::ClusterClient;
using bootstrap::connect_cluster;
using bootstrap::explained;
using bootstrap::identity_of;
using bootstrap::kClusterFile;
using bootstrap::peers_file_of;

inline constexpr u16 kDefaultShards = 256;  // of installations and playgrounds alike

// False for users who have to ask the process behind a mount instead. Only the file's usual place can be
// missing without a mistake.
bool may_read_cluster_file(const std::string& path);
// Reads and parses the file. Errors name the file and the remedy.
Result<cluster::ClusterSpec> load_cluster_file(const std::string& path);
// Loads the file of the cluster of one node whose data is in `directory`. It is there; release 0.1.0 put it
// beside the directory. Returns nothing only if there certainly is none.
Result<std::optional<cluster::ClusterSpec>> load_own_cluster(const std::string& directory);
// Makes the specification of a new cluster, with a random id and secret.
Result<cluster::ClusterSpec> make_cluster(std::string name, std::vector<cluster::NodeSpec> nodes, u16 shards,
                                          u32 trash_hours = cluster::ClusterSpec().trash_hours);

inline constexpr unsigned kMaxReactors = 256;
// Runs `work` on a new reactor and returns its result. `options.reactors` 0: one for each core.
Result<void> run_on_reactor(std::function<runtime::Task<Result<void>>(runtime::Reactor&)> work,
                            runtime::ReactorOptions options = {});

// Runs `work` with a session on the cluster of `cluster_file`; the session lasts as long as the command.
Result<void> run_on_files(
    const std::string& cluster_file, client::Options options,
    std::function<runtime::Task<Result<void>>(runtime::Env&, client::FileSystem&)> work);

namespace detail {
template <class Op>
runtime::Task<Result<void>> call_once(runtime::Reactor& reactor, const cluster::ClusterSpec& spec,
                                      const Op& op, std::optional<typename Op::Reply>& out) {
  const ClusterClient cluster = connect_cluster(reactor.env(), spec, {}, std::chrono::seconds(30));
  auto reply = co_await cluster.router->call(ShardId{0}, op).result();
  co_await cluster.rpc->stop();
  if (!reply) co_return fail(std::move(reply.error()));
  out = std::move(*reply);
  co_return Result<void>();
}
}  // namespace detail

// Connects to the cluster, performs one operation in the shard that administers it, and disconnects.
template <class Op>
Result<typename Op::Reply> call_cluster(const cluster::ClusterSpec& spec, Op op) {
  std::optional<typename Op::Reply> reply;
  TRY(run_on_reactor([&](runtime::Reactor& reactor) { return detail::call_once(reactor, spec, op, reply); }));
  return std::move(*reply);
}

}  // namespace claudefs::manage
