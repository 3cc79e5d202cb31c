// One run: a seed becomes a cluster, a workload and a schedule of faults. Each round consists of faults,
// healing and an audit. At the end, everything restarts and is audited again.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim/faults.h"
#include "simulator/cluster.h"

namespace claudefs::simulator {

// Disk faults that strike between rounds, when everything is healed, with and without load. Only the victim's
// disk forgets data, and no other server loses anything until the victim has recovered all of it.
enum class DiskFault : u8 {
  lying_flush,  // flushes do nothing for a while, then the server crashes
  rolled_back,  // the disk returns to an older image
  swapped,      // two servers start with each other's disk and must refuse it
  misdirected,  // writes go to wrong places for a while, then the server crashes
};
std::string_view name_of(DiskFault fault);

// Everything that a seed determines. Equal plans give equal runs, event by event.
struct Plan {
  u64 seed = 0;
  ClusterOptions cluster;
  u32 lanes = 2;  // concurrent operations of each client
  u32 rounds = 2;
  runtime::Duration round_time{};
  runtime::Duration think_max{};    // pause between the operations of a lane: log-uniform up to this
  u32 names = 8;                    // per directory: the fewer, the more often clients use the same one
  u32 directories_most = 10;        // number of directories that operations use
  u64 large_write_max = 0;          // 0: no large writes
  u32 large_write_chance = 60'000;  // millionths
  bool dense = false;
  bool lock_crowd = false;  // the lanes do nothing but compete for locks
  runtime::Duration lock_hold_max = std::chrono::milliseconds(400);
  bool volumes = false;       // clients also create, use and delete volumes besides the one that they mount
  sim::FaultOptions faults;   // of the network, and of the timing of disks
  sim::FaultOptions damage;   // of the victim's disk; equal to `faults` if there is no victim
  std::optional<u32> victim;  // the only server whose disk may be damaged
  // A server whose clock is set wrong by days in the first round and stays wrong.
  std::optional<u32> wrong_clock;
  u32 fault_kinds = 0;                  // bit set of the kinds of scheduled faults (chaos.h) that may occur
  u32 faults_most = 0;                  // scheduled faults per round
  std::optional<DiskFault> disk_fault;  // strikes after the first round
  u32 fillings = 0;                     // how often per round something else fills the victim's disk
  bool power_cut = false;               // once all servers crash, and the victim loses its log or its disk
  u32 moves = 0;                        // how often per round a metadata shard moves to other servers
  u32 replica_changes = 0;   // per round: an operator asks for five metadata replicas, or for three again
  u32 new_servers = 0;       // servers that are added to the cluster, one per round
  u32 gateways = 0;          // per round that end while their clients have locks
  u32 nfs_users = 0;         // clients per round that use a gateway, which crashes
  u32 jobs = 0;              // per round, whose programs append and use files without names
  u32 visitors = 0;          // clients per round whose leave to be there ends
  u32 handovers = 0;         // per round: two clients pass a file to and fro while a fault strikes its leader
  u32 limits = 0;            // quota limits that are set per round
  u32 key_changes = 0;       // per round
  StoreFaults store_faults;  // of the object store, if there is one
  u32 store_troubles = 0;    // how often per round it is out, or refuses everybody
  bool loses_all = false;    // in the end all servers are lost, and come back from the object store
  bool wrong_oracle = false;  // gives the oracle one wrong fact, to show that a violation is noticed
  // Shrinking leaves these out: operations by (client, lane, index), scheduled faults and hand-overs by
  // (round, index).
  std::set<std::tuple<u32, u32, u32>> skip_operations;
  std::set<std::pair<u32, u32>> skip_faults;

  std::string to_string() const;
};
Plan draw_plan(u64 seed);
Plan draw_dense_plan(u64 seed);
Plan draw_wide_plan(u64 seed);  // a dense one with 11 to 24 servers, as one in 25 of the others has
Plan draw_job_plan(u64 seed);   // many jobs (jobs.h), and little else

struct Report {
  u64 seed = 0;
  u64 trace_hash = 0;
  u64 events = 0;
  double simulated_seconds = 0;
  u64 operations = 0;              // calls of the file system that were answered
  u64 lost_operations = 0;         // operations without a definite answer
  u64 reads_failed = 0;            // during faults
  std::string namespace_unjudged;  // why answers were not judged to the end; empty if they were
  std::map<std::string, u64> faults;
  std::map<std::string, u64> probes;  // probes that were reached (base/probe.h)
  std::vector<std::string> violations;
  // Everything that shrinking can leave out.
  std::vector<std::tuple<u32, u32, u32>> operations_begun;
  std::vector<std::pair<u32, u32>> faults_begun;
};

using Trace = std::function<void(std::string line)>;
Report run(const Plan& plan, const Trace& trace = {});

}  // namespace claudefs::simulator
