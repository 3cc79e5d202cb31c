#include "simulator/cluster.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "base/log.h"
#include "cluster/enrolment.h"
#include "meta/names.h"
#include "meta/nodes.h"
#include "meta/service/trash_eviction.h"
#include "meta/steps.h"
#include "simulator/detail/image_kv.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;

namespace {
constexpr runtime::Duration kStartAgainAfter = 2s;  // like a service manager
constexpr runtime::Duration kScrubEvery = 1min;     // frequent, so that scrubbing meets all other activities
constexpr runtime::Duration kMergeAfter = 2s;       // for small fragments of directories
constexpr runtime::Duration kMergeLate = 1min;
constexpr runtime::Duration kTimeToGoBack = 10s;  // until upgraded servers use what is new
constexpr node::CopyPace kCopies{20s, 1min};      // so that objects can go soon
constexpr runtime::Duration kReduceAfter = 3s;    // short, so that chunks become deltas during a run
// Small, because there is little data: shards must still move to new servers.
constexpr double kBalanceTolerance = 0.0005;

bool has_bit(u32 set, u32 number) { return number < 32 && (set >> number & 1) != 0; }

std::string rack_of(const ClusterOptions& options, u32 server) {
  return options.racks == 0 ? "" : fmt::format("rack{}", server % options.racks);
}

std::string host_prefix(const ClusterOptions& options) {
  return options.site == 0 ? "" : fmt::format("site{}-", options.site);
}

cluster::ClusterSpec make_spec(const ClusterOptions& options) {
  cluster::ClusterSpec spec;
  spec.name = "simulated";
  spec.secret = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";
  for (std::size_t i = 0; i < spec.id.size(); ++i) spec.id[i] = static_cast<std::byte>(i + 1 + options.site);
  spec.shards = options.shards;
  spec.trash_hours = options.trash ? 24 : 0;
  for (u32 i = 0; i < options.servers; ++i)
    spec.nodes.push_back({NodeId{static_cast<u16>(i + 1)},
                          fmt::format("{}server{}:7000", host_prefix(options), i + 1), rack_of(options, i)});
  return spec;
}

sim::FaultOptions clocks_of(const ClusterOptions& options) {
  sim::FaultOptions out;
  out.clock_skew_max = options.clock_skew_max;
  out.clock_drift_max = options.clock_drift_max;
  return out;
}
}  // namespace

Cluster::Cluster(ClusterOptions options, const Cluster* neighbour)
    : options_(options),
      spec_(make_spec(options)),
      shared_world_(neighbour != nullptr ? neighbour->shared_world_
                                         : std::make_shared<sim::World>(options.seed, clocks_of(options))) {
  world_.faults().disk_bytes = options.server_bytes * 2;
  if (options_.tier) store_ = std::make_unique<SimulatedStore>(world_);
  for (u32 i = 0; i < options_.servers; ++i) add_machine();
  for (u32 i = 0; i < options_.clients; ++i) add_client();
}

Server& Cluster::add_machine() {
  servers_.push_back(std::make_unique<Server>());
  Server& server = *servers_.back();
  server.number = static_cast<u32>(servers_.size() - 1);
  server.machine = &world_.add_node(fmt::format("{}server{}", host_prefix(options_), servers_.size()));
  if (has_bit(options_.older_servers, server.number)) server.reads = 1;
  return server;
}

Server& Cluster::add_server() {
  Server& server = add_machine();
  server.wants_place = true;
  start_server(server);
  return server;
}

Client& Cluster::add_client() {
  clients_.push_back(std::make_unique<Client>());
  Client& client = *clients_.back();
  client.number = static_cast<u32>(clients_.size() - 1);
  client.machine = &world_.add_node(fmt::format("{}client{}", host_prefix(options_), clients_.size()));
  return client;
}

Cluster::~Cluster() {
  for (auto& client : clients_)
    if (client->machine->is_up()) crash_client(*client);
  for (auto& server : servers_)
    if (server->machine->is_up()) crash_server(*server);
}

void Cluster::watch_evictions(meta::OperationTable& table) {
  table.add_request(meta::EvictTrash::kKind, [this](const Buffer& body) {
    if (const Result<meta::EvictTrash> op = wire::decode<meta::EvictTrash>(body))
      for (const meta::TrashPlace place : op->places) evicted_.insert(place.inode);
    return meta::namespace_operations().decode(meta::EvictTrash::kKind, body);
  });
}

