#include "simulator/chaos.h"

#include <array>

#include <fmt/format.h>

#include "meta/data_path.h"
#include "meta/nodes.h"
#include "meta/remove_node.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;

namespace {
constexpr u32 kFirstHandover = 1'000'000;  // hand-overs have numbers from here on among a round's faults
constexpr u32 kFirstMove = 3'000'000;
constexpr u32 kFirstFilling = 4'000'000;
constexpr u32 kFirstNewServer = 5'000'000;
constexpr u32 kWrongClock = 6'000'000;
constexpr u32 kFirstDrain = 7'000'000;
constexpr u32 kFirstVisitor = 8'000'000;
constexpr u32 kFirstStoreTrouble = 9'000'000;
constexpr u32 kFirstGateway = 10'000'000;
constexpr u32 kFirstNfsUser = 11'000'000;
constexpr u32 kPowerCut = 12'000'000;
constexpr u32 kFirstJob = 13'000'000;
constexpr u32 kFirstReplicas = 14'000'000;
constexpr u32 kFirstDataPath = 15'000'000;

runtime::Task<void> change_members(raft::Host* host, ShardId shard, std::vector<NodeId> members) {
  (void)co_await host->change_members(shard, std::move(members), {}, 20s).result();
}
void block_reactors(Server& server, runtime::Duration time, sim::RandomStream& random) {
  const unsigned reactors = server.serves() ? server.machine->reactors() : 1;
  if (reactors == 1 || random.between(0, 3) == 0) return server.machine->block(time);
  server.machine->block_reactor(static_cast<unsigned>(random.between(0, reactors - 1)), time);
}
runtime::Task<void> drain_node(meta::ShardService* service, meta::DrainNode op) {
  (void)co_await service->call_op(ShardId{0}, op).result();
}
template <class Op>
runtime::Task<void> change_setting(meta::ShardService* service, Op op) {
  (void)co_await service->call_op(ShardId{0}, op).result();
}
}  // namespace

std::string_view name_of(FaultKind kind) {
  static constexpr std::array<std::string_view, kFaultKinds> kNames{"crash one server",
                                                                    "crash all servers",
                                                                    "crash loop",
                                                                    "pause",
                                                                    "isolate server",
                                                                    "cut one way",
                                                                    "split",
                                                                    "clog",
                                                                    "reset",
                                                                    "crash client",
                                                                    "isolate client",
                                                                    "pause client",
                                                                    "wipe victim disk",
                                                                    "failing flush",
                                                                    "flipped bits",
                                                                    "blackout",
                                                                    "cut from servers",
                                                                    "lost replies",
                                                                    "slow server",
                                                                    "clock set",
                                                                    "crash, then wipe victim disk",
                                                                    "cut client from all but one"};
  return kNames[static_cast<std::size_t>(kind)];
}

void Chaos::after(runtime::Duration delay, std::function<void()> action) {
  cluster_.world().after(delay, [this, serial = round_serial_, action = std::move(action)] {
    if (serial == round_serial_) action();
  });
}

