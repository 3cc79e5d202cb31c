// The shards of a node with several data disks, as one store. Each shard lies on one disk. New ones are
// spread by free space and queue depth. A disk that fails is taken out alone: nothing new goes to it, and
// what it holds does not count as held any more, so that it is made anew. It is still read where that works.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "store/shard_store.h"

namespace claudefs::data {

class ShardDisks : public store::ShardStore {
 public:
  struct Disk {
    std::string name;  // for people: its directory or device
    std::unique_ptr<store::ShardStore> shards;
  };
  // The disks' indexes must be in one Kv.
  static std::unique_ptr<ShardDisks> create(runtime::Env& env, std::vector<Disk> disks);
  // Why a disk was taken out; empty while it is sound. Disks have the numbers that they had in create().
  virtual std::string fault(std::size_t disk) const = 0;
  // For a fault that no read or write has shown.
  virtual void take_out(std::size_t disk, std::string why) = 0;
};

}  // namespace claudefs::data
