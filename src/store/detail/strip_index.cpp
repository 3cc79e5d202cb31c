#include "store/detail/strip_index.h"

#include <algorithm>

#include "base/log.h"
#include "runtime/disk_readers.h"
#include "store/detail/fixed.h"
#include "store/strip_warming.h"
#include "wire/codec.h"

namespace claudefs::store {
namespace detail {
namespace {

constexpr std::string_view kStripIndexes = "\xff\xffs";
constexpr char kByKey = 'k', kByDirectory = 'd', kByUnit = 'u', kTotals = 't';
constexpr std::size_t kStripKeyBytes = 13;

std::string index_prefix(const DeviceId& device) {
  return std::string(kStripIndexes).append(as_text(device));
}

template <class T>
std::string ordered(T number) {
  std::array<std::byte, sizeof(T)> bytes{};
  put_fixed(bytes, 0, std::byteswap(number));
  return std::string(as_text(bytes));
}
std::string ordered(const ShardKey& key) {
  return ordered(key.segment.value) + ordered(key.index) + ordered(key.generation);
}
ShardKey key_at_end(std::string_view row) {
  const ByteSpan bytes = as_bytes(row).last(kStripKeyBytes);
  return {SegmentId{std::byteswap(get_fixed<u64>(bytes, 0))}, get_fixed<u8>(bytes, 8),
          std::byteswap(get_fixed<u32>(bytes, 9))};
}

u64 bytes_on_disk(const Strip& strip) {
  const u32 length = strip.info.length;
  return strip.runs.empty() ? shard_file_bytes(length) : u64{units_of_shard(length)} * kUnitBytes;
}

// Errors other than a cold row are left to the reads that follow.
using IndexReads = std::function<Result<void>(const Kv&, const DeviceId&)>;
runtime::Task<void> warm_indexes(runtime::Env* env, std::vector<std::shared_ptr<SharedStrips>> disks,
                                 IndexReads reads) {
  for (const std::shared_ptr<SharedStrips>& disk : disks) {
    disk->kv.set_cached_only(true);
    const Result<void> cached = reads(disk->kv, disk->device);
    disk->kv.set_cached_only(false);
    if (cached || cached.error().code != kColdRead) continue;
    const std::shared_ptr<const Kv> rows = disk->kv.snapshot();
    if (rows == nullptr) continue;
    std::function<void()> work = [reads, rows, device = disk->device] { (void)reads(*rows, device); };
    co_await runtime::disk_readers(*env).run(std::move(work));
  }
}

}  // namespace

std::vector<Piece> Strip::pieces() const {
  std::vector<Piece> out;
  u32 before = 0;
  for (const Run& run : runs) {
    out.push_back({info, sequence, run.start, run.count, before});
    before += run.count;
  }
  return out;
}

template <class T>
bool StripIndex::succeeded(const Result<T>& result) const {
  if (!result && status_) {
    invalidate({Errc::io_error, "the strip index failed: " + result.error().text});
    log::error("store", "the strip index failed", {log::kv("error", result.error().text)});
  }
  return result.has_value();
}

template <class Row>
std::optional<Row> StripIndex::load(const std::string& key) const {
  const Result<std::optional<std::string>> value = kv_.get(key);
  if (!succeeded(value) || !*value) return std::nullopt;
  Result<Row> row = wire::decode<Row>(as_bytes(**value));
  return succeeded(row) ? std::optional(std::move(*row)) : std::nullopt;
}

StripIndex::StripIndex(Kv& kv, const DeviceId& device)
    : kv_(kv), prefix_(index_prefix(device)), shared_(std::make_shared<SharedStrips>(kv, device)) {
  totals_ = load<Totals>(prefix_ + kTotals).value_or(Totals());
}

std::optional<Strip> StripIndex::find(const ShardKey& key) const {
  Result<std::optional<Strip>> strip = find_strip(kv_, shared_->device, key);
  return succeeded(strip) ? std::move(*strip) : std::nullopt;
}

void StripIndex::invalidate(const Error& why) const {
  status_ = fail(Errc::io_error, why.text);
  shared_->close();
}

Result<std::optional<Strip>> find_strip(const Kv& kv, const DeviceId& device, const ShardKey& key) {
  TRY_ASSIGN(const std::optional<std::string> row, kv.get(index_prefix(device) + kByKey + ordered(key)));
  if (!row) return std::nullopt;
  TRY_ASSIGN(Strip strip, wire::decode<Strip>(as_bytes(*row)));
  strip.info.key = key;
  return strip;
}

std::vector<ShardInfo> StripIndex::list(std::optional<ShardKey> after, std::size_t count) const {
  return list_rows(prefix_ + kByKey, after, count);
}

std::vector<ShardInfo> StripIndex::list_directory(u8 directory, std::optional<ShardKey> after,
                                                  std::size_t count) const {
  return list_rows(prefix_ + kByDirectory + ordered(directory), after, count);
}

std::vector<ShardInfo> StripIndex::list_rows(const std::string& table, std::optional<ShardKey> after,
                                             std::size_t count) const {
  std::vector<ShardInfo> out;
  const std::unique_ptr<KvIterator> row = kv_.iterate();
  row->seek(after ? table + ordered(*after) + '\0' : table, end_of_prefix(table));
  for (; out.size() < count && row->valid(); row->next())
    if (const auto strip = wire::decode<Strip>(as_bytes(row->value())); succeeded(strip))
      out.push_back({key_at_end(row->key()), strip->info.length});
  succeeded(row->status());
  return out;
}

std::vector<Piece> StripIndex::pieces(u32 first_unit, u32 end_unit) const {
  std::vector<Piece> out;
  const std::string table = prefix_ + kByUnit;
  const std::unique_ptr<KvIterator> row = kv_.iterate();
  for (row->seek(table + ordered(first_unit), table + ordered(end_unit)); row->valid(); row->next())
    if (const auto piece = wire::decode<Piece>(as_bytes(row->value())); succeeded(piece))
      out.push_back(*piece);
  succeeded(row->status());
  return out;
}

std::vector<std::pair<std::string, std::string>> StripIndex::rows_of(const Strip& strip) const {
  const std::string key = ordered(strip.info.key), value = wire::encode_text(strip);
  std::vector<std::pair<std::string, std::string>> rows{{prefix_ + kByKey + key, value}};
  if (strip.runs.empty())
    rows.emplace_back(prefix_ + kByDirectory + ordered(static_cast<u8>(strip.info.key.segment.value)) + key,
                      value);
  for (const Piece& piece : strip.pieces())
    rows.emplace_back(prefix_ + kByUnit + ordered(piece.start), wire::encode_text(piece));
  return rows;
}

std::optional<Strip> StripIndex::replace(const ShardKey& key, const Strip* strip) {
  KvBatch batch;
  std::optional<Strip> old = find(key);
  if (old) {
    totals_.bytes -= bytes_on_disk(*old);
    for (auto& [row, value] : rows_of(*old)) batch.remove(std::move(row));
  }
  if (strip != nullptr) {
    totals_.bytes += bytes_on_disk(*strip);
    totals_.max_sequence = std::max(totals_.max_sequence, strip->sequence);
    for (auto& [row, value] : rows_of(*strip)) batch.put(std::move(row), std::move(value));
  }
  commit(std::move(batch));
  if (old) shared_->outdate(key);
  return old;
}

void StripIndex::mark_built() {
  if (!std::exchange(totals_.built, true)) commit({});
}

void StripIndex::set_device_bytes(u64 bytes) {
  if (std::exchange(totals_.device_bytes, bytes) != bytes) commit({});
}

void StripIndex::commit(KvBatch batch) {
  batch.put(prefix_ + kTotals, wire::encode_text(totals_));
  if (status_) succeeded(kv_.write(batch));
}

}  // namespace detail

runtime::Task<void> warm_strip_rows(runtime::Env& env, const ShardStore& store, std::vector<ShardKey> keys) {
  return detail::warm_indexes(&env, store.shared(),
                              [keys = std::move(keys)](const Kv& kv, const DeviceId& device) -> Result<void> {
                                for (const ShardKey& key : keys)
                                  if (const auto strip = detail::find_strip(kv, device, key); !strip)
                                    return fail(strip.error());
                                return {};
                              });
}

runtime::Task<void> warm_strip_list(runtime::Env& env, const ShardStore& store, std::optional<ShardKey> after,
                                    std::size_t count) {
  using namespace detail;
  return warm_indexes(&env, store.shared(), [after, count](const Kv& kv, const DeviceId& device) {
    const std::string table = index_prefix(device) + kByKey;
    const std::unique_ptr<KvIterator> row = kv.iterate();
    row->seek(after ? table + ordered(*after) + '\0' : table, end_of_prefix(table));
    for (std::size_t rows = 0; rows < count && row->valid(); ++rows) row->next();
    return row->status();
  });
}

runtime::Task<void> warm_strip_units(runtime::Env& env, std::shared_ptr<SharedStrips> disk,
                                     std::vector<u32> starts, u32 count) {
  using namespace detail;
  return warm_indexes(
      &env, {std::move(disk)},
      [starts = std::move(starts), count](const Kv& kv, const DeviceId& device) -> Result<void> {
        const std::string table = index_prefix(device) + kByUnit;
        const std::unique_ptr<KvIterator> row = kv.iterate();
        for (const u32 start : starts) {
          row->seek(table + ordered(start), table + ordered(start + std::min(count, ~start)));
          while (row->valid()) row->next();
          TRY(row->status());
        }
        return {};
      });
}

Result<void> drop_other_strip_indexes(Kv& kv, const std::vector<DeviceId>& devices) {
  using namespace detail;
  KvBatch batch;
  const std::unique_ptr<KvIterator> row = kv.iterate();
  const std::string end = end_of_prefix(kStripIndexes);
  for (row->seek(kStripIndexes, end); row->valid();) {
    const std::string prefix(row->key().substr(0, kStripIndexes.size() + sizeof(DeviceId)));
    if (std::ranges::count(devices, prefix, index_prefix) == 0)
      batch.remove_range(prefix, end_of_prefix(prefix));
    row->seek(end_of_prefix(prefix), end);
  }
  TRY(row->status());
  return batch.empty() ? Result<void>() : kv.write(batch);
}

}  // namespace claudefs::store