void Chaos::begin_round(u32 round) {
  ++round_serial_;
  round_ends_ = cluster_.world().now() + plan_.round_time;
  cluster_.world().faults() = plan_.faults;
  cluster_.fabric().faults = plan_.cluster.fabric.value_or(sim::FabricFaults());
  if (plan_.victim) cluster_.servers()[*plan_.victim]->machine->set_disk_faults(plan_.damage);
  for (u32 index = 0; index < plan_.faults_most; ++index) {
    sim::RandomStream random(plan_.seed, "scheduled fault", (u64{round} << 32) | index);
    const auto kind = static_cast<FaultKind>(random.between(0, kFaultKinds - 1));
    const runtime::Duration at = random.between_times(0s, plan_.round_time);
    if ((plan_.fault_kinds & (1u << static_cast<u32>(kind))) == 0) continue;
    if (plan_.skip_faults.contains({round, index})) continue;
    after(at, [this, kind, random, round, index] {
      report_.faults_begun.emplace_back(round, index);
      strike(kind, random);
    });
  }
  strike_often(round, "hand-over", kFirstHandover, plan_.handovers, &Chaos::hand_over);
  strike_often(round, "move", kFirstMove, plan_.moves, &Chaos::move_shard);
  strike_often(round, "filling", kFirstFilling, plan_.fillings, &Chaos::fill_disk);
  strike_often(round, "new server", kFirstNewServer, round < plan_.new_servers ? 1 : 0, &Chaos::add_server);
  strike_often(round, "drain", kFirstDrain, plan_.new_servers != 0 ? 3 : 0, &Chaos::drain_server);
  strike_often(round, "replicas", kFirstReplicas, plan_.replica_changes, &Chaos::change_replicas);
  const bool is_upgraded = plan_.cluster.older_servers != 0 && round != 0;
  strike_often(round, "data path", kFirstDataPath, is_upgraded ? 3 : 0, &Chaos::change_data_path);
  strike_often(round, "visitor", kFirstVisitor, plan_.visitors, &Chaos::admit_visitor);
  strike_often(round, "gateway", kFirstGateway, plan_.gateways, &Chaos::end_gateway);
  strike_often(round, "nfs user", kFirstNfsUser, plan_.nfs_users, &Chaos::begin_nfs);
  strike_often(round, "job", kFirstJob, plan_.jobs, &Chaos::begin_job);
  if (cluster_.store() != nullptr) cluster_.store()->set_faults(plan_.store_faults);
  strike_often(round, "store trouble", kFirstStoreTrouble, plan_.store_troubles, &Chaos::trouble_store);
  strike_often(round, "power cut", kPowerCut, plan_.power_cut ? 1 : 0, &Chaos::cut_power);
  strike_often(round, "wrong clock", kWrongClock, round == 0 && plan_.wrong_clock ? 1 : 0,
               &Chaos::set_clock_days_off);
}

void Chaos::strike_often(u32 round, std::string_view stream, u32 first, u32 count,
                         void (Chaos::*what)(sim::RandomStream)) {
  for (u32 index = 0; index < count; ++index) {
    sim::RandomStream random(plan_.seed, stream, (u64{round} << 32) | index);
    const std::pair<u32, u32> id{round, first + index};
    const runtime::Duration at = random.between_times(0s, plan_.round_time);
    if (plan_.skip_faults.contains(id)) continue;
    after(at, [this, random, id, what] {
      report_.faults_begun.push_back(id);
      (this->*what)(random);
    });
  }
}

void Chaos::add_server(sim::RandomStream) {
  cluster_.world().count_fault("new server");
  workload_.note(fmt::format("NEW     server {}", cluster_.add_server().number + 1));
}

// An operator has a node emptied, or uses it again. It is refused where too few others are left.
void Chaos::drain_server(sim::RandomStream random) {
  const Server& node = *cluster_.servers()[random.between(0, cluster_.servers().size() - 1)];
  const bool drain = random.between(0, 3) != 0;
  for (const auto& asked : cluster_.servers()) {
    if (!asked->serves()) continue;
    cluster_.world().count_fault(drain ? "drain" : "use again");
    workload_.note(fmt::format("{} server {}", drain ? "DRAIN  " : "USE    ", node.number + 1));
    const meta::DrainNode op{NodeId{static_cast<u16>(node.number + 1)}, drain, false};
    return asked->scope->spawn(drain_node(&asked->node->service(), op));
  }
}

void Chaos::change_replicas(sim::RandomStream random) {
  const meta::SetMetadataReplicas op{random.between(0, 3) != 0 ? u8{5} : u8{3}};
  for (const auto& asked : cluster_.servers()) {
    if (!asked->serves()) continue;
    cluster_.world().count_fault("replicas changed");
    workload_.note(fmt::format("REPLICAS {}", op.replicas));
    return asked->scope->spawn(change_setting(&asked->node->service(), op));
  }
}

// The operator of an upgraded cluster chooses the new formats, which then mix with the stored ones.
void Chaos::change_data_path(sim::RandomStream random) {
  const bool bypasses_tls = random.between(0, 3) != 0;
  const meta::SetDataPath op{random.coin() ? meta::kLargeDataLevel : meta::kDataPathLevel, bypasses_tls};
  for (const auto& asked : cluster_.servers()) {
    if (!asked->serves()) continue;
    cluster_.world().count_fault("data path changed");
    workload_.note(fmt::format("DATA PATH level {}, strips {} TLS", *op.min_client_level,
                               *op.strips_bypass_tls ? "outside" : "in"));
    return asked->scope->spawn(change_setting(&asked->node->service(), op));
  }
}

