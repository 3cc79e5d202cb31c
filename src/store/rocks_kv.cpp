#include <rocksdb/cache.h>
#include <rocksdb/convenience.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/file_checksum.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/perf_context.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/table.h>
#include <rocksdb/write_batch.h>

#include <rocksdb/system_clock.h>
#include <algorithm>
#include <array>
#include <atomic>
#include <bit>

#include "base/log.h"
#include "runtime/pinned_directories.h"
#include "runtime/shared_semaphore.h"
#include "runtime/thread_lock.h"
#include "store/detail/rocks_files.h"
#include "store/inspect.h"
#include "store/kv_compaction.h"
#include "store/kv_uncached.h"
#include "store/memory_kv.h"

namespace claudefs::store {
namespace {

constexpr std::string_view kChecksumName = "FileChecksumCrc32c";
constexpr u64 kFreeLeast = 16_MiB;  // free space that its disk must have beyond what it is about to write
// At these limits the store reports a stall. RocksDB's own, at which it blocks the reactor, are higher.
constexpr int kWriteBuffers = 2;
constexpr int kMaxLevel0Files = 20;
constexpr u64 kMaxCompactionDebt = 64_GiB;

// The partitions of a node make their checkpoints at the same time, and one flush is to cover them all.
constexpr runtime::Duration kFlushGatherTime = std::chrono::milliseconds(5);

// A worker whose snapshot is older has hung in a read, and its requests need another node.
constexpr runtime::Duration kReadHangsAfter = std::chrono::seconds(2);

// Only for a metric. Each partition counts on a cache line of its own.
struct alignas(64) RowsRead {
  std::atomic<u64> count = 0;
  void add() { count.fetch_add(1, std::memory_order_relaxed); }
};
std::array<RowsRead, 64> rows_read;
std::atomic<u64> write_cpu_nanoseconds = 0;  // also for a metric

Error error_of(const rocksdb::Status& status, const std::string& directory) {
  std::string text = status.ToString();
  const std::string pinned = runtime::pinned_path(directory);
  for (std::size_t at = 0; pinned != directory && (at = text.find(pinned, at)) != text.npos;
       at += directory.size())
    text.replace(at, pinned.size(), directory);
  text = directory + ": " + text;
  // RocksDB has no code for a lock that is taken. Its message then begins so, and the path comes behind it.
  // In other errors the path may contain the word "lock" too.
  const std::string_view message = status.getState() == nullptr ? "" : status.getState();
  if (status.IsCorruption())
    return {Errc::corrupt, text +
                               "; if the cluster has other nodes, stop this node, empty its data directory "
                               "and let it rejoin the cluster"};
  if (status.IsIncomplete()) return {kColdRead, {}};
  if (status.IsNoSpace()) return {Errc::no_space, text + "; its disk is full: free some space there"};
  if (status.IsIOError() &&
      (message.starts_with("lock hold by current process") || message.starts_with("While lock file: ")))
    return {Errc::locked, text + "; another process uses it"};
  if (status.IsInvalidArgument()) return {Errc::invalid_argument, text};
  return {Errc::io_error, text};
}
rocksdb::Slice slice(std::string_view text) { return {text.data(), text.size()}; }
std::string_view view(const rocksdb::Slice& text) { return {text.data(), text.size()}; }

rocksdb::CompressionType lz4_or_none() {
  const auto supported = rocksdb::GetSupportedCompressions();
  const bool lz4 = std::find(supported.begin(), supported.end(), rocksdb::kLZ4Compression) != supported.end();
  return lz4 ? rocksdb::kLZ4Compression : rocksdb::kNoCompression;
}

// Uses little memory above all, because a node shares its RAM with everything else on the machine.
rocksdb::Options options_for(const RocksOptions& wanted) {
  rocksdb::BlockBasedTableOptions table;
  // Each part of the cache has a lock. Rows that are larger than a part would be read anew each time.
  const int part_bits = std::clamp(static_cast<int>(std::bit_width(wanted.cache_bytes / 64_MiB)), 1, 6);
  table.block_cache = rocksdb::NewLRUCache(wanted.cache_bytes, part_bits);
  // Split index and filters into parts: as a whole they grow with the table to more than a megabyte.
  table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
  table.partition_filters = true;
  table.cache_index_and_filter_blocks = true;
  table.pin_top_level_index_and_filter = true;
  table.cache_index_and_filter_blocks_with_high_priority = true;
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10, false));
  table.block_size = 8 << 10;
  table.checksum = rocksdb::kXXH3;
  table.format_version = 5;

