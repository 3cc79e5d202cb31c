// Three simulated nodes with real hosts, logs and RPC over the simulated network and disks. A toy state
// machine remembers every command. The nodes have different numbers of reactors, which depend on the seed.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/dispatcher.h"
#include "raft/host.h"
#include "runtime/scope.h"
#include "sim/run.h"

namespace claudefs::raft::testing {

struct Picture {
  std::vector<std::string> values;
  LogIndex applied{};
  Term term{};
};

// `disk` survives crashes. It is written every few entries, like a store that flushes rarely.
class ToyMachine final : public StateMachine {
 public:
  explicit ToyMachine(Picture& disk) : disk_(disk), now_(disk) {}
  std::vector<Buffer> apply(const std::vector<Committed>& entries) override;
  runtime::Task<void> prepare(const std::vector<Committed>&) override {
    while (blocked_on != nullptr) co_await blocked_on->sleep(std::chrono::milliseconds(50));
  }
  runtime::Executor* blocked_on = nullptr;
  std::optional<UnknownEntry> first_unknown(const std::vector<Committed>& entries) const override {
    for (const Committed& entry : entries)
      if (!unknown.empty() && entry.command.text() == unknown) return UnknownEntry{entry.index, unknown};
    return std::nullopt;
  }
  LogIndex applied() const override { return now_.applied; }
  Term applied_term() const override { return now_.term; }
  LogIndex durable() const override { return disk_.applied; }
  Result<std::unique_ptr<SnapshotSource>> snapshot() override;
  Result<void> begin_install() override;
  Result<void> install(const Buffer& piece) override;
  runtime::Task<Result<void>> finish_install(LogIndex index, Term term) override;
  void on_leadership(bool leader, Term) override { leads_ = leader; }
  const Picture& picture() const { return now_; }
  bool leads() const { return leads_; }
  int installs() const { return installs_; }
  int begun() const { return begun_; }
  int refuses = 0;      // refuses this many pieces as damaged
  std::string unknown;  // a command that this replica does not know

 private:
  Picture& disk_;
  Picture now_;
  std::string arriving_;
  bool leads_ = false;
  int installs_ = 0, begun_ = 0;
};

class HostCluster {
 public:
  static constexpr int kGroups = 8;
  explicit HostCluster(u64 seed, sim::FaultOptions faults = {}, int nodes = 3);
  ~HostCluster();

  struct Reactor {
    explicit Reactor(runtime::Env& own) : env(own), scope(std::in_place, own.executor()) {}
    runtime::Env& env;
    net::MethodTable methods;
    std::shared_ptr<net::Dispatcher> dispatcher;
    std::unique_ptr<net::Server> server;
    std::unique_ptr<net::Client> client;
    std::optional<runtime::Scope> scope;  // for the workload
  };
  struct Member {
    sim::Node* node = nullptr;
    std::map<ShardId, Picture> disks;
    std::deque<Reactor> reactors;
    bool main_receives_all = false;  // as from peers of a release without partitions
    std::map<ShardId, std::unique_ptr<ToyMachine>> machines;
    std::unique_ptr<Host> host;
    u64 next_value = 1;
    std::string unknown;  // of its machines
  };
  sim::World& world() { return world_; }
  Member& member(int i) { return members_[static_cast<std::size_t>(i)]; }
  // The number of nodes that are members of all groups from the start. The others host the groups to which
  // they are added.
  int founders = 3;
  unsigned index_of(int i, ShardId group) {
    return net::reactor_of(net::partition_of(group), member(i).node->reactors());
  }
  Reactor& reactor_of(int i, ShardId group) { return member(i).reactors[index_of(i, group)]; }
  void boot(int i);
  void crash(int i);
  void change_in_background(int i, ShardId group, std::vector<NodeId> voters);
  // Flips some bits in one file of the node's log. The node must be down.
  void damage_log(int i, sim::RandomStream& random);
  // Crashes the node and replaces its disk by an empty one.
  void lose_disk(int i);
  // The files of the node's log and the disks of its machines. image_of() copies them and restore() puts them
  // back; the node must be down.
  struct Image {
    std::map<std::string, Buffer> files;
    std::map<ShardId, Picture> disks;
  };
  Image image_of(int i);
  void restore(int i, const Image& image);
  bool is_up(int i) { return member(i).host != nullptr; }
  // The member that leads and has announced it; -1 if there is none.
  int leader_of(ShardId group);
  bool all_led();
  // Proposes and reads until stop_workload(), on this node while it runs.
  void start_workload(int i, std::size_t value_bytes = 8);
  void stop_workload() { working_ = false; }
  // Proposes `count` commands at the same moment. Returns how many are under way now, and how many were
  // refused as overloaded.
  struct Told {
    int under_way = 0, overloaded = 0;
    bool operator==(const Told&) const = default;
  };
  Told propose_at_once(int i, ShardId group, int count, std::size_t bytes);
  // Retries each command when it is told to wait.
  runtime::Task<void> write_patiently(int i, ShardId group, int count);
  std::size_t patient() const { return patient_; }  // number of commands that write_patiently() has finished
  // True if all members of all groups have the same values, with each acknowledged value exactly once.
  bool converged();
  // Runs until `holds` returns true. It checks only now and then, because a check is expensive. Returns false
  // if that takes longer than `limit`.
  bool reach(bool (HostCluster::*holds)(), runtime::Duration limit);
  std::string violation() const { return violation_; }
  std::size_t acknowledged() const;
  HostOptions options;

 private:
  static runtime::Task<void> change(Host* host, ShardId group, std::vector<NodeId> voters);
  static runtime::Task<void> tell(Host* host, ShardId group, Buffer command, std::shared_ptr<Told> told);
  runtime::Task<void> write_for_ever(int i, Reactor* own, std::size_t value_bytes);
  runtime::Task<void> read_for_ever(int i, Reactor* own);

  const int nodes_;
  sim::World world_;
  void end_process(int i);
  void serve(int i, const net::Identity& identity);
  Result<void> host_group(int i, ShardId group, bool founded);

  std::deque<Member> members_;
  std::map<ShardId, std::vector<std::string>> acknowledged_;
  std::map<ShardId, LogIndex> floor_;  // applied index of the leader at its last acknowledgement
  std::string violation_;
  bool working_ = true;
  std::size_t patient_ = 0;
};

}  // namespace claudefs::raft::testing
