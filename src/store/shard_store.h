// The shards of sealed segments on one node, in a directory or on a raw device. Formats:
// docs/formats/shard.md (a header with magic, version, segment, index, length and its own CRC; a CRC-32C for
// every 4 KiB block, checked on every read) and device.md. A shard never changes once it is written, and
// exists completely or not at all.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/buffer.h"
#include "base/fields.h"
#include "base/ids.h"
#include "base/result.h"
#include "runtime/env.h"
#include "store/superblock.h"

namespace claudefs::store {

struct ShardKey {
  SegmentId segment{};
  u8 index = 0;        // place in the stripe
  u32 generation = 0;  // grows when a segment is laid out anew, so that old and new shards never mix
  auto operator<=>(const ShardKey&) const = default;
  static auto fields(auto& self) { return field_list(self.segment, self.index, self.generation); }
};
struct ShardInfo {
  ShardKey key;
  u32 length = 0;
};

// A strip with its checksums, which any reactor can compute.
struct PreparedStrip {
  static PreparedStrip of(ShardKey key, std::vector<Buffer> data, bool is_rewrite);
  ShardKey key;
  std::vector<Buffer> data;
  Buffer head;
  bool is_rewrite = false;  // see ShardStore::rewrite()
};

class Kv;
class SharedStrips;

inline constexpr runtime::Duration kIndexCheckWait = std::chrono::seconds(1);
struct StripIndexOptions {
  // Must outlive the store. For other reactors to read it, it must have no caches: store/kv_uncached.h.
  // nullptr: a new index in memory.
  Kv* kv = nullptr;
  DeviceId device{};
  // How long opening waits for the check of an existing index. The rest of it runs in the background.
  runtime::Duration check_wait = kIndexCheckWait;
  // Whether a directory may put new strips in arena files (docs/formats/arena.md). Empty: never.
  std::function<bool()> may_use_arenas = {};
};
inline constexpr u32 kArenaFormat = 4;  // the format of a data directory that permits them

// Of a store in a directory. The counts begin when it is opened.
struct DirectoryStats {
  u64 flushes = 0;
  u64 spare_bytes = 0;  // free for strips, although the file system counts them as used
  u64 losses = 0;       // how often strips have left the store because their file was deleted or truncated
};
Result<void> drop_other_strip_indexes(Kv& kv, const std::vector<DeviceId>& devices);
// Afterwards, in the background: removes the rest of those disks' rows. It resumes after a restart.
runtime::Task<Result<void>> forget_other_disks(runtime::Env& env, Kv& kv, std::vector<DeviceId> devices);

// The disks of one node, whose indexes share a Kv.
using SharedDisks = std::vector<std::shared_ptr<SharedStrips>>;
// The positions of the disks that may have this strip. `kv`: any view of their index.
Result<std::vector<std::size_t>> disks_to_ask(const Kv& kv, const SharedDisks& disks, const ShardKey& key);

// Strips are spread at random, so a page of a node's list takes about its share from each disk.
inline std::size_t list_share(std::size_t count, std::size_t disks) {
  return disks <= 2 ? count : std::min(count, count / disks * 2 + 8);
}

class ShardStore {
 public:
  // Opens the store in `directory`, on one disk. It refuses writes if it would use more than `bytes_max`
  // (no_space).
  static runtime::Task<Result<std::unique_ptr<ShardStore>>> open(runtime::Env& env, std::string directory,
                                                                 u64 bytes_max, StripIndexOptions index = {});
  // Opens the store on the raw device `path`, which must have the superblock of `index.device`. The same
  // limit applies.
  static runtime::Task<Result<std::unique_ptr<ShardStore>>> open_device(runtime::Env& env, std::string path,
                                                                        u64 bytes_max,
                                                                        StripIndexOptions index);
  virtual ~ShardStore() = default;
  // `overloaded` while the index is being checked against the disk. Then list() and contains() may be wrong,
  // and a call that would rely on them fails with this error. After any other error the disk is out of use.
  virtual Result<void> index_status() const { return {}; }
  bool is_checking_index() const {
    const Result<void> status = index_status();
    return !status && status.error().code == Errc::overloaded;
  }
  // Durable when it ends. To write the same key again with the same bytes is no error (a retry).
  virtual runtime::Task<Result<void>> write(ShardKey key, std::vector<Buffer> data) = 0;
  // Errors: not_found, corrupt (a block is damaged: rebuild it), io_error, out_of_range.
  virtual runtime::Task<Result<Buffer>> read(ShardKey key, u32 offset, u32 length) = 0;
  // Reads the whole shard from disk and checks it: header, table, padding, every block. Errors: as read().
  virtual runtime::Task<Result<void>> verify(ShardKey key) = 0;
  virtual runtime::Task<Result<void>> remove(ShardKey key) = 0;  // no error if it does not exist
  // The first `count` shards with a key greater than `after`, sorted.
  virtual std::vector<ShardInfo> list(std::optional<ShardKey> after = {},
                                      std::size_t count = SIZE_MAX) const = 0;
  virtual bool contains(ShardKey key) const = 0;
  virtual u64 used_bytes() const = 0;
  virtual u64 capacity_bytes() const = 0;
  // Says how much space is left for shards on the disk, which others may fill too. Valid until the next call.
  virtual void limit_to_free(u64 /*bytes*/) {}
  // True if it lies on several disks and takes a failing one out itself. Then an error says nothing about the
  // other shards.
  virtual bool judges_disks() const { return false; }
  virtual runtime::Task<void> stop() = 0;
  // Checks that the disk still has the shard at its full length, without reading it. Errors: as read().
  virtual runtime::Task<Result<void>> probe(ShardKey key) = 0;
  // Like write(), for data that the cluster already stores elsewhere. It tends to live longer than new data.
  virtual runtime::Task<Result<void>> rewrite(ShardKey key, std::vector<Buffer> data) {
    return write(key, std::move(data));
  }
  // Like read(), but it may skip the header and the checksums. For a reader that verifies the bytes itself.
  virtual runtime::Task<Result<Buffer>> read_unverified(ShardKey key, u32 offset, u32 length) {
    return read(key, offset, length);
  }
  virtual DirectoryStats directory_stats() const { return {}; }
  virtual runtime::Task<Result<void>> write_prepared(PreparedStrip strip) {
    return strip.is_rewrite ? rewrite(strip.key, std::move(strip.data))
                            : write(strip.key, std::move(strip.data));
  }
  // One for each disk, for store/strip_reader.h. Any reactor may call it.
  virtual SharedDisks shared() const { return {}; }
  // This reactor's view of the index of those disks. Null without any.
  virtual Kv* index() const { return nullptr; }
  // Another reactor has failed to read the index, so the disk is out of use.
  virtual void invalidate_index(const Error& /*why*/) {}
  // The same store, for the reactor of `env`, which calls this. Null: it serves only one (store/drive.h).
  virtual std::unique_ptr<ShardStore> view_for(runtime::Env& /*env*/) const { return nullptr; }
  // From now on, only read() and its like read this store.
  virtual void stop_sharing() {}
};

}  // namespace claudefs::store
