#include "store/strip_reader.h"

#include <fmt/format.h>

#include "base/lru.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "runtime/disk_readers.h"
#include "runtime/owner.h"
#include "store/detail/blocks.h"
#include "store/detail/strip_index.h"

namespace claudefs::store {
namespace {
using namespace detail;
using runtime::Task;

class IndexedStripReader final : public StripReader {
 public:
  IndexedStripReader(runtime::Env& env, const ShardStore& store)
      : env_(env), owner_(env), shared_(store.shared()) {
    if (!shared_.empty()) index_ = store.index()->add_partition(env);
    if (!index_) return;
    index_->set_cached_only(true);
    for (const std::shared_ptr<SharedStrips>& disk : shared_) disks_.push_back({disk, disk->files_reader()});
  }

  Task<Result<Buffer>> read(ShardKey key, u32 offset, u32 length, bool verifies) override {
    owner_.check();
    std::shared_ptr<const Located> strip = known(key);
    if (!strip) strip = co_await locate(key);
    const ReadAt read = co_await open(strip);
    if (verifies && strip->head.checksums.empty()) {
      const Buffer head = co_await read_shard_head(read, strip->head.info);
      Located checked = *strip;
      checked.head = co_await parse_shard_head_of(strip->head.info, head);
      strip = remember(std::move(checked));
    }
    Buffer bytes = co_await read_shard_range(read, &strip->head, offset, length, verifies);
    if (!is_current(*strip) && !CFS_MUTANT(store_reader_trusts_freed_units)) {
      CFS_PROBE(store_read_meets_change, "a strip may have changed while another reactor read it");
      co_return fail(Errc::stale, name_of(key) + " has changed during the read");
    }
    co_return bytes;
  }

 private:
  static constexpr u64 kCacheBytes = 4_MiB, kEntryCost = 256;

  struct Disk {
    std::shared_ptr<SharedStrips> strips;
    runtime::Published<SharedStrips::Files> files;
  };
  struct Located {
    const Disk* disk = nullptr;
    u32 version = 0;
    std::vector<Piece> pieces;  // none: a strip file
    ShardHead head;             // without checksums until a read needs them
  };

  static bool is_current(const Located& strip) {
    const SharedStrips& disk = *strip.disk->strips;
    return disk.is_readable() && disk.version(strip.head.info.key) == strip.version;
  }
  std::shared_ptr<const Located> known(const ShardKey& key) {
    const auto* const cached = cache_.find(key);
    return cached != nullptr && is_current(**cached) ? *cached : nullptr;
  }
  std::shared_ptr<const Located> remember(Located strip) {
    const auto kept = std::make_shared<const Located>(std::move(strip));
    cache_.put(kept->head.info.key, kept, kEntryCost + sizeof(u32) * kept->head.checksums.size());
    return kept;
  }

  Task<Result<std::shared_ptr<const Located>>> locate(ShardKey key) {
    if (!index_) co_return fail(Errc::unsupported, "not shared");
    IndexRead<std::vector<std::size_t>> find_disks = [disks = shared_, key](const Kv& kv) {
      return disks_to_ask(kv, disks, key);
    };
    const std::vector<std::size_t> asked = co_await read_index(std::move(find_disks));
    for (const std::size_t position : asked) {
      const Disk& disk = disks_[position];
      if (!disk.strips->is_readable()) continue;
      const u32 version = disk.strips->version(key);
      IndexRead<std::optional<Strip>> find_row = [device = disk.strips->device, key](const Kv& kv) {
        return find_strip(kv, device, key);
      };
      const std::optional<Strip> strip = co_await read_index(std::move(find_row));
      if (strip) co_return remember({&disk, version, strip->pieces(), {strip->info, {}}});
    }
    co_return fail(Errc::not_found, name_of(key) + " is not here");
  }

  // Only a worker waits for the metadata store's disk.
  template <class T>
  using IndexRead = std::function<Result<T>(const Kv&)>;
  template <class T>
  Task<Result<T>> read_index(IndexRead<T> read) {
    Result<T> row = read(*index_);
    if (row || row.error().code != kColdRead) co_return row;
    const std::shared_ptr<const Kv> snapshot = index_->snapshot();
    if (!snapshot) co_return row;
    const auto found = std::make_shared<Result<T>>();
    co_await runtime::disk_readers(env_).run([found, snapshot, read] { *found = read(*snapshot); });
    co_return std::move(*found);
  }

  // A strip file is opened for each read, so that no reactor keeps a deleted one.
  Task<Result<ReadAt>> open(std::shared_ptr<const Located> strip) {
    const std::shared_ptr<const SharedStrips::Files> files = strip->disk->files.get();
    const ShardInfo& info = strip->head.info;
    if (strip->pieces.empty()) {
      const std::string path = fmt::format("{}/{}/{}", files->directory,
                                           shard_directory_name(info.key.segment), shard_file_name(info));
      const std::shared_ptr<runtime::File> file =
          co_await env_.disk().open(path, runtime::OpenMode::read_only);
      co_return [file](u64 offset, MutableByteSpan into) { return file->read_at(offset, into); };
    }
    // All pieces of a strip are in one file.
    std::vector<Piece> pieces = strip->pieces;
    const auto found = files->by_number.find(pieces.front().start / files->units_per_file);
    if (found == files->by_number.end() || !found->second) co_return fail(Errc::unsupported, "not shared");
    for (Piece& piece : pieces) piece.start %= files->units_per_file;
    const ReadAt read_file = [&env = env_, file = found->second](u64 offset, MutableByteSpan into) {
      return file->read_at(env, offset, into);
    };
    co_return [read_file, pieces = std::move(pieces), files](u64 offset, MutableByteSpan into) {
      return read_pieces(read_file, files->offset_of_unit, pieces, offset, into);
    };
  }

  runtime::Env& env_;
  const runtime::Owner owner_;
  const SharedDisks shared_;
  std::unique_ptr<Kv> index_;  // this reactor's view; null if there can be none
  std::vector<Disk> disks_;
  Lru<ShardKey, std::shared_ptr<const Located>> cache_{kCacheBytes};
};

}  // namespace

std::unique_ptr<StripReader> StripReader::create(runtime::Env& env, const ShardStore& store) {
  return std::make_unique<IndexedStripReader>(env, store);
}

}  // namespace claudefs::store
