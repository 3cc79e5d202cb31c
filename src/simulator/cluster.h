// A whole cluster in one simulated world: servers and clients, each with the production code on a machine of
// its own. Call all functions from outside the machines' coroutines: between runs, or from World::after.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/cluster_mount.h"
#include "data/disk_cache.h"
#include "node/node.h"
#include "runtime/scope.h"
#include "sim/fabric.h"
#include "sim/node.h"
#include "simulator/kernel.h"
#include "simulator/object_store.h"
#include "simulator/renewal_oracle.h"

namespace claudefs::simulator {

struct ClusterOptions {
  u64 seed = 0;
  u32 servers = 3;
  u32 clients = 3;
  u16 shards = 8;
  bool kernel_pages = true;  // clients cache pages and attributes (kernel.h)
  u8 racks = 0;              // servers are assigned to racks in turn; 0: servers have no rack labels
  runtime::Duration clock_skew_max{0};
  u32 clock_drift_max = 0;     // millionths
  bool second_volume = false;  // clients mount kSecondVolume, which the first of them creates
  meta::PolicyChange second_policy;
  bool trash = false;  // unlinked files stay in the trash for a day
  // Servers accept only two commands per shard at once, so clients often have to wait.
  bool few_proposals = false;
  u64 split_at = 0;           // entries at which directories are split; 0: as in production
  bool fast_devices = false;  // servers have two: kDataDirectory and kFastDirectory, on the same disk
  u32 raw_servers = 0;  // bit set of the servers whose kDataDirectory is a raw device; needs fast_devices
  u32 data_disks = 1;   // of each server; the further ones are "data2" and so on
  u64 server_bytes = 2_GiB;     // per server; the size of its journal is in proportion
  u64 raft_file_bytes = 1_MiB;  // of a server's Raft log
  u32 older_servers = 0;        // bit set of the servers that begin with the first release
  // Clients write a sequential stream back as soon as it has this length; 0: as in production.
  u64 flush_run_bytes = 0;
  bool random_delegation = false;
  u32 max_reactors = 1;  // each start of a server or client takes a random number up to this
  std::optional<sim::FabricFaults> fabric;  // most processes have RDMA, with these faults during chaos
  u32 fast_names = 0;                       // bit set of the clients that mount with NameSync::fast
  bool kills = false;     // half of the times a server ends, its machine keeps running (sim::Node::kill)
  u32 disk_caches = 0;    // bit set of the clients that have one, on a disk with the world's faults
  bool tls = false;       // servers of the first release do not know it
  bool enrolled = false;  // clients have certificates, and not the secret
  std::optional<data::TierPace> tier;  // there is an object store, which gets cold segments at this pace
  bool encrypted = false;              // empty servers encrypt their Raft logs from the start
  u8 site = 0;                         // tells clusters of one world apart
  u32 server_reactors = 0;             // replaces the random number, unless it is 0
};

inline constexpr const char* kSecondVolume = "second";
inline constexpr const char* kDataDirectory = "data";
inline constexpr const char* kFastDirectory = "fast";

// A machine that runs one server process.
struct Server {
  u32 number = 0;  // from 0; its NodeId is one more
  sim::Node* machine = nullptr;
  std::unique_ptr<node::Node> node;
  std::unique_ptr<runtime::Scope> scope;
  bool wanted = false;                  // should run: it is restarted if a start fails
  std::optional<Result<void>> started;  // the outcome of the start
  u64 life = 0;                         // number of starts
  u32 reads = store::kNewestFormat;     // node::Options::reads: 1 stands for the first release
  bool lacks_device = false;            // one of its devices is lost, and it has not reported that yet
  bool missed_nothing = false;          // it began to serve although a device was lost
  std::vector<std::string> bad_disks;   // those that its operator replaces before the next start
  bool has_added_disk = false;          // one more than ClusterOptions::data_disks, from its next start
  bool pairs_first = false;             // its operator has replaced the lost device with an empty one
  bool wants_place = false;             // its operator must add it to the cluster before it starts
  bool store_stalled = false;           // see store::Kv::is_stalled
  bool serves() const { return started && *started; }
  bool leads(ShardId shard) const;  // it must serve
};

// A machine that runs one client process.
struct Client {
  u32 number = 0;
  sim::Node* machine = nullptr;
  std::unique_ptr<data::DiskCache> disk_cache;       // or nullptr
  std::unique_ptr<objects::SignedGets> signed_gets;  // likewise
  std::unique_ptr<client::ClusterMount> mount;
  std::unique_ptr<Kernel> kernel;
  std::unique_ptr<runtime::Scope> scope;  // for everything that runs on it, its operations included
  bool ready = false;
  u64 life = 0;
  client::FileSystem& files() {
    mount->files().lending().settle();  // as a mount does for each request
    return mount->files();
  }
};

class Cluster {
 public:
  // With a `neighbour`, this is another site in its world.
  explicit Cluster(ClusterOptions options, const Cluster* neighbour = nullptr);
  ~Cluster();
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;

