#include "site/detail/host.h"

#include "runtime/scope.h"

namespace claudefs::site {
namespace {

using namespace std::chrono_literals;

// From the leader, with the catalog's row. not_found: this node runs no agents
constexpr u16 kFollowCatalog = 0x0361;
// Two hosts only waste work until then, because agents fence each other.
constexpr runtime::Duration kHostTimeout = 10s;

}  // namespace

Host::Host(const Service::Parts& node, net::MethodTable& methods, std::function<void()> changed)
    : node_(node), env_(node.shards.env()), changed_(std::move(changed)) {
  methods.add(kFollowCatalog, std::bind_front(&Host::follow, this));
}

Task<Result<net::Reply>> Host::follow(net::Request request) {
  if (!is_here_) co_return fail(Errc::not_found);
  row_ = std::ranges::max(row_, co_await wire::decode<meta::SetSiteCatalog>(request.body), {},
                          &meta::SetSiteCatalog::version);
  confirmed_ = env_.now();
  changed_();
  co_return net::Reply();
}

Task<std::string> Host::find_among(std::vector<std::string> addresses) {
  std::vector<Task<Result<net::Reply>>> calls;
  for (const std::string& address : addresses)
    calls.push_back(node_.client.call(address, kFollowCatalog, wire::encode(row_), {}, 3s));
  const auto replies = co_await runtime::join_all(env_.executor(), std::move(calls));
  const auto found = std::ranges::find_if(replies, [](const auto& reply) { return reply.has_value(); });
  co_return found == replies.end() ? "" : addresses[found - replies.begin()];
}

Task<void> Host::refresh() {
  const meta::ShardMachine* machine =
      node_.shards.leads(ShardId{0}) ? node_.shards.machine(ShardId{0}) : nullptr;
  if (machine != nullptr && machine->may_have_feed()) {
    row_ = meta::site_catalog(machine->reader());
    std::string found;
    if (!is_here_ && !elsewhere_.empty()) found = co_await find_among(std::vector(1, elsewhere_));
    const bool is_needed = !catalog().volumes.empty();
    if (!is_here_ && found.empty() && is_needed) {
      std::vector<std::string> up;
      for (const cluster::NodeView& each : node_.map().nodes)
        if (each.state == cluster::NodeState::up) up.push_back(each.address);
      found = co_await find_among(std::move(up));
    }
    is_here_ = is_needed && (is_here_ || found.empty());
    elsewhere_ = is_here_ || !is_needed ? "" : found;
    confirmed_ = env_.now();
  } else {
    elsewhere_.clear();
    is_here_ &= env_.now() - confirmed_ < kHostTimeout;
    if (!is_here_) row_ = {};
  }
  changed_();
}

}  // namespace claudefs::site