// Its leave ends by a server's clock only where these are right.
void Chaos::admit_visitor(sim::RandomStream random) {
  const bool clocks_are_set =
      plan_.wrong_clock || (plan_.fault_kinds & (1u << static_cast<u32>(FaultKind::jump_clock))) != 0;
  const runtime::Duration time = 1s * static_cast<i64>(random.between(1, 20));
  const auto end = clocks_are_set || random.coin() ? Visitors::End::revoked : Visitors::End::certificate_ends;
  cluster_.world().count_fault(end == Visitors::End::revoked ? "client revoked" : "certificate ends");
  visitors_.admit(random, time, end);
}

void Chaos::end_gateway(sim::RandomStream random) {
  cluster_.world().count_fault("gateway ends with locks");
  gateways_.begin(random);
}

void Chaos::begin_nfs(sim::RandomStream random) {
  cluster_.world().count_fault("client of NFS");
  nfs_users_.begin(random);
}

void Chaos::begin_job(sim::RandomStream random) {
  cluster_.world().count_fault("job");
  jobs_.begin(random);
}

void Chaos::trouble_store(sim::RandomStream random) {
  // Short and long times are equally frequent. One of eight lasts for the rest of the round.
  const runtime::Duration drawn = random.between_times(1s, 2s) * (i64{1} << random.between(0, 8));
  const runtime::Duration time = random.between(0, 7) == 0 ? plan_.round_time : drawn;
  SimulatedStore& store = *cluster_.store();
  if (random.between(0, 3) == 0)
    store.refuse_all(time);
  else
    store.go_out(time);
  workload_.note(fmt::format("STORE   {} for {} ms", store.state(), time / 1ms));
}

// The error is larger than the time for which removed files stay in the trash.
void Chaos::set_clock_days_off(sim::RandomStream random) {
  const runtime::Duration days = random.between_times(48h, 96h);
  const bool ahead = random.coin();
  cluster_.world().count_fault("clock days off");
  workload_.note(fmt::format("FAULT   server {}'s clock is {} h {}", *plan_.wrong_clock + 1, days / 1h,
                             ahead ? "ahead" : "behind"));
  cluster_.servers()[*plan_.wrong_clock]->machine->jump_clock(ahead ? days : -days);
}

// Moves a shard to any three servers. If the leader dies meanwhile, the change of members stays unfinished.
void Chaos::move_shard(sim::RandomStream random) {
  const ShardId shard{static_cast<u16>(random.between(0, plan_.cluster.shards - 1))};
  std::vector<NodeId> members;
  for (const auto& server : cluster_.servers())
    if (server->number < plan_.cluster.servers || server->serves())
      members.push_back(NodeId{static_cast<u16>(server->number + 1)});
  while (members.size() > 3)
    members.erase(members.begin() + static_cast<std::ptrdiff_t>(random.between(0, members.size() - 1)));
  for (const auto& server : cluster_.servers()) {
    if (!server->serves() || !server->leads(shard)) continue;
    cluster_.world().count_fault("shard moves");
    workload_.note(
        fmt::format("MOVE    shard {} to servers {}, {}, {}", shard, members[0], members[1], members[2]));
    const unsigned reactor = net::reactor_of(net::partition_of(shard), server->machine->reactors());
    runtime::Task<void> move = change_members(&server->node->raft(), shard, std::move(members));
    if (reactor == 0) return server->scope->spawn(std::move(move));
    return runtime::reactors_of(*server->machine).at(reactor)->spawn(std::move(move));
  }
}

void Chaos::fill_disk(sim::RandomStream random) {
  sim::Node* machine = cluster_.servers()[*plan_.victim]->machine;
  const u64 share = random.between(0, 2);
  const u64 free = share * random.between(0, 1_MiB);
  const runtime::Duration time = random.between_times(1s, 60s);
  workload_.note(fmt::format("FAULT   server {}'s disk has {} bytes left for {} ms", *plan_.victim + 1, free,
                             time / 1ms));
  machine->fill_disk(free);
  after(time, [machine] { machine->fill_disk(std::nullopt); });
}