  rocksdb::Options options;
  options.create_if_missing = true;
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  options.write_buffer_size = wanted.write_buffer_bytes;
  options.max_write_buffer_number = kWriteBuffers + 1;
  options.level0_slowdown_writes_trigger = 2 * kMaxLevel0Files;
  options.level0_stop_writes_trigger = 3 * kMaxLevel0Files;
  options.soft_pending_compaction_bytes_limit = 2 * kMaxCompactionDebt;
  // Most searches for missing rows (names to be made, requests not seen before) end here, without a look at
  // the tables.
  options.memtable_prefix_bloom_size_ratio = 0.04;
  options.memtable_whole_key_filtering = true;
  options.target_file_size_base = std::max<u64>(wanted.write_buffer_bytes, 8_MiB);
  options.max_bytes_for_level_base = 8 * options.target_file_size_base;
  options.level_compaction_dynamic_level_bytes = true;
  options.compression = lz4_or_none();
  options.max_background_jobs = wanted.background_jobs;
  options.max_open_files = wanted.open_tables;
  options.skip_stats_update_on_db_open = true;
  options.bytes_per_sync = 1_MiB;  // so that a compaction does not end with a storm of writes
  options.paranoid_checks = true;
  options.file_checksum_gen_factory = rocksdb::GetFileChecksumGenCrc32cFactory();
  options.stats_dump_period_sec = 0;
  options.stats_persist_period_sec = 0;
  options.max_log_file_size = 1_MiB;
  options.keep_log_file_num = 2;
  options.info_log_level = rocksdb::WARN_LEVEL;
  return options;
}

// Compares a table's bytes with the checksum that was stored when it was written.
rocksdb::Status verify_whole(rocksdb::Env& env, const std::string& path, const std::string& known) {
  std::unique_ptr<rocksdb::SequentialFile> file;
  rocksdb::Status status = env.NewSequentialFile(path, &file, rocksdb::EnvOptions());
  const auto sum = rocksdb::GetFileChecksumGenCrc32cFactory()->CreateFileChecksumGenerator({});
  std::string piece(1_MiB, '\0');
  rocksdb::Slice read;
  for (bool end = false; status.ok() && !end;) {
    status = file->Read(piece.size(), &read, piece.data());
    if (status.ok()) sum->Update(read.data(), read.size());
    end = read.empty();
  }
  if (!status.ok()) return status;
  sum->Finalize();
  if (sum->GetChecksum() == known) return status;
  return rocksdb::Status::Corruption("the file's checksum is wrong");
}

// For a table without such a checksum. This does not check the parts of its filter.
rocksdb::Status verify_blocks(rocksdb::Env& env, const std::string& path) {
  rocksdb::Options options;
  options.env = &env;
  rocksdb::SstFileReader reader(options);
  const rocksdb::Status status = reader.Open(path);
  return status.ok() ? reader.VerifyChecksum() : status;
}

// A table of level 0 goes where an ordinary compaction would put it. Others stay in their level.
rocksdb::Status rewrite_table(rocksdb::DB& db, const std::string& file) {
  std::vector<rocksdb::LiveFileMetaData> live;
  db.GetLiveFilesMetaData(&live);
  const auto table = std::ranges::find(live, file, &rocksdb::LiveFileMetaData::name);
  if (table == live.end() || table->being_compacted) return {};
  int level = db.NumberLevels() - 1;
  for (const rocksdb::LiveFileMetaData& other : live)
    if (other.level >= std::max(table->level, 1)) level = std::min(level, other.level);
  rocksdb::CompactionOptions how;
  how.compression = lz4_or_none();
  how.output_file_size_limit = db.GetOptions().target_file_size_base;
  const rocksdb::Status status = db.CompactFiles(how, {file}, level);
  const bool lost_race = status.IsAborted() || status.IsInvalidArgument();  // to another compaction
  return lost_race ? rocksdb::Status() : status;
}

