// An ordered key-value store inside one node. Shard state machines write to it.
//
// On real nodes this is one RocksDB without a WAL (the Raft log is the log). A batch is atomic. Batches
// become durable in order, at flush() or earlier, so after a crash the store has some prefix of the batches.
// In the simulator it is in memory (MemoryKv); crash() returns that to its last flush or to a later batch.
// Calls are synchronous, because gets mostly find their rows in caches
// (docs/decisions/0002-kv-on-the-reactor.md).
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "runtime/env.h"

namespace claudefs::store {

class KvBatch {
 public:
  struct Op {
    enum class Kind : std::uint8_t { put, remove, remove_range } kind;
    std::string key;    // or the first key of the range
    std::string value;  // or the end of the range, exclusive
  };
  void put(std::string key, std::string value) {
    ops_.push_back({Op::Kind::put, std::move(key), std::move(value)});
  }
  void remove(std::string key) { ops_.push_back({Op::Kind::remove, std::move(key), {}}); }
  void remove_range(std::string first, std::string end) {
    ops_.push_back({Op::Kind::remove_range, std::move(first), std::move(end)});
  }
  const std::vector<Op>& ops() const { return ops_; }
  bool empty() const { return ops_.empty(); }
  void clear() { ops_.clear(); }

 private:
  std::vector<Op> ops_;
};

// Ascending by key. It shows the store as it was when the iterator was made.
class KvIterator {
 public:
  virtual ~KvIterator() = default;
  // Goes to the first key >= `key`. The iteration ends before `end`, or with the last key if that is empty.
  // Pass an end if you know it: then removed rows behind it cost nothing.
  virtual void seek(std::string_view key, std::string_view end = {}) = 0;
  virtual bool valid() const = 0;
  virtual void next() = 0;
  virtual std::string_view key() const = 0;
  virtual std::string_view value() const = 0;
  // When valid() is false: ok at the end of the keys, else the disk error that ended the scan early.
  virtual Result<void> status() const { return {}; }
  // How many removed rows it has stepped over so far.
  virtual u64 tombstones_skipped() const { return 0; }
};

// The first key behind all keys that begin with `prefix`: the end of a scan of these.
std::string end_of_prefix(std::string_view prefix);

inline constexpr Errc kColdRead = Errc::busy;  // see Kv::set_cached_only()

struct KvFile {
  std::string name;
  u64 bytes = 0;
};

class Kv {
 public:
  virtual ~Kv() = default;
  virtual Result<std::optional<std::string>> get(std::string_view key) const = 0;
  virtual Result<void> write(const KvBatch& batch) = 0;
  virtual std::unique_ptr<KvIterator> iterate() const = 0;
  // When this ends, everything that was written before the call is durable.
  virtual runtime::Task<Result<void>> flush() = 0;
  // Flushes or compactions are behind. Writes still succeed, but will soon block: pause them if possible.
  virtual bool is_stalled() const { return false; }
  virtual u64 disk_bytes() const = 0;
  // How much must be free on its disk, so that it can flush however many rows it has in memory.
  virtual u64 room_to_flush() const { return 0; }
  // The files with the durable content, for a scrub, and a full check of one of them. Errors: corrupt,
  // not_found (it is gone), io_error.
  virtual std::vector<KvFile> files() const { return {}; }
  virtual runtime::Task<Result<void>> verify(std::string /*file*/) { co_return Result<void>(); }
  // Fails with no_space if its disk could not take a flush after so many more bytes of rows.
  virtual runtime::Task<Result<void>> check_space(u64 /*bytes*/) { co_return Result<void>(); }

  // A view with its own caches for the reactor of `env`, on which this is called. A key must always be used
  // through the same view. Order of durability and flush() hold for each view by itself. The store must
  // outlive its views. Null: this store serves only one reactor.
  virtual std::unique_ptr<Kv> add_partition(runtime::Env& /*env*/) { return nullptr; }

  // While it is set, gets and new iterators fail with kColdRead instead of reading the disk.
  virtual void set_cached_only(bool /*only*/) {}
  // The rows as they are now, read-only, for one worker thread. It may outlive the store, and its reads fill
  // the store's block cache. Null: there is none now.
  virtual std::unique_ptr<Kv> snapshot() { return nullptr; }
};

struct RocksOptions {
  u64 cache_bytes = 64u << 20;
  u64 write_buffer_bytes = 16u << 20;
  int background_jobs = 2;  // flushes and compactions at once
  int open_tables = 512;
};
// Errors: corrupt (names the directory and says how to make the node anew), io_error, locked.
Result<std::unique_ptr<Kv>> open_rocks(runtime::Env& env, const std::string& directory,
                                       RocksOptions options = {});

}  // namespace claudefs::store
