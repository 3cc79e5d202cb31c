#include "node/disk_watch.h"

#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "runtime/rounds.h"

namespace claudefs::node {

using namespace std::chrono_literals;
using runtime::Task;

namespace {
constexpr runtime::Duration kLookEvery = 1s;
constexpr u64 kFullShare = 10;  // less than a tenth is free
}  // namespace

bool is_filled_by_others(u64 free, DeviceUse own) { return free + own.total / 10 < own.left(); }

DiskWatch::DiskWatch(runtime::Env& env, std::function<void()> told,
                     std::function<DeviceUse(store::DeviceClass)> own)
    : env_(env),
      told_(std::move(told)),
      own_(std::move(own)),
      stopped_(env.executor()),
      scope_(env.executor()) {}

Task<Result<void>> DiskWatch::add(store::DeviceClass device, std::string directory) {
  const runtime::DiskSpace space = co_await env_.disk().space(directory);
  if (disks_.empty()) scope_.spawn(look_every_second());
  Disk& disk = disks_[device];
  disk.directory = std::move(directory);
  take(device, disk, space);
  co_return Result<void>();
}

std::optional<u64> DiskWatch::free_on(store::DeviceClass device) const {
  const auto at = disks_.find(device);
  if (at == disks_.end() || CFS_MUTANT(node_disk_is_its_own)) return std::nullopt;
  return at->second.space.free;
}

Task<void> DiskWatch::stop() {
  stopped_.set();
  co_await scope_.join();
}

Task<void> DiskWatch::look_every_second() {
  while (!co_await stopped_.wait_until(runtime::next_round(env_.now(), kLookEvery))) {
    for (auto& [device, disk] : disks_) {
      const Result<runtime::DiskSpace> space = co_await env_.disk().space(disk.directory).result();
      if (space) take(device, disk, *space);  // if a disk does not answer, those who write to it will notice
    }
  }
}

void DiskWatch::take(store::DeviceClass device, Disk& disk, runtime::DiskSpace space) {
  const bool changed = space.free != disk.space.free;
  disk.space = space;
  if (changed && told_) told_();
  const bool nearly_full = space.free < space.total / kFullShare;
  if (nearly_full == std::exchange(disk.nearly_full, nearly_full)) return;
  if (nearly_full)
    log::warn("server",
              is_filled_by_others(space.free, own_(device))
                  ? "a disk is nearly full: delete what else lies there, or give this node a larger one"
                  : "a disk is nearly full: delete data, or add a node",
              {log::kv("directory", disk.directory), log::kv("free_bytes", space.free),
               log::kv("total_bytes", space.total)});
  else
    log::info("server", "a disk has room again",
              {log::kv("directory", disk.directory), log::kv("free_bytes", space.free)});
}

}  // namespace claudefs::node
