#include "node/data_disks.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/log.h"
#include "runtime/periodic.h"
#include "runtime/reactors.h"
#include "store/drive.h"

namespace claudefs::node {

using runtime::Task;

DataDisks::DataDisks(runtime::Env& env, std::vector<store::DataDisk> disks, bool has_home)
    : env_(env), has_home_(has_home) {
  for (store::DataDisk& disk : disks) disks_.emplace_back(std::move(disk));
}

Result<void> DataDisks::give_up(Disk& disk, Error why) {
  if (disks_.size() == 1 || is_home(disk)) return fail(std::move(why));
  log::error("server", "the node runs without one of its data disks; what it held is made anew",
             {log::kv("directory", disk.found.where.path), log::kv("why", why.text)});
  disk.found.superblock.reset();
  disk.found.fault = std::move(why.text);
  return {};
}

Task<Result<void>> DataDisks::measure(u64 most) {
  for (Disk& disk : disks_) {
    if (!disk.found.superblock) continue;
    runtime::DiskSpace space{.total = ~u64{0}};  // for a raw device, the shard store knows the size
    if (!disk.found.where.raw) {
      const Result<runtime::DiskSpace> found = co_await env_.disk().space(disk.found.where.path).result();
      if (!found) co_await give_up(disk, found.error());
      if (!found) continue;
      space = *found;
    }
    disk.total = most != 0 ? std::min(most, space.total) : space.total;
  }
  co_return Result<void>();
}

// The drives take turns among the further reactors.
Task<Result<std::unique_ptr<store::ShardStore>>> DataDisks::open_shards(
    const Disk& disk, store::StripIndexOptions index) const {
  index.device = disk.found.superblock->device;
  const store::OpenStore open = [where = disk.found.where, allowed = disk.allowed, index](runtime::Env& env,
                                                                                          store::Kv& rows) {
    store::StripIndexOptions own = index;
    own.kv = &rows;
    if (where.raw) return store::ShardStore::open_device(env, where.path, allowed, std::move(own));
    return store::ShardStore::open(env, where.path + "/shards", allowed, std::move(own));
  };
  runtime::Reactors& reactors = runtime::reactors_of(env_);
  if (reactors.count() == 1) co_return co_await open(env_, *index.kv).result();
  const auto owner = static_cast<unsigned>(1 + opened_.size() % (reactors.count() - 1));
  auto drive = co_await store::open_drive(env_, *reactors.at(owner), *index.kv, open).result();
  if (drive || drive.error().code != Errc::unsupported) co_return drive;
  // Under a low memlock limit, only the main reactor's ring may take the commands that a zoned device needs.
  co_return co_await store::open_drive(env_, reactors.own(), *index.kv, open).result();
}

Task<Result<void>> DataDisks::open(u64 log_bytes, store::StripIndexOptions index) {
  index.check_wait /= static_cast<i64>(disks_.size());
  std::vector<store::DeviceId> in_use;
  for (Disk& disk : disks_) {
    if (!disk.found.superblock) continue;
    disk.allowed = is_home(disk) ? disk.total - std::min(disk.total / 2, log_bytes) : disk.total;
    Result<std::unique_ptr<store::ShardStore>> shards = co_await open_shards(disk, index).result();
    if (!shards) {
      co_await give_up(disk, shards.error());
      continue;
    }
    in_use.push_back(disk.found.superblock->device);
    disk.shards = shards->get();
    disk.number = opened_.size();
    if (disk.found.where.raw) disk.total = disk.allowed = disk.shards->capacity_bytes();
    opened_.push_back({disk.found.where.path, std::move(*shards)});
  }
  if (opened_.empty()) co_return fail(Errc::io_error, disks_.front().found.fault);
  // A disk that is missing may return.
  if (in_use.size() == disks_.size()) {
    co_await store::drop_other_strip_indexes(*index.kv, in_use);
    background_.emplace(env_.executor()).spawn(forget_other_disks(index.kv, in_use));
  }
  if (disks_.size() == 1) {
    shards_ = std::move(std::exchange(opened_, {}).front().shards);
    co_return Result<void>();
  }
  std::unique_ptr<data::ShardDisks> joined = data::ShardDisks::create(env_, std::exchange(opened_, {}));
  joined_ = joined.get();
  shards_ = std::move(joined);
  co_return Result<void>();
}

Task<void> DataDisks::forget_other_disks(store::Kv* index, std::vector<store::DeviceId> in_use) {
  runtime::report_outcome("strip_index",
                          co_await store::forget_other_disks(env_, *index, std::move(in_use)).result());
}

Task<Result<void>> DataDisks::watch(Logs logs) {
  logs_ = std::move(logs);
  for (Disk& disk : disks_) {
    if (disk.shards == nullptr || disk.found.where.raw) continue;
    Disk* const at = &disk;
    disk.watch = std::make_unique<DiskWatch>(
        env_,
        [this, at] {
          if (free_on(*at)) at->shards->limit_to_free(free_for_shards(*at));
        },
        [this, at](store::DeviceClass) { return use(*at); });
    const Result<void> added =
        co_await disk.watch->add(store::DeviceClass::data, disk.found.where.path).result();
    // If only this fails, those who write to the disk will notice.
    if (!added && (disks_.size() == 1 || is_home(disk))) co_return fail(added.error());
  }
  co_return Result<void>();
}

Task<void> DataDisks::stop() {
  background_.reset();
  for (Disk& disk : disks_)
    if (disk.watch) co_await disk.watch->stop();
  for (const data::ShardDisks::Disk& disk : opened_) co_await disk.shards->stop();
  if (shards_) co_await shards_->stop();
}

DeviceUse DataDisks::use(const Disk& disk) const {
  const u64 shards = disk.shards != nullptr ? disk.shards->used_bytes() : 0;
  return {shards + (is_home(disk) && logs_.used ? logs_.used() : 0), disk.total};
}

std::optional<u64> DataDisks::free_on(const Disk& disk) const {
  return disk.watch ? disk.watch->free_on(store::DeviceClass::data) : std::nullopt;
}

// First keeps room for the journal, the Raft log and a flush of the metadata store, because the node can do
// nothing without them.
u64 DataDisks::free_for_shards(const Disk& disk) const {
  if (!free_on(disk)) return ~u64{0};
  const u64 free = *free_on(disk) + disk.shards->directory_stats().spare_bytes;
  return is_home(disk) ? free - std::min(free, logs_.wanted()) : free;
}

u64 DataDisks::room(const Disk& disk) const {
  if (!free_on(disk)) return disk.total;
  return std::min(disk.total, use(disk).used + std::min(free_for_shards(disk), disk.total));
}

std::string DataDisks::fault(const Disk& disk) const {
  if (disk.shards == nullptr) return disk.found.fault;
  if (const Result<void> index = disk.shards->index_status(); !index && !disk.shards->is_checking_index())
    return fmt::format("its data disk {} failed: {}", disk.found.where.path, index.error().text);
  return joined_ != nullptr ? joined_->fault(disk.number) : std::string();
}

u64 DataDisks::room() const {
  u64 sum = 0;
  for (const Disk& disk : disks_)
    if (fault(disk).empty()) sum += room(disk);
  return sum;
}

u64 DataDisks::allowed() const {
  u64 sum = 0;
  for (const Disk& disk : disks_)
    if (fault(disk).empty()) sum += disk.allowed;
  return sum;
}

std::vector<Device> DataDisks::devices() const {
  std::vector<Device> out;
  for (const Disk& disk : disks_) {
    const std::string name = out.empty() ? "data" : fmt::format("data{}", out.size() + 1);
    const DeviceUse used = use(disk);
    out.push_back({name, disk.found.where.path, used.used, used.total, free_on(disk), fault(disk)});
  }
  return out;
}

std::string DataDisks::node_fault() const {
  const bool all_fail =
      std::ranges::none_of(disks_, [this](const Disk& disk) { return fault(disk).empty(); });
  return has_home_ || all_fail ? fault(disks_.front()) : std::string();
}

void DataDisks::take_out(std::size_t position, std::string why) {
  const Disk& disk = disks_[position];
  if (joined_ != nullptr && disk.shards != nullptr) joined_->take_out(disk.number, std::move(why));
}

u64 DataDisks::taken_out() const {
  u64 count = 0;
  for (const Disk& disk : disks_)
    if (disk.shards != nullptr)
      count += (fault(disk).empty() ? 0 : 1) + disk.shards->directory_stats().losses;
  return count;
}

}  // namespace claudefs::node
