// Quorums, including those of joint consensus (Raft paper, section 6).
#include <optional>

#include "base/mutant.h"
#include "raft/types.h"

namespace claudefs::raft {
namespace {

bool holds(const std::vector<NodeId>& nodes, NodeId node) {
  return std::find(nodes.begin(), nodes.end(), node) != nodes.end();
}

u64 majority_value(const std::vector<NodeId>& nodes, const std::function<u64(NodeId)>& value_of) {
  if (nodes.empty()) return 0;
  std::vector<u64> values;
  values.reserve(nodes.size());
  for (NodeId node : nodes) values.push_back(value_of(node));
  std::sort(values.begin(), values.end(), std::greater<>());
  return values[values.size() / 2];
}

}  // namespace

Configuration Configuration::of(std::vector<NodeId> members) {
  std::sort(members.begin(), members.end());
  members.erase(std::unique(members.begin(), members.end()), members.end());
  Configuration configuration;
  configuration.voters = std::move(members);
  return configuration;
}

bool Configuration::is_voter(NodeId node) const { return holds(voters, node) || holds(outgoing, node); }

bool Configuration::is_member(NodeId node) const { return is_voter(node) || holds(learners, node); }

std::vector<NodeId> Configuration::everyone() const {
  std::vector<NodeId> all = voters;
  all.insert(all.end(), outgoing.begin(), outgoing.end());
  all.insert(all.end(), learners.begin(), learners.end());
  std::sort(all.begin(), all.end());
  all.erase(std::unique(all.begin(), all.end()), all.end());
  return all;
}

bool Configuration::quorum(const std::function<bool(NodeId)>& agrees) const {
  return quorum_value([&](NodeId node) { return u64{agrees(node)}; }) != 0;
}

u64 Configuration::quorum_value(const std::function<u64(NodeId)>& value_of) const {
  if (CFS_MUTANT(raft_learner_counts)) return majority_value(everyone(), value_of);
  const u64 incoming = majority_value(voters, value_of);
  if (outgoing.empty() || CFS_MUTANT(raft_joint_counts_new_only)) return incoming;
  const u64 outgoing_value = majority_value(outgoing, value_of);
  return CFS_MUTANT(raft_joint_counts_old_only) ? outgoing_value : std::min(incoming, outgoing_value);
}

// First looks at all replicas, because only then it is known who votes. After that only voters count: what
// other replicas have beyond them is not committed, and may never be.
Stand newest_of(const std::map<NodeId, Stand>& told) {
  // Of two equally long logs, one may not know the members.
  const auto rank_of = [](const Stand& stand) {
    return std::pair(stand.end, !stand.configuration.voters.empty());
  };
  Stand newest;
  const auto look = [&](const auto& counts) {
    std::optional<Stand> longest;
    for (const auto& [node, stand] : told) {
      newest.term = std::max(newest.term, stand.term);
      if (counts(node) && (!longest || rank_of(stand) > rank_of(*longest))) longest = stand;
    }
    const bool same =
        !longest || (longest->end == newest.end && longest->configuration == newest.configuration);
    if (!same) newest = Stand{newest.term, longest->end, std::move(longest->configuration)};
    return !same;
  };
  // A new learner knows no members until it reaches the entry that adds it. It may still have the longest
  // log.
  const auto names_members = [&](NodeId node) { return !told.at(node).configuration.voters.empty(); };
  const bool any_names_members =
      std::ranges::any_of(told, [&](const auto& each) { return names_members(each.first); });
  look([&](NodeId node) {
    return names_members(node) || !any_names_members || std::ranges::any_of(told, [node](const auto& each) {
             return each.second.configuration.is_voter(node);
           });
  });
  constexpr int kLooksMost = 8;  // it is safe to stop after any of them
  for (int i = 0; i < kLooksMost; ++i)
    if (!look([&, members = newest.configuration](NodeId node) { return members.is_voter(node); })) break;
  return newest;
}

}  // namespace claudefs::raft