static void choose_reactors(sim::Node& machine, u32 max) {
  if (max > 1) machine.set_reactors(static_cast<unsigned>(machine.random().between(1, max)));
}

void Cluster::choose_transport(sim::Node& machine) {
  if (!options_.fabric) return;
  sim::attach_fabric(machine, machine.random().between(0, 7) == 0 ? nullptr : fabric_);
  runtime::Transport& transport = runtime::transport_of(machine);
  transport.options.encrypt = machine.random().between(0, 2) == 0;
  transport.min_bytes = 1_KiB;  // simulated files are small
}

void Cluster::start_server(Server& server) {
  if (!server.machine->is_up() && !server.bad_disks.empty()) {
    for (const std::string& disk : std::exchange(server.bad_disks, {})) server.machine->wipe_disk(disk);
    server.lacks_device = false;  // the operator pairs all empty devices, so none is missing afterwards
    world_.count_fault("data disk replaced");
    server.pairs_first = true;
  }
  if (!server.machine->is_up()) server.machine->restart();
  choose_reactors(*server.machine, options_.max_reactors);
  if (options_.server_reactors != 0) server.machine->set_reactors(options_.server_reactors);
  choose_transport(*server.machine);
  node::Options options;
  options.spec = spec_;
  options.self = id_of(server);
  options.directories = directories(server);
  options.size_bytes = options_.server_bytes;
  options.fast_bytes = options_.server_bytes / 2;
  options.raft_file_bytes = options_.raft_file_bytes;
  options.scrub_every = kScrubEvery;
  options.reduce_after = kReduceAfter;
  options.balance_tolerance = kBalanceTolerance;
  options.open_kv = [&server](runtime::Env& env, std::string directory) {
    return ImageKv::open_with_stalls(env, std::move(directory), &server.store_stalled);
  };
  if (options_.encrypted) options.keys.initial = node::KeySource::cluster_file;
  options.register_methods = [this, &server](node::Node& node, net::MethodTable& methods) {
    renewals_.watch(server, methods);
    watch_evictions(node.operations());
  };
  options.reads = server.reads;
  options.tls = server.reads == 1 ? net::Identity::Tls::off : tls();
  options.time_to_go_back = kTimeToGoBack;
  if (options_.tier) {
    options.object_store = [store = store_->open(*server.machine)] { return store; };
    options.tier = *options_.tier;
    options.copies = kCopies;
  }
  if (server.life % 2 == 1) options.index_check_wait = {};  // as with a large disk
  // Such a server begins with strip files, and has arena files beside them after a restart.
  server.machine->set_hole_punching(server.life != 0 || server.number % 3 != 1);
  if (options_.few_proposals) options.proposals_max = 2;
  if (options_.split_at != 0) {
    options.split.split_at = options.split.split_held_at = options_.split_at;
    options.split.merge_below = options_.split_at / 2 + 1;
    // An even `split_at` merges soon; an odd one hardly ever, so that split directories are emptied and
    // removed.
    options.split.quiet_for = options_.split_at % 2 == 0 ? kMergeAfter : kMergeLate;
  }
  server.started.reset();
  server.wanted = true;
  ++server.life;
  server.node = std::make_unique<node::Node>(*server.machine, std::move(options));
  server.scope = std::make_unique<runtime::Scope>(server.machine->executor());
  server.scope->spawn(boot(&server));
}

store::DeviceDirectories Cluster::directories(const Server& server) const {
  store::DeviceDirectories out;
  out.data = kDataDirectory;
  if (options_.fast_devices) out.fast = kFastDirectory;
  // Looks at the disk, like `claudefs server`, because disks may have been swapped.
  const std::vector<std::string> files = server.machine->file_names();
  const bool is_directory = std::ranges::any_of(
      files, [](const std::string& name) { return name.starts_with(std::string(kDataDirectory) + "/"); });
  const bool wants_device = options_.fast_devices && has_bit(options_.raw_servers, server.number);
  for (u32 disk = 2; disk <= options_.data_disks + (server.has_added_disk ? 1 : 0); ++disk)
    out.more.emplace_back(fmt::format("{}{}", kDataDirectory, disk));
  out.raw_data = server.machine->file_identity(kDataDirectory) != nullptr;
  if (!out.raw_data && !is_directory && wants_device) {
    server.machine->add_device(kDataDirectory, options_.server_bytes);
    out.raw_data = true;
  }
  return out;
}

