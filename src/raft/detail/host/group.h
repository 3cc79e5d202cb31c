// One group on this node: its core, its state machine, and the requests that wait for it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "raft/core.h"
#include "raft/leader_sign.h"
#include "raft/state_machine.h"
#include "runtime/sync.h"
#include "runtime/trace.h"

namespace claudefs::raft {

struct HostedGroup {
  HostedGroup(ShardId group_id, Core made, StateMachine& state_machine)
      : id(group_id), core(std::move(made)), machine(state_machine) {}

  const ShardId id;
  Core core;
  StateMachine& machine;
  NodeId preferred{};
  std::vector<NodeId> voters;  // `preferred` is one of them

  bool dirty = false;                               // is in the host's list for the next turn
  bool wants_write = false;                         // is in the host's list for the next log append
  bool applying = false;                            // an apply task is running
  std::optional<runtime::Instant> preparing_since;  // see StateMachine::prepare()
  // The next entry to apply is of a newer release. Until a restart this replica is as if its node were down.
  bool stopped = false;
  // The state machine was told that this replica leads in `announced_term`.
  bool announced = false;
  Term announced_term{};
  runtime::Instant led_since{};
  const std::shared_ptr<LeaderSign> sign = std::make_shared<LeaderSign>();

  struct Proposal {
    Term term;
    std::size_t bytes;
    std::shared_ptr<runtime::Promised<Result<Buffer>>> reply;
  };
  std::map<LogIndex, Proposal> proposals;
  std::vector<runtime::SpanLink> traced;  // proposals that wait for the next log append
  std::size_t proposed_bytes = 0;         // by `proposals`
  using Waiter = std::shared_ptr<runtime::Promised<Result<LogIndex>>>;
  std::map<u64, Waiter> reads;               // not confirmed yet, by read id
  std::multimap<LogIndex, Waiter> to_apply;  // confirmed, waiting for this index

  // Leader: followers that get a snapshot at this index, or have got it and still lag.
  std::map<NodeId, LogIndex> catching_up;

  struct Install {
    NodeId from{};
    Term term{};
    LogIndex index{};
    u64 next_offset = 0;
    bool finishing = false;  // the last piece is here, and the state machine is making it durable
  };
  std::optional<Install> install;
};

}  // namespace claudefs::raft
