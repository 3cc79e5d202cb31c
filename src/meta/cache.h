// Cache volumes, which evict their least recently used files: docs/architecture/cache-volumes.md. Level 3.
// Kinds are on the wire: never renumber.
#pragma once

#include "meta/operations.h"
#include "meta/session_volume.h"

namespace claudefs::meta {

inline constexpr u64 kCacheBytesMin = 1_MiB;
inline constexpr u64 kCacheTtlMax = 366 * 86400;   // seconds
inline constexpr u64 kCachedFileBytesMin = 4_KiB;  // what a smaller file counts as, to bound the inodes

struct CachePolicy {
  u64 bytes = 0;
  u64 ttl_seconds = 0;  // since a file's last use; 0: none
  static auto fields(auto& self) { return field_list(self.bytes, self.ttl_seconds); }
};

// To shard 0. Changes the fields that are set. not_found, invalid_argument, not_permitted (an ordinary
// volume)
struct SetCachePolicy {
  static constexpr u16 kKind = 0x0070;
  using Reply = Nothing;
  std::string volume;
  std::optional<u64> bytes, ttl_seconds;
  static auto fields(auto& self) { return field_list(self.volume, self.bytes, self.ttl_seconds); }
};
struct ReadCachePolicies {  // query
  static constexpr u16 kKind = 0x0071;
  struct Row {
    VolumeId volume{};
    CachePolicy policy;
    static auto fields(auto& self) { return field_list(self.volume, self.policy); }
  };
  struct Reply {
    std::vector<Row> rows;
    static auto fields(auto& self) { return field_list(self.rows); }
  };
  static auto fields(auto&) { return field_list(); }
};

// --- Whole files in batches. `parent` is the directory or fragment that has all the names; else: moved. ---

inline constexpr std::size_t kCacheBatchMax = 64;
inline constexpr std::size_t kCacheExtentsMax = 1024;  // of a file

// Creates each file with its content, replacing an existing one. not_permitted (an ordinary volume)
struct PutFiles {
  static constexpr u16 kKind = 0x0072;
  struct File {
    std::string name;
    std::vector<Extent> extents;
    static auto fields(auto& self) { return field_list(self.name, self.extents); }
  };
  struct Reply {
    std::vector<Errc> results;  // cross_device: the existing file is in another shard; unlink it first
    std::vector<InodeId> replaced;
    static auto fields(auto& self) { return field_list(self.results, self.replaced); }
  };
  InodeId parent{};
  Caller caller;
  std::vector<File> files;
  u16 umask = 0;
  Hlc valid_until{};  // as in CommitWrite
  static auto fields(auto& self) {
    return field_list(self.parent, self.caller, self.files, self.umask, self.valid_until);
  }
};
struct FindFiles {  // query
  static constexpr u16 kKind = 0x0073;
  struct File {
    Errc result = Errc::not_found;  // cross_device: only `inode` is set; ask its shard
    InodeId inode{};
    u64 size = 0;
    Time accessed = {};
    std::vector<Extent> extents = {};
    static auto fields(auto& self) {
      return field_list(self.result, self.inode, self.size, self.accessed, self.extents);
    }
  };
  struct Reply {
    std::vector<File> files;
    static auto fields(auto& self) { return field_list(self.files); }
  };
  InodeId parent{};
  Caller caller;
  std::vector<std::string> names;
  bool with_extents = false;
  static auto fields(auto& self) {
    return field_list(self.parent, self.caller, self.names, self.with_extents);
  }
};

// The directory itself, or its fragment that has the name.
InodeId fragment_for(InodeId directory, const FragmentMap& fragments, std::string_view name);

// --- Between shards ---

struct TellCachePolicy {  // from shard 0
  static constexpr u16 kKind = 0x0074;
  using Reply = Nothing;
  VolumeId volume{};
  CachePolicy policy;
  static auto fields(auto& self) { return field_list(self.volume, self.policy); }
};

struct CachedName {
  InodeId inode{};
  InodeId directory{};
  InodeId parent{};  // the directory, or its fragment
  std::string name;
  static auto fields(auto& self) { return field_list(self.inode, self.directory, self.parent, self.name); }
};
// To a file's shard. Messages from different shards arrive in any order, so names are counted.
struct CountCachedName {
  static constexpr u16 kKind = 0x0075;
  using Reply = Nothing;
  VolumeId volume{};
  CachedName name;
  i64 count = 0;
  static auto fields(auto& self) { return field_list(self.volume, self.name, self.count); }
};

struct LruPosition {
  Hlc used{};
  InodeId inode{};
  auto operator<=>(const LruPosition&) const = default;
  static auto fields(auto& self) { return field_list(self.used, self.inode); }
};
struct CachedFile {
  LruPosition position;
  u64 bytes = 0;
  static auto fields(auto& self) { return field_list(self.position, self.bytes); }
};
struct CacheUsage {
  u64 files = 0, bytes = 0;
  bool operator==(const CacheUsage&) const = default;
  static auto fields(auto& self) { return field_list(self.files, self.bytes); }
};
struct ReadCacheUsage {  // query
  static constexpr u16 kKind = 0x0076;
  struct Reply {
    CacheUsage usage;
    std::vector<CachedFile> oldest;
    static auto fields(auto& self) { return field_list(self.usage, self.oldest); }
  };
  VolumeId volume{};
  u64 oldest_max = 0;
  static auto fields(auto& self) { return field_list(self.volume, self.oldest_max); }
};
struct CacheUsageChanged {  // to the volume's coordinator; not replicated
  static constexpr u16 kKind = 0x0077;
  using Reply = Nothing;
  VolumeId volume{};
  ShardId shard{};
  static auto fields(auto& self) { return field_list(self.volume, self.shard); }
};
struct TrimCache {  // from the coordinator; not replicated
  static constexpr u16 kKind = 0x0078;
  using Reply = Nothing;
  VolumeId volume{};
  LruPosition through;
  static auto fields(auto& self) { return field_list(self.volume, self.through); }
};
// Unlinks files whose entry and inode are in this shard. Skips those that were used or renamed meanwhile.
struct EvictFiles {
  static constexpr u16 kKind = 0x0079;
  using Reply = Nothing;
  LruPosition through;
  std::vector<CachedName> names;
  static auto fields(auto& self) { return field_list(self.through, self.names); }
};
struct EvictName {  // to the entry's shard; may span shards. not_found, not_permitted (an ordinary volume)
  static constexpr u16 kKind = 0x007a;
  using Reply = UnlinkReply;
  CachedName name;
  static auto fields(auto& self) { return field_list(self.name); }
};

class ReadContext;
// For audits: compares a shard's LRU index with its inodes. No message may be under way.
std::optional<std::string> cache_index_error(const ReadContext& shard);

}  // namespace claudefs::meta
