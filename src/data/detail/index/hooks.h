// Hooks lead from content to the home that indexes it: docs/architecture/chunk-index.md#homes. They are only
// hints, so a missing or wrong one costs a duplicate.
#pragma once

#include "base/lru.h"
#include "codec/chunk_name.h"
#include "data/operations.h"
#include "meta/operation_table.h"

namespace claudefs::data {

// True for one chunk in 16. All forms of a chunk ID give the same result.
inline bool is_hook(const codec::ChunkHash& hash) { return static_cast<u8>(hash.bytes[8]) % 16 == 0; }

// Among so many chunks without a hook, the one with the smallest stem serves as one.
inline constexpr std::size_t kMinChunksForHook = 4;

inline constexpr std::string_view kHookPrefix = "h";
struct HookRecord {
  ShardId home{};
  static auto fields(auto& self) { return field_list(self.home); }
};

// From a home to the shard of the stems, when these chunks have entered or left its index.
struct UpdateHooks {
  static constexpr u16 kKind = 0x0236;
  using Reply = meta::Nothing;
  ShardId home{};
  std::vector<codec::ChunkHash> added, removed;  // stems
  static auto fields(auto& self) { return field_list(self.home, self.added, self.removed); }
};

// To the shard of the hash. The leader answers without a read barrier.
struct FindHome {
  static constexpr u16 kKind = 0x0237;
  struct Reply {
    std::optional<ShardId> home;
    bool is_named_by_hash = false;   // this shard's own index has the chunk
    std::optional<ShardId> claimed;  // without a `home`: the first claim of any writer
    static auto fields(auto& self) { return field_list(self.home, self.is_named_by_hash, self.claimed); }
  };
  codec::ChunkHash hash;
  std::optional<ShardId> claim;  // where the writer would store the chunk
  static auto fields(auto& self) { return field_list(self.hash, self.claim); }
};

// Concurrent writers of the same content agree on a home before any of them has committed. Only in memory.
using HomeClaims = Lru<codec::ChunkHash, ShardId>;
inline constexpr u64 kMaxHomeClaims = 16384;

FindHome::Reply find_home(const meta::ReadContext& context, const FindHome& op, HomeClaims& claims);
// Tells the hooks' shards about those of these chunks that are hooks, or serve as one.
void emit_hooks(meta::ApplyContext& context, const std::vector<codec::ChunkHash>& added,
                const std::vector<codec::ChunkHash>& removed);
void register_hooks(meta::OperationTable& table);

}  // namespace claudefs::data
