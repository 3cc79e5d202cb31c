#include "simulator/dying_gateways.h"

#include <fmt/format.h>

#include "base/probe.h"
#include "meta/names.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

// Clocks drift by up to 3 %.
constexpr runtime::Duration kSurelyKept = meta::kLocksLeft * 9 / 10;

client::Lock the_lock() {
  client::Lock out;
  out.owner = 1;
  out.exclusive = true;
  return out;
}

}  // namespace

void DyingGateways::begin(sim::RandomStream random) {
  const GroupPtr group = groups_.emplace_back(std::make_shared<Group>(random));
  for (ExtraMachine* machine : {&group->gateway, &group->heir, &group->other})
    machine->start(cluster_.world(), fmt::format("gateway{}", ++machines_));
  group->gateway.scope->spawn(run_gateway(group));
  group->heir.scope->spawn(run_heir(group));
  group->other.scope->spawn(run_other(group));
}

void DyingGateways::leave() {
  for (const GroupPtr& group : groups_)
    for (ExtraMachine* machine : {&group->gateway, &group->heir, &group->other}) machine->crash();
  groups_.clear();
}

Task<void> DyingGateways::mount(ExtraMachine* machine, bool leaves_locks) {
  while (!has_level_2(cluster_)) co_await machine->node->executor().sleep(1s);
  client::ClusterMount::Settings settings =
      leaves_locks ? gateway_settings(cluster_) : cluster_.mount_settings(meta::kDefaultVolumeName);
  settings.patience = 5s;
  machine->mount = co_await mount_at(machine->node, std::move(settings));
}

Task<bool> DyingGateways::take(GroupPtr group, ExtraMachine* machine, client::HandleId handle, bool reclaim) {
  client::FileSystem& files = machine->mount->files();
  const runtime::Instant asked = now();
  auto step = reclaim ? files.reclaim_lock(handle, the_lock()) : files.set_lock(handle, the_lock());
  const Result<bool> got = co_await std::move(step).result();
  if (!got || !*got) co_return false;
  if (now() >= group->kept_until) group->kept_from = now();
  // The session was alive when the lock was given, which was after the question.
  group->kept_until = std::max(group->kept_until, asked + kSurelyKept);
  co_return true;
}

Task<void> DyingGateways::run_gateway(GroupPtr group) {
  ExtraMachine& self = group->gateway;
  co_await mount(&self, true);
  client::FileSystem& files = self.mount->files();
  client::NewNode node;
  node.parent = meta::kRootInode;
  node.name = self.node->name();
  node.mode = 0666;
  Result<client::Opened> file = co_await files.create_file(node, {.write = true}).result();
  while (!file) {
    co_await self.node->executor().sleep(1s);
    node.name += "+";
    file = co_await files.create_file(node, {.write = true}).result();
  }
  group->file = file->inode.id;
  const u64 times = group->random.between(1, 5);
  for (u64 i = 0; i < times; ++i) {
    if (!co_await take(group, &self, file->handle, false)) break;
    co_await self.node->executor().sleep(group->random.between_times(1ms, 1s));
  }
  workload_.note(fmt::format("GATEWAY {} ends, and leaves its lock", self.node->name()));
  group->gateway_ended = true;
  if (group->random.coin()) {
    cluster_.world().after(0ms, [group] { group->gateway.crash(); });
    co_return;
  }
  files.leave_locks();
  (void)co_await files.release(file->handle).result();
  (void)co_await self.mount->stop().result();
}

Task<void> DyingGateways::run_heir(GroupPtr group) {
  ExtraMachine& self = group->heir;
  co_await mount(&self, true);
  while (!group->gateway_ended) co_await self.node->executor().sleep(100ms);
  co_await self.node->executor().sleep(group->random.between_times(1ms, 10s));
  client::FileSystem& files = self.mount->files();
  const Result<client::Opened> file = co_await files.open(group->file, {.write = true}).result();
  if (!file || !co_await take(group, &self, file->handle, true)) co_return;
  CFS_PROBE(sim_lock_reclaimed, "a lock of a gateway that has ended is reclaimed through another one");
  workload_.note(fmt::format("GATEWAY {} has the lock", self.node->name()));
  const u64 times = group->random.between(1, 5);
  for (u64 i = 0; i < times; ++i) {
    if (!co_await take(group, &self, file->handle, false)) break;
    co_await self.node->executor().sleep(group->random.between_times(1ms, 1s));
  }
  group->kept_until = {};  // it may be gone before the answer comes
  (void)co_await files.unlock(file->handle, the_lock()).result();
}

Task<void> DyingGateways::run_other(GroupPtr group) {
  ExtraMachine& self = group->other;
  co_await mount(&self, false);
  while (group->file == InodeId{}) co_await self.node->executor().sleep(100ms);
  client::FileSystem& files = self.mount->files();
  Result<client::Opened> file = co_await files.open(group->file, {.write = true}).result();
  for (;;) {
    co_await self.node->executor().sleep(group->random.between_times(10ms, 500ms));
    if (!file) {
      file = co_await files.open(group->file, {.write = true}).result();
      continue;
    }
    const runtime::Instant called = now();
    const Result<bool> got = co_await files.set_lock(file->handle, the_lock()).result();
    if (!got || !*got) continue;
    if (group->kept_from <= called && now() < group->kept_until)
      workload_.violation(fmt::format("{} gets a lock that clients of {} still have, or may reclaim",
                                      self.node->name(), group->gateway.node->name()));
    (void)co_await files.unlock(file->handle, the_lock()).result();
  }
}

}  // namespace claudefs::simulator
