// A record that exceeds a row is stored in parts. They alternate between two sets of rows, so the command
// that replaces its own row switches from one whole record to the next.
#include <fmt/format.h>

#include "site/detail/replica.h"

namespace claudefs::site {
namespace {

constexpr std::size_t kRecordPartBytes = 1 << 20;

// In the record's shard, and never an object's id.
std::vector<ObjectId> part_ids(ObjectId id, const Record& head) {
  std::vector<ObjectId> ids;
  for (u32 part = 0; part < head.parts; ++part)
    ids.push_back(
        {derive_id(fmt::format("part {} {} {}", id.high, head.is_in_second_set, part)).high - 1, id.low});
  return ids;
}

}  // namespace

Task<Result<Replica::Answers<meta::ReadRecords>>> Replica::read_records(std::set<ObjectId> ids) {
  constexpr std::size_t kMaxHeadBytes = 64;
  Answers<meta::ReadRecords> rows = co_await query<meta::ReadRecords>(std::move(ids));
  for (auto& [id, row] : rows) {
    split_.erase(id);
    const Record head = row.size() <= kMaxHeadBytes ? parse_value<Record>(row) : Record{};
    if (head.parts == 0) continue;
    split_[id] = head;
    const std::vector<ObjectId> order = part_ids(id, head);
    const auto parts = co_await query<meta::ReadRecords>(std::set(order.begin(), order.end()));
    row.clear();
    for (const ObjectId part : order) row += parts.at(part);
  }
  co_return rows;
}

Task<Result<void>> Replica::store(std::map<ShardId, meta::StoreRecords> changes) {
  std::map<ShardId, meta::StoreRecords> parts, obsolete;
  std::map<ObjectId, Record> heads;
  for (auto& [shard, its] : changes)
    for (auto& [id, row] : its.records) {
      const auto old = split_.find(id);
      if (old != split_.end()) {
        heads[id] = {};
        for (const ObjectId part : part_ids(id, old->second)) obsolete[shard].records[part];
      }
      if (row.size() <= kMaxRowBytes) continue;
      const Record& head =
          heads[id] = {.local = parse_value<Record>(row).local,
                       .parts = static_cast<u32>((row.size() - 1) / kRecordPartBytes + 1),
                       .is_in_second_set = old != split_.end() && !old->second.is_in_second_set};
      for (std::size_t at = 0; const ObjectId part : part_ids(id, head))
        parts[shard].records[part] = row.substr(std::exchange(at, at + kRecordPartBytes), kRecordPartBytes);
      row = wire::encode_text(head);
    }
  if (!parts.empty()) co_await store_rows(std::move(parts));
  co_await store_rows(std::move(changes));
  for (const auto& [id, head] : heads) split_[id] = head;
  std::erase_if(split_, [](const auto& each) { return each.second.parts == 0; });
  if (!obsolete.empty()) co_await store_rows(std::move(obsolete));
  co_return Result<void>();
}

}  // namespace claudefs::site