  sim::World& world() { return world_; }
  const ClusterOptions& options() const { return options_; }
  const cluster::ClusterSpec& spec() const { return spec_; }
  std::vector<std::unique_ptr<Server>>& servers() { return servers_; }
  std::vector<std::unique_ptr<Client>>& clients() { return clients_; }
  SimulatedStore* store() { return store_.get(); }  // nullptr: it has none

  // Adds a server to the running cluster, on a new machine; it starts with the original cluster file. Add one
  // at a time, because each takes the next number.
  Server& add_server();
  void start_server(Server& server);
  void set_server_reactors(u32 count) { options_.server_reactors = count; }  // for later starts
  void crash_server(Server& server);                                         // does not restart it
  void crash_or_kill_server(Server& server);                                 // see ClusterOptions::kills
  // Erases the whole disk of a server that is down, or only one of its devices.
  void wipe_server(Server& server, const std::string& directory = {});
  void wipe_log(Server& server);             // the Raft log alone
  std::vector<std::string> devices() const;  // of each server; one is "data", without `fast_devices` the home
  void restart_server(Server& server) {
    if (server.machine->is_up()) crash_or_kill_server(server);
    start_server(server);
  }
  // `on_ready` runs when the client has a session. It may spawn coroutines on the client's scope.
  void start_client(Client& client, std::function<void(Client&)> on_ready);
  void crash_client(Client& client);
  Client& add_client();  // on a new machine, not started
  // `action` is called whenever a server begins to serve.
  void on_serving(std::function<void()> action) { on_serving_ = std::move(action); }

  // The root of the volume that clients mount.
  InodeId root() const;
  client::ClusterMount::Settings mount_settings(std::string volume,
                                                client::NameSync names = client::NameSync::sync) const;
  bool has_fast_names(const Client& client) const {
    return client.number < 32 && (options_.fast_names >> client.number & 1) != 0;
  }
  net::Identity::Tls tls() const {
    return options_.tls ? net::Identity::Tls::offered : net::Identity::Tls::off;
  }
  client::NameSync names_of(const Client& client) const {
    return has_fast_names(client) ? client::NameSync::fast : client::NameSync::sync;
  }

  // True if a quota at its limit has chosen this file to leave the trash early.
  bool is_evicted(InodeId file) const { return evicted_.contains(file); }

  sim::FabricSwitch& fabric() { return *fabric_; }
  const RenewalOracle& renewals() const { return renewals_; }
  bool all_serve() const;
  // The replica of a shard at a server; nullptr if the server has none or does not serve.
  meta::ShardMachine* machine(Server& server, ShardId shard);

 private:
  runtime::Task<void> boot(Server* server);
  Server& add_machine();
  void choose_transport(sim::Node& machine);
  void watch_evictions(meta::OperationTable& table);
  static NodeId id_of(const Server& server) { return NodeId{static_cast<u16>(server.number + 1)}; }
  // Adds a raw device if the server needs one and has none.
  store::DeviceDirectories directories(const Server& server) const;
  runtime::Task<void> boot(Client* client, std::function<void(Client&)> on_ready);
  runtime::Task<void> make_second_volume(Client* client);
  void start_again(u32 number, u64 life);
  runtime::Task<Result<void>> find_place(Server* server);

  ClusterOptions options_;
  cluster::ClusterSpec spec_;
  std::shared_ptr<sim::World> shared_world_;
  sim::World& world_ = *shared_world_;
  std::unique_ptr<SimulatedStore> store_;
  std::shared_ptr<sim::FabricSwitch> fabric_ = std::make_shared<sim::FabricSwitch>();
  std::function<void()> on_serving_;
  std::set<InodeId> evicted_;
  RenewalOracle renewals_{*this};
  std::vector<std::unique_ptr<Server>> servers_;
  std::vector<std::unique_ptr<Client>> clients_;
};

}  // namespace claudefs::simulator
