// One node of a cluster: starts the stores, consensus, metadata, data plane and RPC server in their order and
// connects them. The server process runs one node; the simulator runs many in one world.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "cluster/membership.h"
#include "data/node_service.h"
#include "meta/shard_service.h"
#include "node/data_disks.h"
#include "node/enroller.h"
#include "node/founding.h"
#include "node/key_service.h"
#include "node/level_keeper.h"
#include "node/metadata_copier.h"
#include "node/node_reactors.h"
#include "node/object_store_keeper.h"
#include "node/partitions.h"
#include "qos/service.h"
#include "raft/host.h"
#include "site/service.h"
#include "store/devices.h"
#include "store/kv.h"

namespace claudefs::node {

class Node;

struct Options {
  cluster::ClusterSpec spec;
  NodeId self{};
  std::string listen;                        // HOST:PORT; empty: at the node's own address
  std::vector<std::string> extra_addresses;  // HOST:PORT each, for strips
  store::DeviceDirectories directories;
  u64 size_bytes = 0;       // how much each data disk may hold; 0: all that it has
  u64 fast_bytes = 0;       // the same for `fast`
  u64 raft_file_bytes = 0;  // size of each file of the Raft log; 0: a share of the disk
  runtime::Duration scrub_every = data::kScrubEvery;    // how often the node reads all that it holds
  runtime::Duration reduce_after = data::kReduceAfter;  // see data/node_service.h
  double balance_tolerance = data::kBalanceTolerance;   // see data/node_service.h
  u64 repair_rate = 0;                                  // see data/node_service.h
  meta::SplitPolicy split;
  std::size_t proposals_max = raft::HostOptions().proposals_max;  // under way in one shard; then clients wait
  // The newest format of stored data that this node reads. Tests set 1 to let it act like the first release.
  u32 reads = store::kNewestFormat;
  net::Identity::Tls tls = net::Identity::Tls::offered;
  runtime::Duration time_to_go_back = kTimeToGoBack;       // to the older release, after an upgrade
  runtime::Duration listen_for_others = kListenForOthers;  // before a single node begins a cluster
  runtime::Duration index_check_wait = store::kIndexCheckWait;
  // Opens the metadata store in a directory that it makes for it.
  using OpenKv = std::function<runtime::Task<Result<std::unique_ptr<store::Kv>>>(runtime::Env& env,
                                                                                 std::string directory)>;
  OpenKv open_kv;
  OpenKv open_kv_read_only;  // changes no file; empty: `open_kv` changes none either
  KeyOptions keys;           // `open_kv` should use their cipher
  // How this node reaches an object store. Empty: it uses none, as in the simulator.
  OpenHttp open_http;
  OwnStoreCredentials store_credentials;  // empty: the cluster's
  // Replaces the object store that the cluster's settings name. For tests.
  data::ObjectStoreNow object_store;
  data::TierPace tier;
  CopyPace copies;                      // of the metadata, in the object store
  std::function<u64()> resident_bytes;  // memory of the process, for the statistics; may be empty
  // Registers further methods besides the node's own; may be empty.
  std::function<void(Node&, net::MethodTable&)> register_methods;
};

// Chooses RocksDB with default sizes, under keys that the cluster file wraps.
void use_encrypted_rocks(Options& options);

// Adds the operations of all modules.
void register_operations(meta::OperationTable& table);

class Node {
 public:
  Node(runtime::Env& env, Options options);
  // Without stop() this is a crash, as in the simulator. In production await stop() first.
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // Recovers what the directories hold, then serves. Errors name the directory, address or file at fault.
  // After an error call stop() and destroy the node.
  runtime::Task<Result<void>> start();
  // Makes all state durable and ends. May be called after a start that failed.
  runtime::Task<void> stop();

