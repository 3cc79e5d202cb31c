// The host behind raft/host.h. It has what a node has once, on the main reactor: log, watchdog and rejoin
// protocol. The groups are in a ReactorHost for each reactor.
#pragma once

#include "raft/detail/host/log_writer.h"
#include "raft/detail/host/reactor_host.h"
#include "raft/detail/host/rejoin.h"
#include "raft/detail/host/watchdog.h"

namespace claudefs::raft {

class NodeHost final : public Host {
 public:
  NodeHost(ReactorParts main, HostOptions options, std::shared_ptr<NodeState> state,
           std::unique_ptr<RaftLog> log);

  void attach(ReactorParts parts) override;
  void start() override;
  runtime::Task<void> stop() override;

  Result<void> add_group(ShardId group, std::vector<NodeId> initial_members, StateMachine& machine) override {
    return host_of(group).add_group(group, std::move(initial_members), machine);
  }
  runtime::Task<Result<Buffer>> propose(ShardId group, Buffer command) override {
    return host_of(group).propose(group, std::move(command));
  }
  runtime::Task<Result<void>> read_barrier(ShardId group) override {
    return host_of(group).read_barrier(group);
  }
  bool holds_lease(ShardId group) const override { return host_of(group).holds_lease(group); }
  GroupStatus status(ShardId group) const override { return host_of(group).status(group); }
  bool leads(ShardId group) const override { return host_of(group).leads(group); }
  runtime::Task<Result<void>> transfer_leadership(ShardId group, NodeId to) override {
    return host_of(group).transfer_leadership(group, to);
  }
  runtime::Task<Result<void>> change_members(ShardId group, std::vector<NodeId> voters,
                                             std::vector<NodeId> learners,
                                             runtime::Duration patience) override {
    return host_of(group).change_members(group, std::move(voters), std::move(learners), patience);
  }

  std::vector<ShardId> groups() const override;
  std::vector<ShardId> groups_in_log() const override { return groups_in_log_; }
  bool is_whole() const override { return rejoin_->is_whole(); }
  u64 log_bytes() const override { return writer_.log().disk_bytes(); }
  void disk_failed(const Error& error) override;
  std::optional<Error> failure() const override;
  runtime::Duration store_stalled_for() const override;
  std::vector<store::LogFileInfo> log_files() const override { return writer_.log().files(); }
  runtime::Task<Result<void>> verify_log(u32 file) override { return writer_.log().verify(file); }
  std::map<NodeId, runtime::Duration> blocked_peers() const override;
  runtime::Duration total_blocked() const override;

  std::shared_ptr<const LeaderSign> sign_of(ShardId group) const { return host_of(group).sign_of(group); }

  // For the hosts of all reactors.
  const HostOptions& options() const { return options_; }
  const std::shared_ptr<NodeState>& state() const { return state_; }
  LogWriter& writer() { return writer_; }
  // For the host of the main reactor.
  Watchdog& watchdog() { return watchdog_; }
  Rejoin& rejoin() { return *rejoin_; }
  void compact_log();

 private:
  ReactorHost& host_of(ShardId group) const {
    const std::unique_ptr<ReactorHost>& host = hosts_[state_->reactor_of(group)];
    CFS_CHECK(host != nullptr);
    host->check_owner();
    return *host;
  }

  runtime::Env& env_;
  const HostOptions options_;
  const std::shared_ptr<NodeState> state_;
  const std::vector<ShardId> groups_in_log_;
  const bool remembered_;  // at open()
  std::atomic<bool> stopping_ = false;
  LogWriter writer_;
  std::vector<ReactorHost::Recovery> recovered_;     // by reactor, until it is attached
  std::vector<std::unique_ptr<ReactorHost>> hosts_;  // by reactor
  Watchdog watchdog_;
  std::optional<Rejoin> rejoin_;
};

}  // namespace claudefs::raft
