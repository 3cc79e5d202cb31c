// Finds the shards on a server's raw device and in its arena files; the layout is in docs/formats/device.md.
#pragma once

#include <vector>

#include "sim/node.h"
#include "store/shard_store.h"

namespace claudefs::simulator {

struct DeviceShard {
  std::string path;
  store::ShardKey key;
  u32 length = 0;  // of the content, in bytes
  u64 entry = 0;   // offset of its entry in the device's table
  u64 begin = 0;   // where its first piece begins; most shards have only one piece
  u64 bytes = 0;   // length of the shard's data in that piece
};
std::vector<DeviceShard> shards_on_device(const sim::Node& machine);

}  // namespace claudefs::simulator