class RocksIterator final : public KvIterator {
 public:
  RocksIterator(rocksdb::DB& db, rocksdb::ReadOptions how, RowsRead& counter) : counter_(counter) {
    how.iterate_upper_bound = &end_;  // every Seek reads it again
    it_.reset(db.NewIterator(how));
  }
  void seek(std::string_view key, std::string_view end) override {
    end_text_ = end.empty() ? kBehindAll : end;
    end_ = slice(end_text_);
    counting([&] { it_->Seek(slice(key)); });
  }
  bool valid() const override {
    if (it_->Valid()) return true;
    // An iteration that ends early must not look complete, because nobody can act on half a scan.
    if (!it_->status().ok() && !it_->status().IsIncomplete())
      log::error("store", "key-value scan failed", {log::kv("error", it_->status().ToString())});
    return false;
  }
  void next() override {
    counting([&] { it_->Next(); });
  }
  std::string_view key() const override { return view(it_->key()); }
  std::string_view value() const override { return view(it_->value()); }
  Result<void> status() const override {
    if (it_->status().ok()) return {};
    return fail(error_of(it_->status(), "key-value scan"));
  }
  u64 tombstones_skipped() const override { return passed_; }

 private:
  void counting(auto move) {
    const auto& skipped = rocksdb::get_perf_context()->internal_delete_skipped_count;
    const u64 before = skipped;
    move();
    counter_.add();
    passed_ += skipped - before;
  }

  static constexpr std::string_view kBehindAll =
      "\xff\xff\xff\xff\xff\xff\xff\xff";  // no shard has this number
  RowsRead& counter_;
  std::string end_text_{kBehindAll};
  rocksdb::Slice end_ = slice(end_text_);
  std::unique_ptr<rocksdb::Iterator> it_;
  u64 passed_ = 0;
};

// The snapshots that workers read. Any reactor may use it.
class LentSnapshots {
 public:
  void add(runtime::Instant now, std::weak_ptr<void> life) {
    const std::lock_guard lock(lock_);
    std::erase_if(lent_, [](const Lent& each) { return each.life.expired(); });
    lent_.push_back({now, std::move(life)});
  }
  bool has_hung_read(runtime::Instant now) const {
    const std::lock_guard lock(lock_);
    const auto oldest = std::ranges::find_if(lent_, [](const Lent& each) { return !each.life.expired(); });
    return oldest != lent_.end() && now - oldest->since > kReadHangsAfter;
  }

 private:
  struct Lent {
    runtime::Instant since;
    std::weak_ptr<void> life;
  };
  mutable runtime::ThreadLock lock_;
  std::vector<Lent> lent_;  // oldest first
};

// What the partitions of one database share.
struct Progress {
  std::atomic<u64> writes = 1;
  std::atomic<u64> flushed = 0;    // a value of `writes`
  std::atomic<u64> unstalled = 0;  // the same. Only writes cause a stall, and asking RocksDB takes its mutex
  std::atomic<unsigned> views = 1;
  runtime::SharedSemaphore flushing{1};
  LentSnapshots snapshots;  // of all views: nobody asks those of the strip index whether they are stalled
};

class RocksReader : public Kv {
 public:
  Result<std::optional<std::string>> get(std::string_view key) const override {
    counter_.add();
    std::string value;
    const rocksdb::Status status = db_->Get(how_, slice(key), &value);
    if (!status.ok() && !status.IsNotFound()) return fail(error_of(status, directory_));
    if (!status.ok()) return std::nullopt;
    if (!value.empty() || how_.read_tier == rocksdb::kReadAllTier) return value;
    // RocksDB also answers so if the key may be in a table that it would have to read.
    RocksIterator row(*db_, how_, counter_);
    row.seek(key, std::string(key) + '\0');
    TRY(row.status());
    return row.valid() ? std::optional(std::string(row.value())) : std::nullopt;
  }
  std::unique_ptr<KvIterator> iterate() const override {
    return std::make_unique<RocksIterator>(*db_, how_, counter_);
  }

 protected:
  RocksReader(std::string directory, std::shared_ptr<rocksdb::DB> db, RowsRead& counter)
      : directory_(std::move(directory)), db_(std::move(db)), counter_(counter) {}

  const std::string directory_;
  const std::shared_ptr<rocksdb::DB> db_;
  RowsRead& counter_;
  rocksdb::ReadOptions how_;
};

class RocksSnapshot final : public RocksReader {
 public:
  RocksSnapshot(std::string directory, std::shared_ptr<rocksdb::DB> db, RowsRead& counter)
      : RocksReader(std::move(directory), std::move(db), counter) {
    how_.snapshot = db_->GetSnapshot();
  }
  ~RocksSnapshot() override { db_->ReleaseSnapshot(how_.snapshot); }
  RocksSnapshot(const RocksSnapshot&) = delete;
  RocksSnapshot& operator=(const RocksSnapshot&) = delete;

