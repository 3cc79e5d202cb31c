// The schedule of faults in one round. Each fault depends only on the seed and on the fault's index.
#pragma once

#include "simulator/cluster.h"
#include "simulator/dying_gateways.h"
#include "simulator/jobs.h"
#include "simulator/nfs_users.h"
#include "simulator/run.h"
#include "simulator/visitors.h"
#include "simulator/workload.h"

namespace claudefs::simulator {

enum class FaultKind : u8 {
  crash_one,
  crash_all,
  crash_loop,
  pause,
  isolate,
  cut_one_way,
  split,
  clog,
  reset,
  crash_client,
  isolate_client,
  pause_client,
  wipe,              // erases the victim's disk
  fail_flush,        // on the victim's disk
  flip_bits,         // in the victim's files
  blackout,          // stops all servers for longer than clients wait
  cut_from_servers,  // cuts one server from the others, while clients still reach it
  lose_replies,      // the server works, but its replies get lost; then its connections to clients break
  slow_server,
  jump_clock,
  wipe_after_crash,  // erases the victim's disk just after another server has lost its memory
  cut_client,        // leaves a client only one server that it can reach
};
inline constexpr u32 kFaultKinds = 22;
std::string_view name_of(FaultKind kind);

class Chaos {
 public:
  Chaos(Cluster& cluster, Workload& workload, const Plan& plan, Report& report)
      : cluster_(cluster),
        workload_(workload),
        plan_(plan),
        report_(report),
        visitors_(cluster, workload),
        gateways_(cluster, workload),
        nfs_users_(cluster, workload),
        jobs_(cluster, workload) {}
  // Plans the faults of a round that begins now. Call heal() before the next round.
  void begin_round(u32 round);
  // Starts, connects and repairs all machines; restarts the server whose disk was damaged.
  void heal();
  void start_client(Client& client);

 private:
  void strike_often(u32 round, std::string_view stream, u32 first, u32 count,
                    void (Chaos::*what)(sim::RandomStream));
  void hand_over(sim::RandomStream random);
  void move_shard(sim::RandomStream random);
  void fill_disk(sim::RandomStream random);
  void add_server(sim::RandomStream random);
  void change_replicas(sim::RandomStream random);
  void change_data_path(sim::RandomStream random);
  void drain_server(sim::RandomStream random);
  void admit_visitor(sim::RandomStream random);
  void end_gateway(sim::RandomStream random);
  void begin_nfs(sim::RandomStream random);
  void begin_job(sim::RandomStream random);
  void trouble_store(sim::RandomStream random);
  void cut_power(sim::RandomStream random);
  void set_clock_days_off(sim::RandomStream random);
  void strike_handover(InodeId inode, Client& writer, sim::RandomStream random);
  void strike(FaultKind kind, sim::RandomStream random);
  void bring_down(Server& server, runtime::Duration time);
  void bring_up_later(Server& server, runtime::Duration time);
  void after(runtime::Duration delay, std::function<void()> action);  // does nothing if heal() runs first
  void cut_for(std::vector<std::string> one, std::vector<std::string> other, bool both_ways,
               runtime::Duration time);
  void wipe_victim(runtime::Duration down);
  void lose_replies(Server& server, runtime::Duration time);
  void pause(sim::Node& machine, runtime::Duration time);
  Server& some_server(sim::RandomStream& random);
  Client* some_client(sim::RandomStream& random);
  std::vector<std::string> all_but(const std::string& name) const;
  std::vector<std::string> servers_but(const Server& one) const;

  Cluster& cluster_;
  Workload& workload_;
  const Plan& plan_;
  Report& report_;
  Visitors visitors_;
  DyingGateways gateways_;
  NfsUsers nfs_users_;
  Jobs jobs_;
  runtime::Instant round_ends_{};
  u64 round_serial_ = 0;  // scheduled actions of an earlier round do nothing
  bool wiped_ = false;
};

}  // namespace claudefs::simulator
