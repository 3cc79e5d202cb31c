// The strips of one disk, as rows of the node's key-value store: docs/formats/strip-index.md. The disk is the
// authority. The rows may lag behind it after a crash, so each start checks them.
#pragma once

#include "base/fields.h"
#include "store/detail/free_units.h"
#include "store/detail/shared_strips.h"
#include "store/kv.h"
#include "store/strip_sums.h"

namespace claudefs::store::detail {

struct Strip {
  ShardInfo info;
  u64 sequence = 0;       // unless it is a strip file
  std::vector<Run> runs;  // likewise
  std::vector<Piece> pieces() const;
  static auto fields(auto& self) { return field_list(self.info.length, self.sequence, self.runs); }
};

// Through any view of the index.
Result<std::optional<Strip>> find_strip(const Kv& kv, const DeviceId& device, const ShardKey& key);
Result<std::vector<ShardInfo>> list_strips(const Kv& kv, const DeviceId& device,
                                           std::optional<ShardKey> after, std::size_t count);

class StripIndex {
 public:
  struct Totals {
    u64 bytes = 0;
    u64 max_sequence = 0;
    bool built = false;    // a check has completed once
    u64 device_bytes = 0;  // of a raw device, when it was last opened
    // The sums and the rows of kStripDisks are complete. An older release drops this field when it writes.
    bool is_summarized = false;
    static auto fields(auto& self) {
      return field_list(self.bytes, self.max_sequence, self.built, self.device_bytes, self.is_summarized);
    }
  };
  StripIndex(Kv& kv, const DeviceId& device);

  // The first error of the store. After one, results may be incomplete and nothing is changed.
  Result<void> status() const { return status_; }
  const std::shared_ptr<SharedStrips>& shared() const { return shared_; }
  void invalidate(const Error& why) const;    // the disk has failed
  void note_failure(const Error& why) const;  // of the key-value store
  const Totals& totals() const { return totals_; }
  std::optional<Strip> find(const ShardKey& key) const;
  std::vector<ShardInfo> list(std::optional<ShardKey> after, std::size_t count) const;
  std::vector<ShardInfo> list_directory(u8 directory, std::optional<ShardKey> after, std::size_t count) const;
  std::vector<Piece> pieces(u32 first_unit, u32 end_unit) const;  // that start in this range
  // True only if pieces() would return these. It reads no row.
  bool sums_match(u32 first_unit, u32 end_unit, const std::vector<Piece>& pieces) const;
  // One step towards Totals::is_summarized. Changes may go on between the steps.
  runtime::Task<void> summarize_next(runtime::Env& env);

  // Both return the strip that had the key.
  std::optional<Strip> put(const Strip& strip) { return replace(strip.info.key, &strip); }
  std::optional<Strip> erase(const ShardKey& key) { return replace(key, nullptr); }
  void mark_built();
  void set_device_bytes(u64 bytes);

 private:
  using Sums = std::map<std::string, StripSum>;  // by row, without the prefix
  void add_to(Sums& sums, const Strip& strip, i64 factor) const;
  void add_to(KvBatch& batch, const Sums& sums);
  std::string disk_row(const ShardKey& key) const;
  std::optional<Strip> replace(const ShardKey& key, const Strip* strip);
  std::vector<std::pair<std::string, std::string>> rows_of(const Strip& strip) const;
  void commit(KvBatch batch);
  template <class Row>
  std::optional<Row> load(const std::string& key) const;
  template <class T>
  bool succeeded(const Result<T>& result) const;

  Kv& kv_;
  std::string prefix_;
  const std::shared_ptr<SharedStrips> shared_;
  Totals totals_;
  Sums sums_;  // all stored ones, so that no change waits for a read
  std::optional<ShardKey> summarized_through_;
  mutable Result<void> status_;
};

}  // namespace claudefs::store::detail
