#include "simulator/detail/device_shards.h"

#include <algorithm>
#include <cstring>

#include "simulator/cluster.h"

namespace claudefs::simulator {
namespace {

constexpr u64 kTableAt = 1_MiB;
constexpr u64 kTableBytes = 4_MiB;
constexpr u64 kEntry = 32;
constexpr u64 kUnit = 16_KiB;
constexpr u64 kBlock = 4096;

template <class T>
T number_at(const std::byte* at) {
  T out{};
  std::memcpy(&out, at, sizeof out);
  return out;
}

// A simulated server uses only one group.
void add_shards_of(const sim::Node& machine, const std::string& path, std::vector<DeviceShard>& out) {
  const Buffer table = *machine.file_content(path, kTableAt, kTableBytes);
  for (u64 unit = 0; unit < table.size() / kEntry; ++unit) {
    const std::byte* entry = table.data() + unit * kEntry;
    const bool is_first_piece = entry[21] == std::byte{1} && number_at<u16>(entry + 24) == 0;
    if (!is_first_piece) continue;
    DeviceShard shard;
    shard.path = path;
    shard.length = number_at<u32>(entry + 4);
    shard.key.segment = SegmentId{number_at<u64>(entry + 8)};
    shard.key.generation = number_at<u32>(entry + 16);
    shard.key.index = number_at<u8>(entry + 20);
    shard.entry = kTableAt + unit * kEntry;
    shard.begin = kTableAt + kTableBytes + unit * kUnit;
    const u64 head = (64 + 4 * ((u64{shard.length} + kBlock - 1) / kBlock) + kBlock - 1) / kBlock * kBlock;
    shard.bytes = std::min(head + shard.length, number_at<u16>(entry + 22) * kUnit);
    out.push_back(shard);
  }
}
}  // namespace

std::vector<DeviceShard> shards_on_device(const sim::Node& machine) {
  std::vector<DeviceShard> out;
  for (const std::string& path : machine.file_names())
    if (path == kDataDirectory || path.ends_with(".arena")) add_shards_of(machine, path, out);
  return out;
}

}  // namespace claudefs::simulator