  Result<void> write(const KvBatch&) override { return fail(Errc::unsupported, "a snapshot is read-only"); }
  runtime::Task<Result<void>> flush() override { co_return Result<void>(); }
  u64 disk_bytes() const override { return 0; }
  std::weak_ptr<void> life() const { return life_; }

 private:
  const std::shared_ptr<void> life_ = std::make_shared<char>();
};

// One reactor's view of the database.
class RocksKv final : public RocksReader, public Rewritable, public Compactable {
 public:
  RocksKv(runtime::Env& env, std::string directory, std::shared_ptr<rocksdb::DB> db, u64 write_buffer_bytes,
          CipherPtr cipher)
      : RocksReader(std::move(directory), std::move(db), rows_read.front()),
        env_(env),
        cipher_(std::move(cipher)),
        memory_most_(kWriteBuffers * write_buffer_bytes),
        progress_(std::make_shared<Progress>()) {}
  RocksKv(runtime::Env& env, const RocksKv& first)
      : RocksReader(first.directory_, first.db_, rows_read.at(first.progress_->views++ % rows_read.size())),
        env_(env),
        cipher_(first.cipher_),
        memory_most_(first.memory_most_),
        progress_(first.progress_),
        is_first_(false) {}

  std::unique_ptr<Kv> add_partition(runtime::Env& env) override {
    return std::make_unique<RocksKv>(env, *this);
  }
  void set_cached_only(bool only) override {
    how_.read_tier = only ? rocksdb::kBlockCacheTier : rocksdb::kReadAllTier;
  }
  std::unique_ptr<Kv> snapshot() override {
    auto rows = std::make_unique<RocksSnapshot>(directory_, db_, counter_);
    progress_->snapshots.add(env_.now(), rows->life());
    if (!is_first_) snapshots_.add(env_.now(), rows->life());
    return rows;
  }

  Result<void> write(const KvBatch& batch) override {
    rocksdb::WriteBatch rows;
    for (const KvBatch::Op& op : batch.ops()) {
      switch (op.kind) {
        case KvBatch::Op::Kind::put:
          rows.Put(op.key, op.value);
          break;
        case KvBatch::Op::Kind::remove:
          rows.Delete(op.key);
          break;
        case KvBatch::Op::Kind::remove_range:
          if (op.key < op.value) rows.DeleteRange(op.key, op.value);
          break;
      }
    }
    rocksdb::WriteOptions how;
    how.disableWAL = true;
    rocksdb::SystemClock& clock = *rocksdb::SystemClock::Default();
    const u64 began = clock.CPUNanos();
    const rocksdb::Status status = db_->Write(how, &rows);
    write_cpu_nanoseconds.fetch_add(clock.CPUNanos() - began, std::memory_order_relaxed);
    ++progress_->writes;
    if (status.ok()) return {};
    return fail(error_of(status, directory_));
  }

  runtime::Task<Result<void>> check_space(u64 bytes) override {
    const runtime::DiskSpace space = co_await env_.disk().space(directory_);
    const u64 needed = room_for(unflushed_bytes() + bytes);
    if (space.free < needed)
      co_return fail(Errc::no_space, fmt::format("{}: {} MiB are free on its disk, {} MiB are needed",
                                                 directory_, space.free / 1_MiB, needed / 1_MiB));
    co_return Result<void>();
  }

  // Call check_space() first.
  runtime::Task<Result<void>> flush() override {
    const u64 needed = progress_->writes;
    const auto turn = co_await progress_->flushing.acquire(env_.executor());
    if (progress_->flushed >= needed) co_return Result<void>();
    if (progress_->views > 1) co_await env_.executor().sleep(kFlushGatherTime);
    const u64 covered = progress_->writes;
    // The worker shares this, and may outlive a caller that is destroyed meanwhile.
    auto status = std::make_shared<rocksdb::Status>();
    co_await env_.offload().run([db = db_, status] {
      rocksdb::FlushOptions how;
      how.wait = true;
      *status = db->Flush(how);
    });
    if (!status->ok()) co_return fail(error_of(*status, directory_));
    progress_->flushed = covered;
    co_return Result<void>();
  }

