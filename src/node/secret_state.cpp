#include "node/secret_state.h"

#include "base/cluster_secrets.h"
#include "net/next_authority.h"
#include "node/node.h"
#include "node/wrapped_keys.h"

namespace claudefs::node {
namespace {

runtime::Task<Result<net::TypedReply<GetSecretState::Reply>>> get_secret_state(Node* node,
                                                                               const net::Server* server) {
  const Options& options = node->options();
  net::TypedReply<GetSecretState::Reply> out;
  GetSecretState::Reply& state = out.message;
  state.newest_authority = net::newest_authority(options.spec.id, options.spec.secret);
  state.replacing = !ClusterSecrets(options.spec.secret).next().empty();
  if (!state.replacing) co_return out;
  state.outdated_peers = net::peers_without_next_authority(*server);
  const meta::FindTier ask;
  const meta::Tier tier = co_await node->service().call_op(ShardId{0}, ask);
  if (tier.state == meta::TierState::off) co_return out;
  const auto store = options.object_store ? options.object_store() : nullptr;
  if (!store)
    co_return fail(Errc::unavailable, "a node has not opened the object store: see `claudefs tier status`");
  const Result<Buffer> keys = co_await store->get(kWrappedKeysName, 0, kWrappedKeysMost).result();
  if (!keys && keys.error().code != Errc::not_found) co_return fail(keys.error());
  state.outdated_bucket = keys && !has_newest_secret(*keys, options.spec);
  co_return out;
}

}  // namespace

void serve_secret_state(Node& node, net::MethodTable& methods, const std::unique_ptr<net::Server>& server) {
  methods.on<GetSecretState>([&node, &server](GetSecretState, const net::Request&) {
    return get_secret_state(&node, server.get());
  });
  if (ClusterSecrets(node.options().spec.secret).next().empty()) return;
  node.service().add_alert_source([self = node.options().self](std::vector<cluster::Alert>& alerts) {
    alerts.push_back({"secret_replacement",
                      fmt::format("node {} still admits the old secret: restart it with the cluster file "
                                  "from `claudefs keys secret finish`",
                                  self),
                      false});
  });
}

}  // namespace claudefs::node
