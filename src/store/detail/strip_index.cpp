#include "store/detail/strip_index.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "runtime/disk_readers.h"
#include "store/detail/strip_rows.h"
#include "store/strip_warming.h"
#include "wire/codec.h"

namespace claudefs::store {
namespace detail {
namespace {

constexpr std::size_t kRowsPerStep = 1024;

u64 bytes_on_disk(const Strip& strip) {
  const u32 length = strip.info.length;
  return strip.runs.empty() ? shard_file_bytes(length) : u64{units_of_shard(length)} * kUnitBytes;
}

StripSum sum_of(const Piece& piece) {
  const ShardKey& key = piece.shard.key;
  return sum_of_one({key.segment.value, u64{key.index} << 32 | key.generation, piece.sequence,
                     u64{piece.shard.length} << 32 | piece.start, u64{piece.count} << 32 | piece.before});
}

Result<std::vector<ShardInfo>> list_rows(const Kv& kv, const std::string& table,
                                         std::optional<ShardKey> after, std::size_t count) {
  std::vector<ShardInfo> out;
  const std::unique_ptr<KvIterator> row = kv.iterate();
  row->seek(after ? table + ordered(*after) + '\0' : table, end_of_prefix(table));
  for (; out.size() < count && row->valid(); row->next()) {
    TRY_ASSIGN(const Strip strip, wire::decode<Strip>(as_bytes(row->value())));
    out.push_back({key_at_end(row->key()), strip.info.length});
  }
  TRY(row->status());
  return out;
}

// Errors other than a cold row are left to the reads that follow.
using IndexReads = std::function<Result<void>(const Kv&)>;
runtime::Task<void> warm_index(runtime::Env* env, Kv* kv, IndexReads reads) {
  kv->set_cached_only(true);
  const Result<void> cached = reads(*kv);
  kv->set_cached_only(false);
  if (cached || cached.error().code != kColdRead) co_return;
  const std::shared_ptr<const Kv> rows = kv->snapshot();
  if (rows == nullptr) co_return;
  std::function<void()> work = [reads, rows] { (void)reads(*rows); };
  co_await runtime::disk_readers(*env).run(std::move(work));
}

runtime::Task<void> warm_rows(runtime::Env* env, Kv* kv, std::string first, std::string end,
                              std::size_t count) {
  return warm_index(env, kv, [first = std::move(first), end = std::move(end), count](const Kv& rows) {
    const std::unique_ptr<KvIterator> row = rows.iterate();
    row->seek(first, end);
    for (std::size_t read = 0; read < count && row->valid(); ++read) row->next();
    return row->status();
  });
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
  if (!result) note_failure(result.error());
  return result.has_value();
}

void StripIndex::note_failure(const Error& why) const {
  if (!status_) return;
  invalidate({Errc::io_error, "the strip index failed: " + why.text});
  log::error("store", "the strip index failed", {log::kv("error", why.text)});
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
  totals_ = load<Totals>(prefix_ + kTotals).value_or(Totals{.is_summarized = true});
  if (!totals_.is_summarized) return;
  const std::unique_ptr<KvIterator> row = kv_.iterate();
  for (const char table : {kRangeSums, kGroupSums}) {
    for (row->seek(prefix_ + table, end_of_prefix(prefix_ + table)); row->valid(); row->next())
      if (const auto sum = wire::decode<StripSum>(as_bytes(row->value())); succeeded(sum))
        sums_.emplace(row->key().substr(prefix_.size()), *sum);
    (void)succeeded(row->status());
  }
  shared_->mark_summarized();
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

Result<std::vector<ShardInfo>> list_strips(const Kv& kv, const DeviceId& device,
                                           std::optional<ShardKey> after, std::size_t count) {
  return list_rows(kv, index_prefix(device) + kByKey, after, count);
}

std::vector<ShardInfo> StripIndex::list(std::optional<ShardKey> after, std::size_t count) const {
  auto strips = list_strips(kv_, shared_->device, after, count);
  return succeeded(strips) ? std::move(*strips) : std::vector<ShardInfo>();
}

std::vector<ShardInfo> StripIndex::list_directory(u8 directory, std::optional<ShardKey> after,
                                                  std::size_t count) const {
  auto strips = list_rows(kv_, prefix_ + kByDirectory + ordered(directory), after, count);
  return succeeded(strips) ? std::move(*strips) : std::vector<ShardInfo>();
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

bool StripIndex::sums_match(u32 first_unit, u32 end_unit, const std::vector<Piece>& pieces) const {
  if (!totals_.is_summarized || first_unit % kUnitsPerGroup != 0 ||
      (end_unit % kUnitsPerGroup != 0 && end_unit != ~u32{0}))
    return false;
  StripSum rest;
  for (const Piece& piece : pieces) rest.add(sum_of(piece));
  const std::string end = kGroupSums + ordered(end_unit);
  for (auto at = sums_.lower_bound(kGroupSums + ordered(first_unit)); at != sums_.end() && at->first < end;
       ++at)
    rest.add(at->second, -1);
  return status_ && rest == StripSum();
}

void StripIndex::add_to(Sums& sums, const Strip& strip, i64 factor) const {
  const ShardKey& key = strip.info.key;
  const SegmentId range = range_around(key.segment, RangeBits::wide).first;
  if (factor > 0 || !CFS_MUTANT(store_sums_miss_removal))
    sums[kRangeSums + ordered(range.value)].add(store::sum_of(key), factor);
  for (const Piece& piece : strip.pieces())
    sums[kGroupSums + ordered(piece.start / kUnitsPerGroup * kUnitsPerGroup)].add(sum_of(piece), factor);
}

void StripIndex::add_to(KvBatch& batch, const Sums& sums) {
  for (const auto& [row, change] : sums) {
    StripSum& sum = sums_[row];
    sum.add(change);
    if (sum != StripSum()) {
      batch.put(prefix_ + row, wire::encode_text(sum));
    } else {
      batch.remove(prefix_ + row);
      sums_.erase(row);
    }
  }
}

runtime::Task<void> StripIndex::summarize_next(runtime::Env& env) {
  const std::string table = prefix_ + kByKey;
  const std::string first = summarized_through_ ? table + ordered(*summarized_through_) + '\0' : table;
  co_await warm_rows(&env, &kv_, first, end_of_prefix(table), kRowsPerStep);
  KvBatch batch;
  if (!summarized_through_) {
    for (const char sums : {kRangeSums, kGroupSums})
      batch.remove_range(prefix_ + sums, end_of_prefix(prefix_ + sums));
    commit(std::exchange(batch, {}));
  }
  Sums sums;
  std::unique_ptr<KvIterator> row = kv_.iterate();
  row->seek(first, end_of_prefix(table));
  for (std::size_t count = 0; count < kRowsPerStep && row->valid(); ++count, row->next()) {
    Result<Strip> strip = wire::decode<Strip>(as_bytes(row->value()));
    if (!succeeded(strip)) co_return;
    summarized_through_ = strip->info.key = key_at_end(row->key());
    add_to(sums, *strip, 1);
    batch.put(disk_row(strip->info.key), {});
  }
  if (!succeeded(row->status())) co_return;
  totals_.is_summarized = !row->valid();
  row.reset();
  add_to(batch, sums);
  commit(std::move(batch));
  if (totals_.is_summarized && status_) shared_->mark_summarized();
}

std::string StripIndex::disk_row(const ShardKey& key) const {
  return disks_prefix(key).append(as_text(shared_->device));
}

std::vector<std::pair<std::string, std::string>> StripIndex::rows_of(const Strip& strip) const {
  const std::string key = ordered(strip.info.key), value = wire::encode_text(strip);
  std::vector<std::pair<std::string, std::string>> rows{{prefix_ + kByKey + key, value},
                                                        {disk_row(strip.info.key), {}}};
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
  if (totals_.is_summarized || key <= summarized_through_) {
    Sums sums;
    if (old) add_to(sums, *old, -1);
    if (strip != nullptr) add_to(sums, *strip, 1);
    add_to(batch, sums);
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

Result<std::vector<std::size_t>> disks_to_ask(const Kv& kv, const SharedDisks& disks, const ShardKey& key) {
  using namespace detail;
  std::vector<std::size_t> out;
  for (std::size_t i = 0; i < disks.size(); ++i)
    if (disks.size() == 1 || !disks[i]->is_summarized()) out.push_back(i);
  if (out.size() == disks.size()) return out;
  const std::string prefix = disks_prefix(key);
  const std::unique_ptr<KvIterator> row = kv.iterate();
  for (row->seek(prefix, end_of_prefix(prefix)); row->valid(); row->next())
    for (std::size_t i = 0; i < disks.size(); ++i)
      if (row->key().ends_with(as_text(disks[i]->device)) && std::ranges::count(out, i) == 0)
        out.push_back(i);
  TRY(row->status());
  return out;
}

runtime::Task<void> warm_strip_rows(runtime::Env& env, const ShardStore& store, std::vector<ShardKey> keys) {
  const SharedDisks disks = store.shared();
  if (disks.empty()) co_return;
  detail::IndexReads reads = [disks, keys = std::move(keys)](const Kv& kv) -> Result<void> {
    for (const ShardKey& key : keys) {
      TRY_ASSIGN(const std::vector<std::size_t> asked, disks_to_ask(kv, disks, key));
      for (const std::size_t disk : asked)
        if (const auto strip = detail::find_strip(kv, disks[disk]->device, key); !strip)
          return fail(strip.error());
    }
    return {};
  };
  co_await detail::warm_index(&env, store.index(), std::move(reads));
}

runtime::Task<void> warm_strip_list(runtime::Env& env, const ShardStore& store, std::optional<ShardKey> after,
                                    std::size_t count) {
  using namespace detail;
  const SharedDisks disks = store.shared();
  count = list_share(count, disks.size());
  for (const std::shared_ptr<SharedStrips>& disk : disks) {
    const std::string table = index_prefix(disk->device) + kByKey;
    const std::string first = after ? table + ordered(*after) + '\0' : table;
    co_await warm_rows(&env, store.index(), first, end_of_prefix(table), count);
  }
}

runtime::Task<void> warm_strip_units(runtime::Env& env, std::shared_ptr<SharedStrips> disk,
                                     std::vector<u32> starts, u32 count) {
  using namespace detail;
  return warm_index(&env, &disk->kv,
                    [table = index_prefix(disk->device) + kByUnit, starts = std::move(starts),
                     count](const Kv& kv) -> Result<void> {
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
  if (batch.empty()) return {};
  batch.put(std::string(kStripDisks), {});
  return kv.write(batch);
}

runtime::Task<Result<void>> forget_other_disks(runtime::Env& env, Kv& kv, std::vector<DeviceId> devices) {
  using namespace detail;
  const std::optional<std::string> is_due = co_await kv.get(kStripDisks);
  for (std::string next = std::string(kStripDisks) + '\0'; is_due && !next.empty();) {
    co_await warm_rows(&env, &kv, next, end_of_prefix(kStripDisks), kRowsPerStep);
    KvBatch batch;
    std::unique_ptr<KvIterator> row = kv.iterate();
    row->seek(next, end_of_prefix(kStripDisks));
    for (std::size_t count = 0; count < kRowsPerStep && row->valid(); ++count, row->next())
      if (std::ranges::none_of(devices,
                               [&](const DeviceId& id) { return row->key().ends_with(as_text(id)); }))
        batch.remove(std::string(row->key()));
    co_await row->status();
    next = row->valid() ? row->key() : "";
    row.reset();
    if (next.empty()) batch.remove(std::string(kStripDisks));
    if (!batch.empty()) co_await kv.write(batch);
    co_await env.executor().sleep(std::chrono::milliseconds(10));
  }
  co_return Result<void>();
}

}  // namespace claudefs::store