  std::vector<KvFile> files() const override {
    std::vector<rocksdb::LiveFileMetaData> live;
    db_->GetLiveFilesMetaData(&live);
    std::vector<KvFile> out;
    for (const rocksdb::LiveFileMetaData& file : live) out.push_back({file.name, file.size});
    return out;
  }
  runtime::Task<Result<void>> verify(std::string file) override {
    auto status = std::make_shared<rocksdb::Status>();
    co_await env_.offload().run([db = db_, path = db_->GetName() + file, known = checksum_of(file), status] {
      *status = known.empty() ? verify_blocks(*db->GetEnv(), path) : verify_whole(*db->GetEnv(), path, known);
    });
    if (status->ok()) co_return Result<void>();
    const std::vector<KvFile> live = files();
    if (std::ranges::none_of(live, [&](const KvFile& one) { return one.name == file; }))
      // A compaction has removed it meanwhile.
      co_return fail(Errc::not_found, directory_ + file + " is gone");
    co_return fail(error_of(*status, directory_ + file));
  }

  runtime::Task<Result<std::vector<KvFile>>> stale_files() override {
    auto status = std::make_shared<rocksdb::Status>();
    auto found = std::make_shared<std::vector<KvFile>>();
    const auto version = cipher_ ? cipher_->version() : 0;
    co_await env_.offload().run([directory = db_->GetName(), version, found, status] {
      *status = detail::find_stale_files(directory, version, *found);
    });
    if (!status->ok()) co_return fail(error_of(*status, directory_));
    co_return std::move(*found);
  }
  runtime::Task<Result<void>> rewrite(std::string file) override {
    if (!file.ends_with(".sst")) {
      // The manifest is replaced when it next changes. No row has the empty key.
      KvBatch nothing;
      nothing.remove("");
      co_await check_space(0);
      co_await write(nothing);
      co_return co_await flush().result();
    }
    // At most level 0 and the level below it are written again.
    const u64 needed =
        room_to_flush() + std::min(disk_bytes(), 2 * db_->GetOptions().max_bytes_for_level_base);
    const runtime::DiskSpace space = co_await env_.disk().space(directory_);
    if (space.free < needed)
      co_return fail(Errc::no_space,
                     fmt::format("{} needs {} MiB of free space", directory_, needed / 1_MiB));
    auto status = std::make_shared<rocksdb::Status>();
    co_await env_.offload().run([db = db_, file, status] { *status = rewrite_table(*db, file); });
    if (!status->ok()) co_return fail(error_of(*status, directory_));
    co_return Result<void>();
  }

  void compact_removals(u64 share) override {
    std::vector<rocksdb::LiveFileMetaData> live;
    db_->GetLiveFilesMetaData(&live);
    u64 rows = 0, removals = 0;
    for (const rocksdb::LiveFileMetaData& file : live) {
      rows += file.num_entries;
      if (file.level < db_->NumberLevels() - 1) removals += file.num_deletions;
    }
    if (removals == 0 || removals < rows / share) return;
    const rocksdb::Status status = db_->SuggestCompactRange(db_->DefaultColumnFamily(), nullptr, nullptr);
    CFS_CHECK(status.ok());  // it only marks files
  }

  bool is_stalled() const override {
    if ((is_first_ ? progress_->snapshots : snapshots_).has_hung_read(env_.now())) return true;
    const u64 writes = progress_->writes;
    if (progress_->unstalled == writes) return false;
    if (is_behind()) return true;
    progress_->unstalled = writes;
    return false;
  }
  u64 disk_bytes() const override { return property(Properties::kTotalSstFilesSize); }
  u64 room_to_flush() const override { return room_for(std::max(unflushed_bytes(), memory_most_)); }

 private:
  using Properties = rocksdb::DB::Properties;

  static u64 room_for(u64 unflushed) { return 2 * unflushed + kFreeLeast; }
  u64 property(const std::string& name) const {
    u64 value = 0;
    db_->GetIntProperty(name, &value);
    return value;
  }
  u64 unflushed_bytes() const { return property(Properties::kCurSizeAllMemTables); }

