#include "admin/join_tokens.h"

#include <algorithm>

#include <nlohmann/json.hpp>

#include "cluster/enrolment.h"
#include "meta/level.h"
#include "net/certificates.h"

namespace claudefs::admin {
namespace {

using meta::join_token_id;

u64 unix_seconds(runtime::Env& env) { return static_cast<u64>(env.wall_now().ns / 1'000'000'000); }

}  // namespace

runtime::Task<Result<std::string>> create_join_token(Cluster cluster, const cluster::ClusterSpec& spec,
                                                     std::string rights, u64 minutes, TokenScope scope) {
  cluster::Token token;
  cluster.env.random().fill_secret(token.secret);
  token.authority = co_await net::fingerprint_of(net::Authority::of(spec.id, spec.secret).certificate());
  const meta::MakeToken op{.hash = net::sha256(token.secret),
                           .enrols = rights.empty() ? meta::Enrols::node : meta::Enrols::client,
                           .rights = rights,
                           .until = unix_seconds(cluster.env) + 60 * minutes};
  if (scope.networks.empty()) {
    co_await cluster.router.call(ShardId{0}, op);
    co_return cluster::format_token(token);
  }
  const meta::MakeSharedToken shared{{.hash = op.hash,
                                      .rights = rights,
                                      .until = op.until,
                                      .networks = scope.networks,
                                      .machines = scope.machines}};
  const auto made = co_await cluster.router.call(ShardId{0}, shared).result();
  // A leader of an older release has its own words for an unknown operation.
  if (!made && made.error().code == Errc::unsupported) co_return fail(Errc::unsupported, meta::kNeedsLevel);
  if (!made) co_return fail(made.error());
  co_return cluster::format_token(token);
}

runtime::Task<Result<std::string>> find_join_address(Cluster cluster) {
  cluster::ClusterMap map = cluster.router.map();
  std::ranges::sort(map.nodes, {}, [&map](const cluster::NodeView& node) {
    const auto leaves =
        std::ranges::count(map.draining, node.id) + std::ranges::count(map.maintained, node.id);
    return std::tuple(node.state != cluster::NodeState::up, leaves, node.id);
  });
  for (const cluster::NodeView& node : map.nodes)
    if (co_await net::call(cluster.rpc, node.address, cluster::AskNodes(), std::chrono::seconds(2)).result())
      co_return node.address;
  co_return fail(Errc::unavailable, "no node of the cluster answers: see `claudefs status`");
}

runtime::Task<Result<std::vector<JoinToken>>> list_join_tokens(Cluster cluster,
                                                               std::optional<meta::Enrols> kind) {
  const meta::ListJoinTokens::Reply all = co_await cluster.router.call(ShardId{0}, meta::ListJoinTokens());
  const u64 now = unix_seconds(cluster.env);
  std::vector<JoinToken> out;
  for (const meta::ListJoinTokens::Row& row : all.tokens) {
    JoinToken token{row};
    const auto shared = std::ranges::find(all.shared, row.hash, &meta::SharedToken::hash);
    if (shared != all.shared.end()) token.shared = *shared;
    if ((!kind || row.enrols == *kind) && (token.shared ? token.shared->is_listed(now) : now < row.until))
      out.push_back(std::move(token));
  }
  co_return out;
}

runtime::Task<Result<std::string>> cancel_join_token(Cluster cluster, std::optional<meta::Enrols> kind,
                                                     std::string token) {
  const Result<cluster::Token> whole = cluster::parse_token(token);
  const std::string id = whole ? join_token_id(net::sha256(whole->secret)) : token;
  const std::vector<JoinToken> tokens = co_await list_join_tokens(cluster, kind);
  for (const JoinToken& each : tokens) {
    if (join_token_id(each.hash) != id) continue;
    co_await cluster.router.call(ShardId{0}, meta::CancelJoinToken{each.hash});
    co_return id;
  }
  co_return fail(
      Errc::not_found,
      "there is no such unused token: `claudefs client tokens` and `claudefs node tokens` list them");
}

nlohmann::json join_token_json(const JoinToken& token) {
  return {{"id", join_token_id(token.hash)},
          {"name", meta::parse_rights(token.rights).value_or(meta::Rights()).name},
          {"expires", token.until},
          {"machines", token.shared ? token.shared->machines : 1},
          {"enrolled", token.shared ? token.shared->enrolled : 0},
          {"networks", token.shared ? token.shared->networks : std::vector<std::string>()}};
}

}  // namespace claudefs::admin