void Chaos::hand_over(sim::RandomStream random) {
  const u64 one = random.between(0, plan_.cluster.clients - 1);
  const u64 other = (one + random.between(1, plan_.cluster.clients - 1)) % plan_.cluster.clients;
  Client& first = *cluster_.clients()[one];
  Client& second = *cluster_.clients()[other];
  if (!first.ready || !second.ready) return;
  cluster_.world().count_fault("hand-over");
  workload_.note(fmt::format("FAULT   hand-over between clients {} and {}", one, other));
  workload_.hand_over(first, second, random,
                      [this, random, serial = round_serial_](InodeId inode, Client& writer) {
                        if (serial == round_serial_) strike_handover(inode, writer, random);
                      });
}

void Chaos::strike_handover(InodeId inode, Client& writer, sim::RandomStream random) {
  const u64 what = random.between(0, 11);
  if (what < 3) {
    // Longer than the session lives.
    const runtime::Duration time = random.between_times(5s, 30s);
    workload_.note(fmt::format("FAULT   {} client {} for {} ms", what < 2 ? "pause" : "isolate",
                               writer.number, time / 1ms));
    if (what < 2) return pause(*writer.machine, time);
    return cut_for({writer.machine->name()}, all_but(writer.machine->name()), true, time);
  }
  for (const auto& server : cluster_.servers()) {
    if (!server->serves() || !server->leads(inode.shard())) continue;
    const runtime::Duration time = 100ms * (i64{1} << random.between(0, 7));
    workload_.note(fmt::format("FAULT   {} server {}, which leads shard {}, for {} ms",
                               what < 8    ? "crash"
                               : what < 10 ? "pause"
                                           : "isolate",
                               server->number + 1, inode.shard(), time / 1ms));
    if (what < 8) return bring_down(*server, time);
    if (what < 10) return pause(*server->machine, time);
    return cut_for({server->machine->name()}, all_but(server->machine->name()), true, time);
  }
}

Server& Chaos::some_server(sim::RandomStream& random) {
  return *cluster_.servers()[random.between(0, cluster_.servers().size() - 1)];
}
Client* Chaos::some_client(sim::RandomStream& random) {
  Client& client = *cluster_.clients()[random.between(0, plan_.cluster.clients - 1)];
  return client.ready ? &client : nullptr;
}
std::vector<std::string> Chaos::all_but(const std::string& name) const {
  std::vector<std::string> out;
  for (const auto& server : cluster_.servers())
    if (server->machine->name() != name) out.push_back(server->machine->name());
  for (const auto& client : cluster_.clients())
    if (client->machine->name() != name) out.push_back(client->machine->name());
  return out;
}

std::vector<std::string> Chaos::servers_but(const Server& one) const {
  std::vector<std::string> out;
  for (const auto& server : cluster_.servers())
    if (server.get() != &one) out.push_back(server->machine->name());
  return out;
}

void Chaos::bring_down(Server& server, runtime::Duration time) {
  if (!server.machine->is_up()) return;
  cluster_.crash_or_kill_server(server);
  bring_up_later(server, time);
}
void Chaos::bring_up_later(Server& server, runtime::Duration time) {
  after(time, [this, &server] {
    if (!server.machine->is_up()) cluster_.start_server(server);
  });
}

void Chaos::cut_for(std::vector<std::string> one, std::vector<std::string> other, bool both_ways,
                    runtime::Duration time) {
  for (const std::string& a : one)
    for (const std::string& b : other) {
      cluster_.world().block(a, b);
      if (both_ways) cluster_.world().block(b, a);
    }
  after(time, [this, one, other] {
    for (const std::string& a : one)
      for (const std::string& b : other) {
        cluster_.world().unblock(a, b);
        cluster_.world().unblock(b, a);
      }
  });
}

void Chaos::wipe_victim(runtime::Duration down) {
  if (!plan_.victim || wiped_) return;
  Server& victim = *cluster_.servers()[*plan_.victim];
  // If the server has several devices, the fault hits all or one of them.
  std::string device;
  sim::RandomStream random(plan_.seed, "lost device");
  const std::vector<std::string> devices = cluster_.devices();
  const u64 which = devices.size() > 1 ? random.between(0, devices.size()) : 0;
  if (which != 0) {
    device = devices[which - 1];
    workload_.note(fmt::format("FAULT   of server {} the device {} is lost", victim.number + 1, device));
    cluster_.world().count_fault(device == kFastDirectory ? "fast device lost" : "data device lost");
  }
  // A server goes on while a further data disk dies.
  if (which > 1 && device != kFastDirectory && victim.machine->is_up() && random.coin()) {
    victim.machine->break_disk(device);
    victim.bad_disks.push_back(device);
    wiped_ = true;
    return;
  }
  if (victim.machine->is_up()) cluster_.crash_server(victim);
  cluster_.wipe_server(victim, device);
  wiped_ = true;
  bring_up_later(victim, down);
}