std::vector<std::string> Cluster::devices() const {
  std::vector<std::string> out{kDataDirectory};
  if (options_.fast_devices) out.emplace_back(kFastDirectory);
  for (u32 disk = 2; disk <= options_.data_disks; ++disk)
    out.push_back(fmt::format("{}{}", kDataDirectory, disk));
  return out;
}

void Cluster::wipe_server(Server& server, const std::string& directory) {
  server.machine->wipe_disk(directory);
  server.lacks_device = server.lacks_device || !directory.empty();
  if (directory.empty()) server.lacks_device = false;
}

void Cluster::wipe_log(Server& server) { server.machine->wipe_disk(directories(server).raft()); }

runtime::Task<void> Cluster::boot(Server* server) {
  Result<void> paired;
  if (std::exchange(server->pairs_first, false)) {
    const store::Owner owner{spec_.id, id_of(*server)};
    paired = co_await store::pair_devices(*server->machine, directories(*server), owner).result();
    if (!paired)
      log::info("simulator", "devices are not paired",
                {log::kv("server", server->number + 1), log::kv("error", paired.error().to_string())});
  }
  Result<void> placed;
  if (server->wants_place) placed = co_await find_place(server).result();
  server->wants_place = !placed;
  if (placed)
    server->started = co_await server->node->start().result();
  else
    server->started = placed;
  if (*server->started) {
    // A server with several data disks goes on without one, and says so. Its operator replaces that disk.
    const std::string home = server->node->options().directories.home().path;
    for (const node::Device& device : server->node->devices()) {
      if (options_.data_disks == 1 || device.fault.empty() || device.directory == home) continue;
      server->lacks_device = false;
      server->bad_disks.push_back(device.directory);
    }
    server->missed_nothing = server->missed_nothing || std::exchange(server->lacks_device, false);
    if (on_serving_) world_.after(0ns, on_serving_);
    co_return;
  }
  // One device is lost and another one damaged. Then it is --pair-devices that tells the operator what to do.
  if (!paired && paired.error().code == Errc::corrupt) server->started = paired;
  world_.count_fault("start failed");
  log::info("simulator", "a server does not start",
            {log::kv("server", server->number + 1), log::kv("error", server->started->error().to_string())});
  world_.after(kStartAgainAfter,
               [this, number = server->number, life = server->life] { start_again(number, life); });
}

// Does the same as `claudefs cluster add-node`, twice, like an operator who is not sure.
runtime::Task<Result<void>> Cluster::find_place(Server* server) {
  const std::unique_ptr<net::Client> rpc =
      net::Client::create(*server->machine, {spec_.id, NodeId{}, spec_.secret});
  const std::unique_ptr<cluster::Router> router =
      cluster::Router::create(*server->machine, *rpc, mount_settings("").seeds);
  const meta::AddNode op{fmt::format("{}:7000", server->machine->name()), rack_of(options_, server->number)};
  for (int i = 0; i < 2; ++i) {
    const meta::AddNodeReply added = co_await router->call(ShardId{0}, op);
    if (added.id != id_of(*server))
      co_return fail(Errc::exists, fmt::format("server {} got number {}", server->number + 1, added.id));
  }
  co_return Result<void>();
}

void Cluster::start_again(u32 number, u64 life) {
  Server& server = *servers_[number];
  if (!server.wanted || server.life != life) return;
  const Errc why = server.started && !*server.started ? server.started->error().code : Errc::ok;
  crash_or_kill_server(server);
  // The operator does what the error message says.
  if (why == Errc::corrupt) wipe_server(server);
  // A flipped bit in an empty raw device makes it look used.
  if (why == Errc::invalid_argument && directories(server).raw_data)
    server.machine->wipe_disk(kDataDirectory);
  if (why == Errc::not_found && devices().size() > 1) {
    world_.count_fault("device replaced");
    server.lacks_device = false;
    server.pairs_first = true;
  }
  start_server(server);
}

static void destroy_process(Server& server) {
  server.wanted = false;
  server.scope.reset();
  server.node.reset();
  server.started.reset();
}

void Cluster::crash_server(Server& server) {
  server.machine->crash();
  destroy_process(server);
}

void Cluster::crash_or_kill_server(Server& server) {
  if (!options_.kills || server.machine->random().next() % 2 == 0) return crash_server(server);
  server.machine->kill();
  destroy_process(server);
}

