// Chooses places on a server's disk to damage: first a file type, then a kind of bytes in it.
#pragma once

#include <optional>
#include <string>

#include "simulator/cluster.h"

namespace claudefs::simulator {

struct DamagePlace {
  std::string path;
  u64 offset = 0;
  std::string name;     // the file type and the kind of bytes: "raft log, record header"
  bool unused = false;  // nothing there will ever be read
  // For a shard on a raw device: its entry in the device's table. If that entry has changed, nobody reads
  // this place any more.
  u64 entry = 0;
  Buffer entry_bytes;
  std::optional<store::ShardKey> entry_of;  // if the place is in the entry itself
};
// Draws a file type first, then a kind of bytes, then a byte, so that all file types are about equally
// frequent. Returns nothing if the server has no file of that type. If the server is running, only files that
// it still reads are considered.
std::optional<DamagePlace> draw_place(Server& server, bool running, sim::RandomStream& random);

struct Damage {
  std::shared_ptr<const void> file;
  Buffer bytes;
  // False if the file is gone or was created anew, or if the place was overwritten.
  bool is_there(Server& server, const DamagePlace& place) const;
};
// Flips a bit, zeroes a sector or writes a block of noise, starting at place.offset. Returns nothing if the
// file no longer exists or if its bytes did not change.
std::optional<Damage> plant(sim::Node& machine, DamagePlace& place, sim::RandomStream& random);

}  // namespace claudefs::simulator