  bool is_behind() const {
    std::string level0_files = "0";
    db_->GetProperty(Properties::kNumFilesAtLevelPrefix + "0", &level0_files);
    return property(Properties::kNumImmutableMemTable) >= kWriteBuffers ||
           std::stoi(level0_files) >= kMaxLevel0Files ||
           property(Properties::kEstimatePendingCompactionBytes) >= kMaxCompactionDebt;
  }
  // Empty if the table was made without a checksum, or is gone.
  std::string checksum_of(const std::string& file) const {
    std::vector<rocksdb::LiveFileMetaData> live;
    db_->GetLiveFilesMetaData(&live);
    for (const rocksdb::LiveFileMetaData& one : live)
      if (one.name == file && one.file_checksum_func_name == kChecksumName) return one.file_checksum;
    return {};
  }

  runtime::Env& env_;
  const CipherPtr cipher_;
  const u64 memory_most_;  // of rows that are not flushed, while the disk has room
  const std::shared_ptr<Progress> progress_;
  const bool is_first_ = true;  // that view reports the hung reads of all
  LentSnapshots snapshots_;
};

// Rewriting files changes no row, so it may bypass the caches.
class CachedRocksKv final : public KvWrapper, public Rewritable, public Compactable, public LayeredKv {
 public:
  CachedRocksKv(std::unique_ptr<Kv> rocks, RocksKv& files)
      : KvWrapper(with_caches(std::move(rocks))), files_(files) {}
  runtime::Task<Result<std::vector<KvFile>>> stale_files() override { return files_.stale_files(); }
  runtime::Task<Result<void>> rewrite(std::string file) override { return files_.rewrite(std::move(file)); }
  void compact_removals(u64 share) override { files_.compact_removals(share); }
  std::unique_ptr<Kv> add_uncached(runtime::Env& env) override { return store::add_uncached(below(), env); }

 private:
  RocksKv& files_;
};

Result<std::unique_ptr<Kv>> open_database(runtime::Env& env, const std::string& directory,
                                          RocksOptions wanted, CipherPtr cipher, bool read_only) {
  const std::shared_ptr<rocksdb::Env> files = rocksdb::NewCompositeEnv(detail::make_rocks_files(cipher));
  rocksdb::Options options = options_for(wanted);
  options.env = files.get();
  options.create_if_missing = !read_only;
  const std::string path = runtime::pinned_path(directory);
  rocksdb::DB* raw = nullptr;
#if ROCKSDB_MAJOR >= 11  // it has no overloads for a raw pointer
  std::unique_ptr<rocksdb::DB> opened;
  const rocksdb::Status status = read_only ? rocksdb::DB::OpenForReadOnly(options, path, &opened)
                                           : rocksdb::DB::Open(options, path, &opened);
  raw = opened.release();
#else
  const rocksdb::Status status =
      read_only ? rocksdb::DB::OpenForReadOnly(options, path, &raw) : rocksdb::DB::Open(options, path, &raw);
#endif
  if (!status.ok()) return fail(error_of(status, directory));
  std::shared_ptr<rocksdb::DB> db(raw, [files](rocksdb::DB* open) { delete open; });
  auto rocks =
      std::make_unique<RocksKv>(env, directory, std::move(db), wanted.write_buffer_bytes, std::move(cipher));
  RocksKv& files_of_rocks = *rocks;
  return std::unique_ptr<Kv>(std::make_unique<CachedRocksKv>(std::move(rocks), files_of_rocks));
}
}  // namespace

runtime::Duration rocks_write_cpu_time() { return runtime::Duration(write_cpu_nanoseconds.load()); }

u64 rocks_rows_read() {
  u64 sum = 0;
  for (const RowsRead& each : rows_read) sum += each.count.load(std::memory_order_relaxed);
  return sum;
}

Result<std::unique_ptr<Kv>> open_rocks(runtime::Env& env, const std::string& directory,
                                       RocksOptions options) {
  return open_rocks(env, directory, options, nullptr);
}

Result<std::unique_ptr<Kv>> open_rocks(runtime::Env& env, const std::string& directory, RocksOptions options,
                                       CipherPtr cipher) {
  return open_database(env, directory, options, std::move(cipher), false);
}

Result<std::unique_ptr<Kv>> open_rocks_read_only(runtime::Env& env, const std::string& directory,
                                                 CipherPtr cipher) {
  if (rocksdb::Env::Default()->FileExists(directory + "/CURRENT").IsNotFound())
    return std::unique_ptr<Kv>(std::make_unique<MemoryKv>());
  return open_database(env, directory, {}, std::move(cipher), true);
}

}  // namespace claudefs::store