  const Options& options() const { return options_; }
  runtime::Env& env() { return env_; }
  std::string address() const;  // after start()
  // The address of any node, as far as this node knows it. Other tasks may ask for its own from start() on.
  std::string address_of(NodeId node) const;
  const cluster::NodeMap& node_map() const { return nodes_->map(); }  // after start()
  bool requires_tls() const { return options_.spec.tls_only || node_map().tls_only; }
  cluster::NodeStats stats() const;
  std::vector<Device> devices() const;
  // Another number after each start, and after a disk was taken out: then others must check what is here.
  u64 incarnation() const { return incarnation_ + (data_disks_ ? data_disks_->taken_out() : 0); }
  std::size_t connections() const;
  raft::Host& raft() { return *raft_; }
  const raft::Host& raft() const { return *raft_; }
  meta::OperationTable& operations() { return table_; }
  Partitions& partitions() { return *partitions_; }
  meta::ShardService& service() {
    return partitions_->main().shards();
  }  // the main reactor's: it has shard 0
  const cluster::Membership& membership() const { return *membership_; }
  KeyService& keys() { return keys_; }
  cluster::Router& router() { return partitions_->main().router(); }  // after start()
  net::Client& rpc() { return *client_; }                             // after start()
  store::Journal& journal() { return *journal_; }
  store::ShardStore& shards() { return *data_disks_->shards(); }
  data::NodeService& data() const { return partitions_->main().node_data(); }
  const qos::Service& qos() const { return partitions_->main().qos(); }
  const ObjectStoreKeeper& object_store() const { return *object_store_; }
  const MetadataCopier* copier() const { return copier_.get(); }  // nullptr: it copies nothing
  // The time on which the cluster agrees.
  cluster::AgreedClock& clock() { return *clock_; }
  // How far the newest stamp in the node's shards is ahead of that time. Stamps do not advance until the time
  // has reached them.
  runtime::Duration stamps_ahead() const;
  u32 format() const { return *format_; }  // of its directories
  u32 level() const { return levels_->level(); }

 private:
  net::Identity identity(const NodeReactor& reactor) const;
  void publish_view();
  store::Owner owner() const { return {options_.spec.id, options_.self, options_.reads}; }
  runtime::Task<Result<void>> raise_format(u32 format);
  void keep_level();
  runtime::Task<Result<void>> open_stores();
  runtime::Task<Result<void>> size_devices();
  u64 log_bytes() const;         // of journal, Raft log and metadata, on the home
  u64 log_bytes_wanted() const;  // how much more room they need there
  std::string fault_of(store::DeviceClass device) const;
  runtime::Task<Result<void>> watch_disks();
  runtime::Task<void> watch_data_path(std::size_t position);
  runtime::Task<void> watch_home_paths();
  runtime::WallTime last_stamp() const;
  runtime::Task<Result<void>> start_services();
  runtime::Task<Result<void>> start_serving();
  runtime::Task<Result<void>> open_raft();
  void create_partitions();
  void add_alerts(std::vector<cluster::Alert>& out);
  bool is_stuck() const;        // one of its reactors is blocked
  bool is_space_short() const;  // true if shards fill any node that is up
  cluster::Heartbeat heartbeat() const;
  std::vector<data::ScrubFile> files_to_scrub();

  // In the order of construction; destroyed in reverse.
  runtime::Env& env_;
  Options options_;
  std::shared_ptr<cluster::AgreedClock> clock_;
  meta::OperationTable table_;
  store::Devices devices_;
  u64 fast_total_ = 0;  // 0: there is no fast device
  u64 journal_bytes_ = 0;
  u64 raft_file_bytes_ = 0;
  const u64 incarnation_;
  const std::shared_ptr<Strangers> strangers_ = std::make_shared<Strangers>();  // shared with connections
  const std::shared_ptr<std::atomic<u32>> format_ = std::make_shared<std::atomic<u32>>(1);
  KeyService keys_{*this};
  std::unique_ptr<store::Kv> kv_;
  std::unique_ptr<store::Kv> strip_rows_;  // the view of the strip index; null with one reactor
  std::shared_ptr<cluster::NodeList> nodes_;
  std::unique_ptr<store::Journal> journal_;
  std::unique_ptr<DataDisks> data_disks_;
  NodeReactors reactors_{env_, [this](const NodeReactor& reactor) { return identity(reactor); }};
  net::MethodTable& methods_ = reactors_.main().methods;
  const std::unique_ptr<net::Client>& client_ = reactors_.main().client;
  const std::unique_ptr<net::Server>& server_ = reactors_.main().server;
  std::unique_ptr<Founding> founding_;
  std::unique_ptr<raft::Host> raft_;
  std::unique_ptr<StoreLender> store_lender_;
  std::unique_ptr<Partitions> partitions_;
  std::unique_ptr<ObjectStoreKeeper> object_store_;
  std::shared_ptr<MetadataCopier> copier_;  // nullptr: this node uses no object store
  std::unique_ptr<Enroller> enroller_;
  std::unique_ptr<site::Service> sites_;
  std::unique_ptr<DiskWatch> fast_watch_;  // nullptr: there is no fast device
  std::unique_ptr<cluster::Membership> membership_;
  std::shared_ptr<LevelKeeper> levels_;
  std::optional<runtime::Scope> background_;
};

}  // namespace claudefs::node