// The worst start for a server that has lost its memory: it is up first, and the next one may be behind.
void Chaos::cut_power(sim::RandomStream random) {
  if (wiped_) return;
  const std::size_t count = cluster_.servers().size();
  Server& behind = *cluster_.servers()[(*plan_.victim + random.between(1, count - 1)) % count];
  workload_.note(fmt::format("FAULT   server {} crashes before a power cut", behind.number + 1));
  const runtime::Duration before = random.between_times(1s, 10s);
  bring_down(behind, before + random.between_times(1s, 5s));
  after(before, [this, random]() mutable {
    if (wiped_) return;
    Server& victim = *cluster_.servers()[*plan_.victim];
    const bool only_log = random.coin();
    cluster_.world().count_fault("power cut");
    workload_.note(fmt::format("FAULT   power cut; server {} loses its {}", victim.number + 1,
                               only_log ? "log" : "disk"));
    for (const auto& each : cluster_.servers())
      if (each.get() != &victim) bring_down(*each, random.between_times(2s, 15s));
    if (victim.machine->is_up()) cluster_.crash_server(victim);
    if (only_log)
      cluster_.wipe_log(victim);
    else
      cluster_.wipe_server(victim);
    wiped_ = true;
    bring_up_later(victim, random.between_times(10ms, 1s));
  });
}

void Chaos::lose_replies(Server& server, runtime::Duration time) {
  for (const auto& client : cluster_.clients())
    cluster_.world().block(server.machine->name(), client->machine->name());
  after(time, [this, &server] {
    for (const auto& client : cluster_.clients()) {
      cluster_.world().reset_connections(server.machine->name(), client->machine->name());
      cluster_.world().unblock(server.machine->name(), client->machine->name());
    }
  });
}

// heal() does not wake a paused machine, so the pause must end with the round.
void Chaos::pause(sim::Node& machine, runtime::Duration time) {
  if (machine.is_up()) machine.pause(std::min(time, round_ends_ - cluster_.world().now()));
}

