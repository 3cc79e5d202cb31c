#include <fmt/format.h>

#include "simulator/chaos.h"
#include "simulator/run.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;

namespace {

// Keeps only the faults that may strike every server: only the victim's disk may lose or damage data.
sim::FaultOptions without_damage(sim::FaultOptions faults) {
  faults.read_error = faults.write_error = faults.flush_error = faults.bit_flip = 0;
  faults.misdirected_read = faults.stale_read = 0;
  return faults;
}

// Requests are few, so these rates are higher than those of disks and networks.
StoreFaults draw_store_faults(sim::RandomStream& random) {
  const auto rate = [&random] {
    const u32 drawn = 2'000u << random.between(0, 7);
    return random.coin() ? drawn : 0;
  };
  StoreFaults out;
  for (u32* each : {&out.slow, &out.error, &out.error_but_done, &out.bad_answer}) *each = rate();
  if (random.chance(60'000)) out.loses = 100'000;
  return out;
}

// Around the sizes at which `auto` widens, with writes of every class of length. Such runs are slow.
void widen(Plan& plan, sim::RandomStream& random) {
  plan.large_write_max = random.between(2_MiB, 6_MiB);
  plan.large_write_chance = 400'000;
  plan.cluster.server_bytes = 2_GiB;
  plan.cluster.shards = std::min<u16>(plan.cluster.shards, 4);
  plan.round_time = std::min<runtime::Duration>(plan.round_time, 20s);
  plan.think_max = std::clamp<runtime::Duration>(plan.think_max, 500ms, 2s);
  plan.rounds = 2;
  if (plan.cluster.racks != 0) plan.cluster.racks = static_cast<u8>(random.between(3, 8));
  if (plan.cluster.servers % 12 != 0 && !plan.loses_all) plan.new_servers = 2;
}

Plan draw(u64 seed, bool dense, bool wide = false) {
  sim::RandomStream random(seed, "plan");
  Plan plan;
  plan.seed = seed;
  plan.dense = dense;
  plan.cluster.seed = seed;
  constexpr u32 kServers[] = {3, 3, 3, 3, 3, 1, 2, 4, 5, 6};
  plan.cluster.servers = kServers[random.between(0, std::size(kServers) - 1)];
  sim::RandomStream widths(seed, "widths");
  wide = widths.chance(40'000) || wide;
  constexpr u32 kManyServers[] = {11, 11, 12, 12, 23, 24};
  if (wide) plan.cluster.servers = kManyServers[widths.between(0, std::size(kManyServers) - 1)];
  plan.cluster.clients = static_cast<u32>(random.between(1, dense ? 3 : 4));
  plan.cluster.shards = static_cast<u16>(u64{1} << random.between(0, 3));
  plan.lanes = static_cast<u32>(random.between(1, dense ? 2 : 3));
  plan.rounds = static_cast<u32>(random.between(1, 3));
  // Mixed plans range from long and quiet to short and busy.
  const runtime::Duration shortest = 5s * (i64{1} << random.between(0, 6));
  plan.round_time = dense ? random.between_times(5s, 20s) : random.between_times(shortest, shortest * 2);
  plan.think_max =
      dense ? random.between_times(50ms, 1s) : random.between_times(1s, 30s) + plan.round_time / 10;
  plan.names = random.chance(300'000) ? 2 : 8;
  plan.directories_most = plan.names == 2 ? 2 : 10;
  if (random.chance(300'000)) plan.large_write_max = random.between(256_KiB, 3_MiB);
  plan.cluster.server_bytes = plan.large_write_max != 0 ? 2_GiB : 512_MiB;  // small servers start faster
  const sim::FaultOptions drawn = sim::draw_faults(seed);
  plan.faults = without_damage(drawn);
  plan.damage = plan.faults;
  if (plan.cluster.servers >= 3 && random.coin()) {
    plan.victim = static_cast<u32>(random.between(0, plan.cluster.servers - 1));
    plan.damage = drawn;
  }
  plan.fault_kinds = static_cast<u32>(random.next());
  plan.faults_most = static_cast<u32>(u64{1} << random.between(0, 5));
  if (plan.cluster.clients >= 2) plan.handovers = static_cast<u32>(random.between(0, 4));
  plan.cluster.kernel_pages = random.chance(750'000);
  plan.cluster.clock_skew_max = plan.faults.clock_skew_max;
  // Consensus tolerates 10 % between two clocks, client leases 20 %.
  const u64 drift_octave = u64{1} << random.between(0, 14);
  if (random.coin()) plan.cluster.clock_drift_max = static_cast<u32>(random.between(1, 2 * drift_octave - 1));
  if (plan.victim && random.coin()) plan.disk_fault = static_cast<DiskFault>(random.between(0, 2));
  plan.cluster.trash = random.chance(750'000);
  plan.cluster.few_proposals = random.chance(250'000);
  if (plan.cluster.servers > 3) plan.moves = static_cast<u32>(random.between(0, 4));
  if (random.chance(400'000)) plan.limits = static_cast<u32>(random.between(1, 12));
  sim::RandomStream apart(seed, "volumes");
  plan.volumes = apart.chance(400'000);
  plan.cluster.second_volume = apart.chance(300'000);
  sim::RandomStream policies(seed, "policies");
  if (policies.coin()) plan.cluster.second_policy.dedupe = meta::Dedupe::volume;
  if (policies.coin()) plan.cluster.second_policy.encrypt = false;
  sim::RandomStream devices(seed, "devices");
  plan.cluster.fast_devices = devices.chance(400'000);
  sim::RandomStream raws(seed, "raw devices");
  if (plan.cluster.fast_devices && raws.chance(600'000))
    plan.cluster.raw_servers = static_cast<u32>(raws.next() | u64{1} << raws.between(0, 2));
  sim::RandomStream several(seed, "data disks");
  if (several.chance(300'000)) plan.cluster.data_disks = static_cast<u32>(several.between(2, 3));
  sim::RandomStream splits(seed, "splits");
  if (splits.chance(400'000)) plan.cluster.split_at = splits.between(2, 6);
  sim::RandomStream disks(seed, "disks");
  if (plan.disk_fault && disks.chance(250'000)) plan.disk_fault = DiskFault::misdirected;
  if (plan.victim && disks.chance(300'000)) plan.fillings = static_cast<u32>(disks.between(1, 3));
  // A full disk would empty the trash at a time that the model does not know.
  if (plan.fillings != 0) plan.cluster.trash = false;
  plan.power_cut = plan.victim && sim::RandomStream(seed, "power").chance(300'000);
  plan.cluster.kills = sim::RandomStream(seed, "kills").coin();
  sim::RandomStream clocks(seed, "clocks");
  if (plan.cluster.servers >= 3 && clocks.chance(300'000))
    plan.wrong_clock = static_cast<u32>(clocks.between(0, plan.cluster.servers - 1));
  sim::RandomStream growth(seed, "growth");
  if (growth.chance(300'000)) plan.new_servers = static_cast<u32>(growth.between(1, 2));
  if (plan.cluster.servers >= 5)
    plan.replica_changes = static_cast<u32>(sim::RandomStream(seed, "replicas").between(0, 2));
  // As installed. Such runs are slow, so they are few and short.
  if (sim::RandomStream(seed, "installed shape").chance(15'000)) {
    plan.cluster.shards = 256;
    plan.rounds = 1;
    plan.round_time = std::min<runtime::Duration>(plan.round_time, 20s);
  }
  sim::RandomStream keys(seed, "keys");
  if (keys.chance(300'000)) plan.key_changes = static_cast<u32>(keys.between(1, 3));
  plan.cluster.encrypted = plan.key_changes != 0 && keys.coin();
  sim::RandomStream racks(seed, "racks");
  if (racks.chance(400'000)) plan.cluster.racks = static_cast<u8>(racks.between(2, 4));
  sim::RandomStream releases(seed, "releases");
  if (releases.chance(200'000)) plan.cluster.older_servers = static_cast<u32>(releases.between(1, 7));
  sim::RandomStream streams(seed, "streams");
  if (streams.coin()) plan.cluster.flush_run_bytes = 64_KiB << streams.between(0, 4);
  if (sim::RandomStream(seed, "reactors").coin()) plan.cluster.max_reactors = 6;
  if (sim::RandomStream fabric(seed, "fabric"); fabric.chance(250'000)) {
    sim::FabricFaults& faults = plan.cluster.fabric.emplace();
    for (u32* rate : {&faults.late, &faults.lost, &faults.corrupted, &faults.registration_error})
      *rate = fabric.coin() ? 1000U << fabric.between(0, 7) : 0;
  }
  plan.cluster.random_delegation = sim::RandomStream(seed, "delegation").chance(330'000);
  sim::RandomStream syncs(seed, "names");
  if (syncs.coin())
    plan.cluster.fast_names = static_cast<u32>(syncs.between(1, (u64{1} << plan.cluster.clients) - 1));
  sim::RandomStream caches(seed, "disk caches");
  if (caches.chance(300'000))
    plan.cluster.disk_caches = static_cast<u32>(caches.between(1, (u64{1} << plan.cluster.clients) - 1));
  sim::RandomStream links(seed, "tls");
  plan.cluster.tls = links.chance(250'000);
  // Servers of the first release let nobody in without the secret, and clients do not administer.
  plan.cluster.enrolled =
      plan.cluster.tls && plan.cluster.older_servers == 0 && plan.limits == 0 && !plan.volumes;
  sim::RandomStream visitors(seed, "visitors");
  if (plan.cluster.enrolled) plan.visitors = static_cast<u32>(visitors.between(0, 4));
  sim::RandomStream gateways(seed, "gateways");
  if (gateways.chance(200'000)) plan.gateways = static_cast<u32>(gateways.between(1, 3));
  if (plan.visitors + plan.gateways != 0) plan.cluster.second_volume = true;  // they work in the first one
  sim::RandomStream nfs(seed, "nfs");
  if (nfs.chance(600'000) && plan.cluster.second_volume) plan.nfs_users = static_cast<u32>(nfs.between(1, 2));
  if (plan.nfs_users != 0) plan.faults.segment_corrupted = 0;  // NFS has no checksums of its own
  if (plan.cluster.second_volume) plan.jobs = static_cast<u32>(sim::RandomStream(seed, "jobs").between(0, 3));
  // Smaller files are dropped from the log sooner, so servers that were away need a snapshot more often.
  plan.cluster.raft_file_bytes = 256_KiB << devices.between(0, 4);
  sim::RandomStream tier(seed, "tier");
  if (tier.chance(333'000)) {
    data::TierPace& pace = plan.cluster.tier.emplace();
    pace.store_after = tier.between_times(1s, 15s);
    // Either everything leaves flash, or what is above one to some MiB of a server.
    pace.evict_above = tier.coin() ? 0 : 0.0002 * static_cast<double>(tier.between(1, 30));
    pace.evict_to = pace.evict_above / 2;
    plan.store_faults = draw_store_faults(tier);
    plan.store_troubles = static_cast<u32>(tier.between(0, 3));
    // New servers know only the founders, and a store that loses objects cannot give everything back.
    plan.loses_all = tier.chance(300'000) && plan.new_servers == 0 && plan.cluster.older_servers == 0 &&
                     plan.store_faults.loses == 0;
    pace.memory = tier.coin() ? 0 : 1_MiB;  // little, so that the store is asked
    pace.rewrite_after = tier.between_times(20s, 3min);
    pace.check_round = tier.between_times(20s, 5min);
  }
  if (wide) widen(plan, widths);
  return plan;
}

}  // namespace

Plan draw_plan(u64 seed) { return draw(seed, false); }
Plan draw_dense_plan(u64 seed) { return draw(seed, true); }

Plan draw_wide_plan(u64 seed) { return draw(seed, true, true); }

Plan draw_job_plan(u64 seed) {
  Plan plan = draw(seed, false);
  plan.cluster.second_volume = true;
  plan.cluster.tier.reset();
  plan.loses_all = false;
  plan.store_troubles = plan.nfs_users = 0;
  plan.rounds = 1;
  plan.round_time = 4min;
  plan.think_max = 1min;
  plan.jobs = 8;
  plan.cluster.shards = std::max<u16>(plan.cluster.shards, 4);
  plan.cluster.split_at *= 4;  // so that programs hold a range for a while before it is split
  return plan;
}

std::string Plan::to_string() const {
  std::string kinds;
  for (u32 kind = 0; kind < kFaultKinds; ++kind)
    if ((fault_kinds & (1u << kind)) != 0)
      kinds += fmt::format("{}{}", kinds.empty() ? "" : ", ", name_of(static_cast<FaultKind>(kind)));
  std::string out = fmt::format(
      "seed {}{}: {} servers, {} clients x {} lanes, {} shards, {} names; {} rounds of {} s, think up to {} "
      "ms, large "
      "writes up to {} "
      "bytes; {}{}{} hand-overs and up to {} scheduled faults a round of: {}; {}",
      seed, dense ? " (dense)" : "", cluster.servers, cluster.clients, lanes, cluster.shards, names, rounds,
      round_time / 1s, think_max / 1ms, large_write_max, cluster.kernel_pages ? "kernel pages, " : "",
      cluster.trash ? "a trash, " : "", handovers, faults_most, kinds, faults.to_string());
  if (cluster.clock_drift_max != 0)
    out += fmt::format("; clocks drift by up to {} ppm", cluster.clock_drift_max);
  if (wrong_clock) out += fmt::format("; the clock of server {} is days off", *wrong_clock + 1);
  if (fillings != 0) out += fmt::format("; its disk is full {} times a round", fillings);
  if (moves != 0) out += fmt::format("; up to {} shards a round move", moves);
  if (new_servers != 0) out += fmt::format("; up to {} new servers", new_servers);
  if (visitors != 0) out += fmt::format("; the leave of {} clients a round ends", visitors);
  if (gateways != 0) out += fmt::format("; {} gateways a round end with locks", gateways);
  if (nfs_users != 0) out += fmt::format("; {} clients of NFS a round, whose gateways crash", nfs_users);
  if (jobs != 0) out += fmt::format("; {} jobs a round", jobs);
  if (cluster.racks != 0) out += fmt::format("; {} racks", cluster.racks);
  for (u32 server = 0; server < cluster.servers; ++server)
    if ((cluster.older_servers >> server & 1) != 0)
      out += fmt::format("; server {} runs the first release in the first round", server + 1);
  if (limits != 0) out += fmt::format("; {} limits of quotas a round", limits);
  if (cluster.second_volume)
    out +=
        fmt::format("; in a second volume{}{}", cluster.second_policy.dedupe ? " that shares no chunks" : "",
                    cluster.second_policy.encrypt ? ", first unencrypted" : "");
  if (volumes) out += "; volumes come and go";
  if (cluster.split_at != 0) out += fmt::format("; directories are split at {} entries", cluster.split_at);
  if (cluster.data_disks != 1) out += fmt::format("; {} data disks a server", cluster.data_disks);
  if (cluster.fast_devices) out += "; a fast device a server";
  if (key_changes != 0) out += cluster.encrypted ? "; keys rotate" : "; encryption begins, and keys rotate";
  if (cluster.tls) out += cluster.enrolled ? "; TLS, and clients without the secret" : "; TLS";
  for (u32 server = 0; server < cluster.servers; ++server)
    if ((cluster.raw_servers >> server & 1) != 0) out += fmt::format(", raw at server {}", server + 1);
  if (cluster.max_reactors > 1) out += "; several reactors";
  if (cluster.fabric) out += "; RDMA";
  if (cluster.random_delegation) out += "; random delegation policy";
  if (cluster.flush_run_bytes != 0)
    out += fmt::format("; clients write back at once from {} KiB on", cluster.flush_run_bytes >> 10);
  for (u32 client = 0; client < cluster.clients; ++client)
    if ((cluster.fast_names >> client & 1) != 0)
      out += fmt::format("; client {} answers before names are durable", client);
  for (u32 client = 0; client < cluster.clients; ++client)
    if ((cluster.disk_caches >> client & 1) != 0) out += fmt::format("; client {} has a disk cache", client);
  if (cluster.few_proposals) out += "; two commands a shard at once";
  if (cluster.tier)
    out += fmt::format("; an object store: segments go there after {} ms, and leave flash above {:.1f} %, {}",
                       cluster.tier->store_after / 1ms, cluster.tier->evict_above * 100,
                       store_faults.to_string());
  if (store_troubles != 0) out += fmt::format(", in trouble {} times a round", store_troubles);
  if (cluster.kills) out += "; processes are killed";
  if (power_cut) out += "; a power cut";
  if (loses_all) out += "; in the end all servers are lost";
  if (disk_fault) out += fmt::format("; after the first round {}", name_of(*disk_fault));
  if (victim) out += fmt::format("; disk of server {}: {}", *victim + 1, damage.to_string());
  if (!skip_operations.empty() || !skip_faults.empty())
    out += fmt::format("; without {} operations and {} faults", skip_operations.size(), skip_faults.size());
  return out;
}

}  // namespace claudefs::simulator
