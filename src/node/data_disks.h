// The data disks of a node: how much each may hold and holds, and which are out of use.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "data/shard_disks.h"
#include "node/disk_watch.h"
#include "runtime/scope.h"
#include "store/devices.h"

namespace claudefs::node {

// One of the devices with the node's data.
struct Device {
  std::string name;         // "data", "data2" and so on in the order of the options, or "fast"
  std::string directory;    // or the raw device
  u64 used = 0;             // bytes that this node uses there
  u64 total = 0;            // bytes that this node may use there
  std::optional<u64> free;  // on the whole disk, which others may use too; nothing for a raw device
  std::string fault;        // why it takes no data any more; empty while it is sound
};

class DataDisks {
 public:
  // Journal, Raft log and metadata, if they lie on the first data disk: what they take there, and how much
  // more they need.
  struct Logs {
    std::function<u64()> used;
    std::function<u64()> wanted;
  };
  // `has_home`: the first disk is the node's home (store/devices.h).
  DataDisks(runtime::Env& env, std::vector<store::DataDisk> disks, bool has_home);

  // Finds out how large the disks are, of each up to `most` bytes; 0: no limit.
  runtime::Task<Result<void>> measure(u64 most);
  // Opens the shards of all disks, and leaves `log_bytes` on the home.
  runtime::Task<Result<void>> open(u64 log_bytes, store::StripIndexOptions index);
  // From now on, what others take of the disks counts.
  runtime::Task<Result<void>> watch(Logs logs);
  runtime::Task<void> stop();

  store::ShardStore* shards() { return shards_.get(); }  // nullptr before open()
  u64 first_total() const { return disks_.front().total; }
  // Sums over the disks that are in use.
  u64 room() const;     // bytes that the node may use and that exist, including those that it uses now
  u64 allowed() const;  // bytes that shards may take, whatever others take
  std::vector<Device> devices() const;
  // Why the node is out of use as a whole: its home is, or all disks are. Empty: it is not.
  std::string node_fault() const;
  // Takes the disk at this position of the options out of service, if the node has several.
  void take_out(std::size_t position, std::string why);
  u64 taken_out() const;  // disks that failed since open(), and losses of arena files

 private:
  struct Disk {
    explicit Disk(store::DataDisk disk) : found(std::move(disk)) {}
    store::DataDisk found;
    u64 total = 0;
    u64 allowed = 0;                      // of `total`, for shards
    store::ShardStore* shards = nullptr;  // nullptr: the node must do without this disk
    std::size_t number = 0;               // in `joined_`
    std::unique_ptr<DiskWatch> watch;     // nullptr for a raw device, which nobody shares
  };
  runtime::Task<Result<std::unique_ptr<store::ShardStore>>> open_shards(const Disk& disk,
                                                                        store::StripIndexOptions index) const;
  runtime::Task<void> forget_other_disks(store::Kv* index, std::vector<store::DeviceId> in_use);
  // Returns the error if the node needs the disk, and else goes on without it.
  Result<void> give_up(Disk& disk, Error why);
  bool is_home(const Disk& disk) const { return has_home_ && &disk == disks_.data(); }
  DeviceUse use(const Disk& disk) const;
  std::optional<u64> free_on(const Disk& disk) const;
  u64 free_for_shards(const Disk& disk) const;
  u64 room(const Disk& disk) const;
  std::string fault(const Disk& disk) const;

  runtime::Env& env_;
  const bool has_home_;
  std::vector<Disk> disks_;  // never changes its size
  Logs logs_;
  std::vector<data::ShardDisks::Disk> opened_;  // until open() has succeeded
  std::unique_ptr<store::ShardStore> shards_;
  data::ShardDisks* joined_ = nullptr;  // the same, if the node has several disks
  std::optional<runtime::Scope> background_;
};

}  // namespace claudefs::node
