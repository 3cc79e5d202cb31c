#include "node/lone_node.h"

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "cluster/membership.h"

namespace claudefs::node {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kMapComesWithin = 10s;
// After a crash, this node's own log may have the newer map. Then it knows the other node in a moment.
constexpr runtime::Duration kSureAfter = 10s;
constexpr runtime::Duration kSayAgainAfter = 60s;

runtime::Task<Result<net::Reply>> refuse(Error why) { co_return fail(std::move(why)); }

Error starting(NodeId self) { return {Errc::unavailable, fmt::format("node {} is starting", self)}; }

std::string began_again(NodeId self, NodeId other) {
  return fmt::format(
      "node {0} began the cluster anew with an empty disk, but node {1} has the former one. To go on with "
      "that, stop node {0}, empty its directories, and start it while the others are up. What was written "
      "to node {0} alone is then lost",
      self, other);
}

}  // namespace

LoneNode::LoneNode(runtime::Env& env, NodeId self, std::shared_ptr<const cluster::NodeList> nodes,
                   const net::MethodTable& methods)
    : env_(env), self_(self), nodes_(std::move(nodes)) {
  for (u32 method = 0; method <= UINT16_MAX; ++method) {
    const net::MethodTable::Row* row = methods.find(static_cast<u16>(method));
    if (row == nullptr) continue;
    const auto guarded = [this, row](net::Request request) {
      const Result<void> admitted = admit(request);
      return admitted ? row->handler(std::move(request)) : refuse(admitted.error());
    };
    guarded_.add(static_cast<u16>(method), guarded, row->least);
  }
}

Result<void> LoneNode::admit(const net::Request& request) {
  if (CFS_MUTANT(node_lone_founder_trusts_itself,
                 "node: a founder that began anew speaks with the former nodes"))
    return {};
  if (!is_alone()) knows_more_ = {};
  const bool is_heartbeat = request.method == cluster::Heartbeat::kMethod;
  const bool is_stranger = request.peer != NodeId{} && request.peer != self_ && is_alone();
  if (is_stranger && is_heartbeat) {
    const Result<cluster::Heartbeat> beat = wire::decode<cluster::Heartbeat>(request.body);
    if (beat && beat->nodes_epoch > nodes_->map().epoch) note_newer_map(request.peer);
  }
  if (listens_ && is_heartbeat) return {};  // its handler asks for the newer map
  if (listens_) return fail(starting(self_));
  if (request.peer == self_ || !is_alone()) return {};
  // Nobody may be told to empty a directory before this is sure.
  if (knows_more_ != NodeId{} && env_.now() < sure_at_) return fail(starting(self_));
  if (knows_more_ != NodeId{}) return fail(Errc::unavailable, began_again(self_, knows_more_));
  // A node with a wrong number must hear that the cluster does not have it.
  if (!is_stranger || request.method == cluster::AskNodes::kMethod) return {};
  return fail(Errc::unavailable, fmt::format("node {} does not know node {}", self_, request.peer));
}

void LoneNode::note_newer_map(NodeId of) {
  if (std::exchange(knows_more_, of) == NodeId{}) say_at_ = sure_at_ = env_.now() + kSureAfter;
  if (listens_ || env_.now() < say_at_) return;
  say_at_ = env_.now() + kSayAgainAfter;
  log::error("server", "this node serves nobody: " + began_again(self_, of));
}

runtime::Task<Result<void>> LoneNode::listen_for_others(runtime::Duration time) {
  if (CFS_MUTANT(node_lone_founder_begins_at_once, "node: a founder with a new disk does not wait for calls"))
    co_return Result<void>();
  const runtime::Instant began = env_.now();
  listens_ = true;
  while (is_alone() && env_.now() - began < (knows_more_ == NodeId{} ? time : kMapComesWithin))
    co_await env_.executor().sleep(50ms);
  if (is_alone() && knows_more_ != NodeId{})
    co_return fail(Errc::unavailable, fmt::format("node {} has called, and did not send its list of nodes: "
                                                  "see that it runs, and start this node again",
                                                  knows_more_));
  listens_ = false;
  co_return Result<void>();
}

}  // namespace claudefs::node