void Cluster::start_client(Client& client, std::function<void(Client&)> on_ready) {
  if (!client.machine->is_up()) client.machine->restart();
  choose_reactors(*client.machine, options_.max_reactors);
  choose_transport(*client.machine);
  client::ClusterMount::Settings settings =
      mount_settings(options_.second_volume ? kSecondVolume : meta::kDefaultVolumeName, names_of(client));
  settings.connect_within = 10min;
  if (has_bit(options_.disk_caches, client.number))
    client.disk_cache =
        data::DiskCache::create(*client.machine, {.path = "cache", .bytes = 16_MiB, .slot_bytes = 4_MiB});
  settings.chunks.disk = client.disk_cache.get();
  if (store_ && !client.signed_gets) client.signed_gets = store_->open_signed_gets(*client.machine);
  settings.chunks.signed_gets = client.signed_gets.get();
  ++client.life;
  client.mount = std::make_unique<client::ClusterMount>(*client.machine, std::move(settings));
  client.scope = std::make_unique<runtime::Scope>(client.machine->executor());
  client.scope->spawn(boot(&client, std::move(on_ready)));
  if (client.disk_cache) client.scope->spawn(client.disk_cache->start());
}

client::ClusterMount::Settings Cluster::mount_settings(std::string volume, client::NameSync names) const {
  client::ClusterMount::Settings settings;
  settings.identity = {spec_.id, NodeId{}, spec_.secret};
  settings.identity.tls = tls();
  if (options_.enrolled && !volume.empty()) {  // administration has the secret
    const net::Subject client{.kind = net::Subject::Kind::client,
                              .node = {},
                              .client = cluster::kClientIdLimit,
                              .rights = "name=simulated&root"};
    settings.identity.enrolled = std::make_shared<const net::Credentials>(
        net::Authority::of(spec_.id, spec_.secret).issue_own(client));
    settings.identity.secret.clear();
  }
  // Operators also list the new nodes, in case all the original ones are down.
  for (const auto& server : servers_)
    if (!server->wants_place) settings.seeds.push_back(fmt::format("{}:7000", server->machine->name()));
  settings.chunks.cache_bytes = 1_MiB;
  settings.files.long_read_bytes = 1;  // files are small, and seldom read in order
  settings.files.large_chunks_from = 1_MiB;
  settings.files.volume = std::move(volume);
  settings.files.names = names;
  settings.files.random_delegation = options_.random_delegation;
  settings.files.overtaken_after = 24h;  // the oracle knows one order of a client's changes
  settings.files.replay = false;         // and a replay changes that order; OutageJob judges replays
  if (options_.flush_run_bytes != 0) settings.files.flush_run_bytes = options_.flush_run_bytes;
  return settings;
}

InodeId Cluster::root() const {
  const VolumeId first{meta::kDefaultVolume.value + 1};
  return options_.second_volume ? meta::volume_root_id(first, 0, options_.shards) : meta::kRootInode;
}

runtime::Task<void> Cluster::make_second_volume(Client* client) {
  client::ClusterMount mount(*client->machine, mount_settings(""));
  if (co_await mount.start().result())
    (void)co_await mount.files().create_volume(kSecondVolume, options_.second_policy).result();
  (void)co_await mount.stop().result();
}

runtime::Task<void> Cluster::boot(Client* client, std::function<void(Client&)> on_ready) {
  for (;;) {
    const Result<void> started = co_await client->mount->start().result();
    if (started) break;
    (void)co_await client->mount->stop().result();
    if (options_.second_volume && started.error().code == Errc::not_found)
      co_await make_second_volume(client);
    co_await client->machine->executor().sleep(1s);
  }
  client->kernel = std::make_unique<Kernel>(*client->machine, client->mount->files(), options_.kernel_pages);
  client->ready = true;
  on_ready(*client);
}

void Cluster::crash_client(Client& client) {
  client.ready = false;
  client.machine->crash();
  client.scope.reset();
  client.kernel.reset();
  client.mount.reset();
  client.disk_cache.reset();
}

bool Cluster::all_serve() const {
  return std::all_of(servers_.begin(), servers_.end(), [](const auto& server) { return server->serves(); });
}

bool Server::leads(ShardId shard) const { return node->partitions().of(shard).shards().leads(shard); }

meta::ShardMachine* Cluster::machine(Server& server, ShardId shard) {
  return server.serves() ? server.node->partitions().of(shard).shards().machine(shard) : nullptr;
}

}  // namespace claudefs::simulator
