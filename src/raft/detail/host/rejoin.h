// A node whose log directory is new or was lost may have voted and acknowledged entries before. In a group of
// three, a member that forgets this breaks Raft. So the node takes no part until all other members have told
// where they stand. It votes and stands for election without limits again when it has what they had
// (Core::rejoin; docs/raft.md gives the reasons). Then the file `member` is written into the log directory.
#pragma once

#include "raft/detail/host/reactor_host.h"

namespace claudefs::raft {

// A file in the log directory that says: this node's memory is whole. It is empty; docs/formats/raft-log.md.
inline constexpr const char* kMemberFile = "member";

// Removes the file, durably.
runtime::Task<Result<void>> forget_membership(runtime::Env& env, std::string log_directory);

// Both sides of the protocol, on the main reactor.
class Rejoin {
 public:
  Rejoin(NodeHost& node, ReactorHost& main, ReactorParts parts);
  void start();
  runtime::Task<void> stop();
  bool is_whole() const { return state_.remembers && takes_part_; }
  // A leader has proved that this replica acknowledged entries that it does not have: its disk is an older
  // image.
  void doubt(ShardId group, LogIndex last);
  runtime::Task<Result<net::TypedReply<StandReply>>> answer(NodeId peer);
  std::string obstacle() const;  // see rejoin_obstacle()

 private:
  using Survey = ReactorHost::Survey;
  struct Told;
  runtime::Task<void> run();
  runtime::Task<void> forget_and_run();
  runtime::Task<Result<Survey>> survey(std::optional<NodeId> forgetful);
  bool must_ask(const Survey& groups) const;
  runtime::Task<Result<bool>> try_rejoin(Survey groups);
  runtime::Task<Result<std::optional<Told>>> ask_round(Survey* groups);
  runtime::Task<Told> ask_all(const Survey* groups);
  runtime::Task<void> ask_one(Told* told, NodeId node);
  runtime::Task<Result<bool>> host_told(const Told* told, const Survey* groups);
  bool is_complete(Told& told, const Survey& groups);
  runtime::Task<Result<void>> remember();

  NodeHost& node_;
  ReactorHost& main_;
  const ReactorParts parts_;
  runtime::Env& env_;
  const HostOptions& options_;
  NodeState& state_;
  bool takes_part_;        // false: this node may have forgotten what others count on
  std::string waits_for_;  // what was missing at the last try
  std::optional<runtime::Instant> waits_since_;
  runtime::Scope scope_;
};

}  // namespace claudefs::raft
