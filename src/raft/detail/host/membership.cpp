// Changes of a group's members, and what follows from them here.
#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "raft/detail/host/reactor_host.h"

namespace claudefs::raft {

namespace {
constexpr runtime::Duration kLookEvery{20'000'000};
// A new member that does not answer for so long may be gone for good. It must not hold up other changes.
constexpr runtime::Duration kSilentMost{15'000'000'000};
constexpr runtime::Duration kQuorumAnswersWithin{2'000'000'000};

Error lost(ShardId id) {
  return Error{Errc::unavailable, fmt::format("group {}: leadership was lost while its members changed", id)};
}
}  // namespace

// Spreads leaders over the voters: group g prefers the voter at index g mod their number.
void ReactorHost::follow_members(Group& group) {
  const std::vector<NodeId>& voters = group.core.configuration().voters;
  if (group.voters == voters) return;
  group.voters = voters;
  group.preferred = voters.empty() ? NodeId{} : voters[group.id.value % voters.size()];
  group.core.set_preferred(group.preferred == options_.self);
}

// Removes the state of groups that this node does not belong to any more. It is only removed when the log
// says durably that it is not needed: else the log would wait for a state that never comes.
void ReactorHost::leave_groups() {
  for (auto& [id, group] : groups_) {
    Core& core = group->core;
    // One node at a time, because a group without a quorum is cut off too.
    if (parts_.nodes && !group->stopped && core.is_cut_off(env_.now())) {
      const std::vector<NodeId> nodes = parts_.nodes();
      if (!nodes.empty()) core.ask_for_dismissal(nodes[env_.random().between(0, nodes.size() - 1)]);
      mark(*group);
    }
    const bool has_left = core.is_dismissed() && core.remembers() && !group->install && !group->applying;
    if (!has_left || group->stopped || group->machine.applied() == LogIndex{} ||
        CFS_MUTANT(raft_host_left_state_stays))
      continue;
    const Result<void> removed = group->machine.begin_install();
    if (removed)
      log::info("raft", "a shard has moved to other nodes; what this one had of it is removed",
                {log::kv("group", id)});
    else
      log::warn("raft", "what is left of a shard that has moved cannot be removed; trying again",
                {log::kv("group", id), log::kv("error", removed.error().to_string())});
  }
}

HostedGroup* ReactorHost::find_or_adopt(ShardId id) {
  Group* group = find(id);
  if (group != nullptr || !parts_.adopt) return group;
  const Result<void> adopted = parts_.adopt(id);
  if (!adopted && not_adopted_.insert(id).second)
    log::error("raft", "a shard that this node is to be a member of cannot be opened",
               {log::kv("group", id), log::kv("error", adopted.error().to_string())});
  return find(id);
}

runtime::Task<Result<void>> ReactorHost::until_changed(Group* group, Term term, runtime::Instant deadline) {
  while (group->core.is_changing()) {
    if (!group->core.is_leader() || group->core.term() != term || stopping_) co_return fail(lost(group->id));
    if (env_.now() >= deadline)
      co_return fail(Errc::timed_out,
                     fmt::format("group {}: no quorum accepts the change of members", group->id));
    co_await env_.executor().sleep(kLookEvery);
  }
  co_return Result<void>{};
}

runtime::Task<Result<void>> ReactorHost::until_caught_up(Group* group, Term term, std::vector<NodeId> nodes,
                                                         runtime::Instant deadline) {
  for (NodeId node : nodes) {
    runtime::Instant heard = env_.now();
    while (group->core.match_of(node) < group->core.commit()) {
      if (group->core.is_active(node, env_.now())) heard = env_.now();
      if (!group->core.is_leader() || group->core.term() != term || stopping_)
        co_return fail(lost(group->id));
      if (env_.now() >= deadline || env_.now() - heard >= kSilentMost)
        co_return fail(Errc::timed_out,
                       fmt::format("group {}: node {} does not catch up; is it running, and does it "
                                   "host the group?",
                                   group->id, node));
      co_await env_.executor().sleep(kLookEvery);
    }
  }
  co_return Result<void>{};
}

// A joint configuration that its new voters cannot commit stops the group, and nothing can take it back. So
// a majority of them must answer now: that they did a moment ago is not enough.
runtime::Task<Result<void>> ReactorHost::until_quorum_answers(Group* group, Term term, Configuration next) {
  Core& core = group->core;
  const runtime::Instant asked = env_.now();
  core.wake(asked);
  mark(*group);
  const auto has_answered = [&](NodeId node) {
    return node == options_.self || core.is_active(node, asked + options_.election_timeout);
  };
  while (!next.quorum(has_answered) && !CFS_MUTANT(raft_host_changes_without_quorum)) {
    if (!core.is_leader() || core.term() != term || stopping_) co_return fail(lost(group->id));
    if (env_.now() - asked >= kQuorumAnswersWithin)
      co_return fail(Errc::timed_out,
                     fmt::format("group {}: most of its new voters do not answer", group->id));
    co_await env_.executor().sleep(kLookEvery);
  }
  co_return Result<void>{};
}

runtime::Task<Result<void>> ReactorHost::change_members(ShardId id, std::vector<NodeId> voters,
                                                        std::vector<NodeId> learners,
                                                        runtime::Duration patience) {
  Group* group = find(id);
  if (group == nullptr) co_return fail(Errc::not_leader, fmt::format("group {} is not hosted here", id));
  if (voters.empty()) co_return fail(Errc::invalid_argument, fmt::format("group {} needs a voter", id));
  if (failed_ || !group->announced) co_return fail(not_leader(*group));
  Core& core = group->core;
  if (core.is_changing() || core.is_transferring())
    co_return fail(Errc::busy, fmt::format("group {}: another change is under way", id));
  const Term term = core.term();
  const runtime::Instant deadline = env_.now() + patience;
  const Configuration wanted = Configuration::of(voters);
  std::vector<NodeId> joining;
  for (NodeId node : wanted.voters)
    if (!core.configuration().is_voter(node)) joining.push_back(node);
  std::vector<NodeId> first = core.configuration().learners;
  first.insert(first.end(), joining.begin(), joining.end());
  if (core.change_members(core.configuration().voters, first, env_.now())) mark(*group);
  co_await until_changed(group, term, deadline);
  Configuration target = wanted;
  target.learners = Configuration::of(std::move(learners)).voters;
  std::erase_if(target.learners, [&](NodeId node) { return wanted.is_voter(node); });
  if (core.configuration() == target) co_return Result<void>{};
  co_await until_caught_up(group, term, joining, deadline);
  co_await until_quorum_answers(group, term, wanted);
  // A learner that has caught up may fall behind again at once, so this needs a loop.
  bool begun = false;
  while (!begun) {
    co_await until_caught_up(group, term, joining, deadline);
    if (!core.is_leader() || core.term() != term || stopping_) co_return fail(lost(id));
    begun = core.change_members(target.voters, target.learners, env_.now()).has_value();
    if (begun) break;
    if (env_.now() >= deadline)
      co_return fail(Errc::busy, fmt::format("group {}: the change cannot begin now, try again", id));
    co_await env_.executor().sleep(kLookEvery);
  }
  mark(*group);
  co_await until_changed(group, term, deadline);
  co_return Result<void>{};
}

}  // namespace claudefs::raft