void Chaos::strike(FaultKind kind, sim::RandomStream random) {
  sim::World& world = cluster_.world();
  Server& server = some_server(random);
  // Short and long times are equally frequent; some are longer than clients wait.
  const runtime::Duration least = 100ms * (i64{1} << random.between(0, plan_.dense ? 7 : 10));
  const runtime::Duration time = least + random.between_times(0s, 1s);
  workload_.note(fmt::format("FAULT   {} server {} for {} ms", name_of(kind), server.number + 1,
                             time.count() / 1'000'000));
  world.count_fault(name_of(kind).data());
  switch (kind) {
    case FaultKind::crash_one:
      if (cluster_.options().data_disks > 1 && random.coin() && !std::exchange(server.has_added_disk, true))
        world.count_fault("data disk added");
      return bring_down(server, time);
    case FaultKind::crash_all:
      for (const auto& each : cluster_.servers()) bring_down(*each, random.between_times(10ms, time));
      return;
    case FaultKind::crash_loop:
      for (int i = 0; i < 5; ++i)
        after(random.between_times(0ms, 300ms) + 400ms * i, [this, &server] { bring_down(server, 20ms); });
      return;
    case FaultKind::pause:
      if (random.coin()) return block_reactors(server, std::min(time, round_ends_ - world.now()), random);
      return pause(*server.machine, time);
    case FaultKind::isolate:
      return cut_for({server.machine->name()}, all_but(server.machine->name()), true, time);
    case FaultKind::cut_one_way: {
      const std::string other = some_server(random).machine->name();
      return cut_for({server.machine->name()}, {other}, false, time);
    }
    case FaultKind::split: {
      std::vector<std::string> sides[2];
      for (const std::string& name : all_but("")) sides[random.between(0, 1)].push_back(name);
      return cut_for(sides[0], sides[1], true, time);
    }
    case FaultKind::clog:
      return world.clog(server.machine->name(), some_server(random).machine->name(), time);
    case FaultKind::reset:
      return world.reset_connections(server.machine->name(), some_server(random).machine->name());
    case FaultKind::crash_client: {
      Client* client = some_client(random);
      if (client == nullptr) return;
      workload_.crash(*client);
      after(time, [this, client] {
        if (!client->machine->is_up()) start_client(*client);
      });
      return;
    }
    case FaultKind::isolate_client: {
      Client* client = some_client(random);
      if (client != nullptr) cut_for({client->machine->name()}, all_but(client->machine->name()), true, time);
      return;
    }
    case FaultKind::pause_client: {
      Client* client = some_client(random);
      if (client != nullptr) pause(*client->machine, time);
      return;
    }
    case FaultKind::wipe:
      return wipe_victim(time);
    case FaultKind::wipe_after_crash: {
      if (!plan_.victim || wiped_) return;
      const u64 other =
          (*plan_.victim + random.between(1, cluster_.servers().size() - 1)) % cluster_.servers().size();
      bring_down(*cluster_.servers()[other], random.between_times(10ms, 3s));
      return after(random.between_times(0ms, 3s), [this, time] { wipe_victim(time); });
    }
    case FaultKind::blackout:
      for (const auto& each : cluster_.servers()) bring_down(*each, 70s + time);
      return;
    case FaultKind::cut_from_servers:
      return cut_for({server.machine->name()}, servers_but(server), true, time);
    case FaultKind::cut_client: {
      Client* client = some_client(random);
      if (client == nullptr) return;
      // Mostly longer than reads wait.
      cut_for({client->machine->name()}, servers_but(server), true, random.between_times(20s, 90s));
      return workload_.look_around(*client, random);
    }
    case FaultKind::lose_replies:
      return lose_replies(server, random.between_times(10ms, 3s));
    case FaultKind::slow_server:
      if (cluster_.options().data_disks > 1 && random.coin())
        return server.machine->stall_disk(cluster_.devices().back(),
                                          std::min(time, round_ends_ - world.now()));
      if (random.coin()) {
        server.store_stalled = true;
        return after(time, [&server] { server.store_stalled = false; });
      }
      server.machine->slow_down(static_cast<u32>(u64{1} << random.between(3, 12)));
      return after(time, [&server] { server.machine->slow_down(1); });
    case FaultKind::jump_clock:
      return server.machine->jump_clock(random.between_times(0s, 20min) - 10min);
    case FaultKind::fail_flush:
      if (plan_.victim) cluster_.servers()[*plan_.victim]->machine->fail_flushes(1);
      return;
    case FaultKind::flip_bits:
      if (plan_.victim) cluster_.servers()[*plan_.victim]->machine->flip_random_bits(random, 4);
      return;
  }
}

void Chaos::start_client(Client& client) {
  cluster_.start_client(client, [this](Client& ready) { workload_.run_on(ready); });
}

void Chaos::heal() {
  ++round_serial_;
  sim::World& world = cluster_.world();
  workload_.note("HEAL");
  visitors_.leave();
  gateways_.leave();
  nfs_users_.leave();
  jobs_.leave();
  world.heal();
  if (cluster_.store() != nullptr) {
    cluster_.store()->heal();
    workload_.note(
        fmt::format("STORE   {}, {} objects", cluster_.store()->state(), cluster_.store()->objects().size()));
  }
  const sim::FaultOptions calm = [&] {
    sim::FaultOptions out;
    out.disk_bytes = world.faults().disk_bytes;
    return out;
  }();
  world.faults() = calm;
  cluster_.fabric().faults = {};
  for (const auto& server : cluster_.servers()) {
    server->machine->set_disk_faults(std::nullopt);
    server->machine->fail_flushes(0);
    server->machine->fill_disk(std::nullopt);
    server->machine->slow_down(1);
    server->store_stalled = false;
    const bool is_older = std::exchange(server->reads, store::kNewestFormat) != store::kNewestFormat;
    // An operator restarts a node after its disk has failed, and upgrades those that are left.
    if (plan_.victim == server->number || is_older) cluster_.restart_server(*server);
    if (!server->machine->is_up()) cluster_.start_server(*server);
  }
  for (const auto& client : cluster_.clients()) {
    if (client->number >= plan_.cluster.clients) continue;
    if (!client->machine->is_up()) start_client(*client);
  }
}

}  // namespace claudefs::simulator
