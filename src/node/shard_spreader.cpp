#include "node/shard_spreader.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "node/replica_count.h"
#include "runtime/periodic.h"

namespace claudefs::node {

using namespace std::chrono_literals;
using runtime::Task;

namespace {
constexpr runtime::Duration kSpreadEvery = 2s;
// How long a new member may take to catch up; then it is tried again.
constexpr runtime::Duration kPatience = 5min;
// A node that is away for so long may never come back. If another one fails, its shards would have no
// majority.
constexpr runtime::Duration kGivenUpAfter = 10min;
constexpr std::size_t kMembersLeast = 3;

bool has(const std::vector<NodeId>& nodes, NodeId node) {
  return std::ranges::find(nodes, node) != nodes.end();
}

// Replaces `goes` by a wanted node, or only removes it if there are `enough` members without it.
std::vector<NodeId> members_without(NodeId goes, std::vector<NodeId> members,
                                    const std::vector<NodeId>& wanted, std::size_t enough) {
  std::erase(members, goes);
  const auto comes = std::ranges::find_if(wanted, [&](NodeId node) { return !has(members, node); });
  if (members.size() < enough && comes != wanted.end()) members.push_back(*comes);
  std::ranges::sort(members);
  return members;
}
}  // namespace

std::optional<std::vector<NodeId>> next_members(std::vector<NodeId> members, std::vector<NodeId> wanted,
                                                NodeId self) {
  const auto comes = std::ranges::find_if(wanted, [&](NodeId node) { return !has(members, node); });
  // The leader leaves last, because the others have caught up by then.
  std::ranges::sort(members, {}, [self](NodeId node) { return std::pair(node == self, node); });
  const auto goes = std::ranges::find_if(members, [&](NodeId node) { return !has(wanted, node); });
  if (comes == wanted.end() && goes == members.end()) return std::nullopt;
  if (goes != members.end() && members.size() >= wanted.size()) members.erase(goes);
  if (comes != wanted.end()) members.push_back(*comes);
  std::ranges::sort(members);
  return members;
}

std::vector<NodeId> ShardSpreader::wanted(ShardId shard) const {
  std::vector<NodeId> joined, there;
  const std::shared_ptr<const NodeView> view = parts_.view.get();
  const cluster::NodeMap& map = view->map;
  for (const cluster::NodeEntry& node : map.nodes) {
    if (!node.joined || map.drains(node.id)) continue;
    joined.push_back(node.id);
    if (!is_given_up(node.id)) there.push_back(node.id);
  }
  if (there.size() >= kMembersLeast) joined = std::move(there);
  return cluster::replicas_of(std::move(joined), shard, map.racks(), replica_count(map));
}

void ShardSpreader::note_who_is_away() {
  for (const cluster::NodeEntry& node : parts_.view->map.nodes)
    if (node.id == parts_.self || parts_.is_up(node.id))
      away_since_.erase(node.id);
    else
      away_since_.emplace(node.id, parts_.env.now());
}

bool ShardSpreader::is_given_up(NodeId node) const {
  const std::vector<NodeId> maintained = parts_.view->map.maintained(parts_.env.wall_now());
  if (has(maintained, node)) return false;
  const auto away = away_since_.find(node);
  return away != away_since_.end() &&
         (parts_.view->map.drains(node) || parts_.env.now() - away->second >= kGivenUpAfter);
}

Task<void> ShardSpreader::run(ShardId shard) {
  return runtime::run_periodically(
      parts_.env.executor(), "shard_move", kSpreadEvery, [this, shard] { return step(shard); }, shard);
}

// A shard that already lacks a member must not lose its majority by a change. So a member that does not work
// goes first, and one that works goes only while all others do.
std::optional<std::vector<NodeId>> ShardSpreader::next_voters(const raft::GroupStatus& status) const {
  const std::vector<NodeId> target = wanted(status.group);
  // A node can be up and still take no part: it may wait to rejoin, or have a failed disk.
  const auto lags = [&](NodeId node) {
    return has(status.lagging, node) && !CFS_MUTANT(node_moves_ignore_lagging);
  };
  std::vector<NodeId> unwanted = status.voters;
  std::erase_if(unwanted, [&](NodeId node) { return has(target, node); });
  const auto lost = std::ranges::find_if(unwanted, [&](NodeId node) { return is_given_up(node); });
  // This needs no other node, and a node with a new disk, which might be the replacement, waits for it.
  if (lost != unwanted.end() && status.voters.size() > kMembersLeast && !CFS_MUTANT(node_lost_member_stays))
    return members_without(*lost, status.voters, target, 0);
  const auto absent = lost != unwanted.end() ? lost : std::ranges::find_if(unwanted, lags);
  std::optional<std::vector<NodeId>> next;
  if (absent != unwanted.end()) {
    next = members_without(*absent, status.voters, target, target.size());
  } else {
    next = next_members(status.voters, target, parts_.self);
    if (!next && !status.learners.empty()) next = status.voters;  // an unfinished change has left them behind
    if (!next) return std::nullopt;
    const bool one_goes = std::ranges::any_of(unwanted, [&](NodeId node) { return !has(*next, node); });
    if (one_goes && std::ranges::any_of(status.voters, lags)) return std::nullopt;
  }
  std::vector<NodeId> concerned = *next;
  std::ranges::copy_if(status.voters, std::back_inserter(concerned),
                       [&](NodeId node) { return !is_given_up(node); });
  return std::ranges::all_of(concerned, parts_.is_up) ? next : std::nullopt;
}

Task<Result<void>> ShardSpreader::step(ShardId shard) {
  const auto turn = co_await turn_.acquire(parts_.env.executor());
  note_who_is_away();
  const raft::GroupStatus status = parts_.raft.status(shard);
  if (!status.leader || status.changing || CFS_MUTANT(node_shards_stay)) co_return Result<void>();
  const std::optional<std::vector<NodeId>> next = next_voters(status);
  if (!next) co_return Result<void>();
  CFS_PROBE(node_shard_spreads, "a metadata shard moves to another node");
  co_await parts_.raft.change_members(shard, *next, {}, kPatience);
  log::info("cluster", "a metadata shard has moved",
            {log::kv("shard", shard), log::kv("members", fmt::format("{}", fmt::join(*next, ",")))});
  co_return Result<void>();
}

// The frame may outlive the service's list of tasks, so it shares the spreader.
static Task<void> spread(std::shared_ptr<ShardSpreader> spreader, ShardId shard) {
  co_await spreader->run(shard);
}

void register_shard_spreader(meta::ShardService& service, ShardSpreader::Parts parts) {
  const auto spreader = std::make_shared<ShardSpreader>(std::move(parts));
  service.add_leader_task([spreader](ShardId shard, Term) { return spread(spreader, shard); });
}

}  // namespace claudefs::node
