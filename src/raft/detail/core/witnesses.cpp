#include "raft/detail/witnesses.h"

#include <algorithm>
#include <iterator>

#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::raft {

std::vector<NodeId> blocking_amnesiacs(const std::map<NodeId, Stand>& told,
                                       const std::vector<NodeId>& amnesiacs, NodeId self) {
  if (CFS_MUTANT(raft_rejoins_without_witness)) return {};
  const Stand newest = newest_of(told);
  // A node that has lost its log, but not its state, may have the longest log and name no members.
  if (newest.configuration.voters.empty()) return amnesiacs;
  const auto is_witness = [&](NodeId node) {
    return node != self && told.contains(node) && std::ranges::count(amnesiacs, node) == 0;
  };
  const auto has_witness_in_each_majority = [&](const std::vector<NodeId>& voters) {
    return 2 * std::ranges::count_if(voters, is_witness) >= std::ssize(voters);
  };
  // newest_of() passes over a longer log if that log does not name its own replica as a voter.
  for (const auto& [teller, stand] : told) {
    if (stand.end < newest.end) continue;
    const Configuration& members = stand.configuration;
    std::vector<NodeId> voters = amnesiacs;
    std::erase_if(voters, [&](NodeId node) { return !members.is_voter(node); });
    if (voters.empty()) continue;
    // A joint configuration may have been left in either direction, so each half counts by itself.
    if (!has_witness_in_each_majority(members.voters) || !has_witness_in_each_majority(members.outgoing) ||
        CFS_MUTANT(raft_waits_for_any_amnesiac))
      return voters;
    CFS_PROBE(raft_rejoins_with_others, "several voters have lost their state, and enough others have not");
  }
  return {};
}

}  // namespace claudefs::raft
