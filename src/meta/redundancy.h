// How many failures the data of a volume must survive: docs/architecture/volumes.md. Shard 0 decides it and
// tells every shard; a shard whose files refer to chunks tells the chunks' shards. Kinds are on the wire:
// never renumber.
#pragma once

#include <string>
#include <vector>

#include "meta/operations.h"

namespace claudefs::meta {

class ReadContext;

// Data is cut into `data_shards` shards, and `parity_shards` more are made. So many shards may be lost. 0+0:
// by the number of nodes.
struct Redundancy {
  u8 data_shards = 0;
  u8 parity_shards = 0;
  bool is_set() const { return data_shards != 0; }
  auto operator<=>(const Redundancy&) const = default;
  static auto fields(auto& self) { return field_list(self.data_shards, self.parity_shards); }
};
std::string to_string(Redundancy redundancy);  // "4+2", "auto"

// --- to shard 0 ---

struct SetRedundancy {  // not_found (the volume), invalid_argument
  static constexpr u16 kKind = 0x01b8;
  using Reply = Nothing;
  std::string volume;
  Redundancy redundancy;
  static auto fields(auto& self) { return field_list(self.volume, self.redundancy); }
};
struct ReadRedundancyReply {
  struct Row {
    VolumeId volume{};
    Redundancy redundancy;
    bool told = false;  // every shard knows
    static auto fields(auto& self) { return field_list(self.volume, self.redundancy, self.told); }
  };
  std::vector<Row> rows;
  static auto fields(auto& self) { return field_list(self.rows); }
};
struct ReadRedundancy {  // query: the volumes for which it was ever set
  static constexpr u16 kKind = 0x01b9;
  using Reply = ReadRedundancyReply;
  static auto fields(auto&) { return field_list(); }
};

// --- to every shard ---

struct TellRedundancy {  // from shard 0
  static constexpr u16 kKind = 0x01ba;
  using Reply = Nothing;
  VolumeId volume{};
  Redundancy redundancy;
  static auto fields(auto& self) { return field_list(self.volume, self.redundancy); }
};

// --- to the chunks' shards (shard_of_chunk); registered by data/ ---

// Sent behind the ChunkDeltas by which files got references to these chunks.
struct WantChunks {
  static constexpr u16 kKind = 0x020d;
  using Reply = Nothing;
  Redundancy redundancy;
  std::vector<codec::ChunkHash> hashes;
  static auto fields(auto& self) { return field_list(self.redundancy, self.hashes); }
};

// The redundancy that the volume asks for, as far as this shard knows.
Redundancy redundancy_of(const ReadContext& context, VolumeId volume);

// For audits: chunks of files in volumes that ask for a redundancy.
struct WantedChunk {
  codec::ChunkHash hash;
  Redundancy redundancy;
};
std::vector<WantedChunk> list_wanted_chunks(const ReadContext& context);

}  // namespace claudefs::meta
