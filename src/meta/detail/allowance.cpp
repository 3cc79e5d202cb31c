#include "meta/detail/allowance.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/commands.h"

namespace claudefs::meta {

void receive_quota(ApplyContext& context, const QuotaSubject& subject, const QuotaUse& use) {
  if (use.is_nothing()) return;
  QuotaRecord record = load_quota(context, subject);
  const QuotaUse back{record.bytes_limited ? 0 : -use.bytes, record.inodes_limited ? 0 : -use.inodes};
  record.allowed += use;
  record.allowed += back;
  store_quota(context, subject, record);
  if (!back.is_nothing()) context.emit(home_of(subject, context.shard_count()), QuotaMoved{subject, back});
}

void use_allowance(ApplyContext& context, const Payers& payers, const QuotaUse& growth) {
  if (growth.bytes <= 0 && growth.inodes <= 0) return;
  std::string key = allowance_key(context.request().session, payers);
  std::optional<AllowanceRecord> record = context.load<AllowanceRecord>(key);
  if (!record) return;
  const QuotaUse used{std::clamp<i64>(growth.bytes, 0, record->left.bytes),
                      std::clamp<i64>(growth.inodes, 0, record->left.inodes)};
  if (used.is_nothing()) return;
  for (const AllowanceRecord::Part& part : record->parts) receive_quota(context, part.subject, part.of(used));
  if (!CFS_MUTANT(meta_allowance_stays)) record->left += -used;
  if (record->left.is_nothing())
    context.remove(std::move(key));
  else
    context.store(std::move(key), *record);
}

void drop_allowances_of(ApplyContext& context, SessionId session) {
  std::vector<std::pair<std::string, AllowanceRecord>> records;
  const std::string prefix = allowances_key(session);
  context.scan(prefix, prefix, [&](std::string_view key, std::string_view value) {
    Result<AllowanceRecord> record = wire::decode<AllowanceRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    records.emplace_back(key, std::move(*record));
    return true;
  });
  for (auto& [key, record] : records) {
    for (const AllowanceRecord::Part& part : record.parts)
      receive_quota(context, part.subject, part.of(record.left));
    context.remove(std::move(key));
  }
}

}  // namespace claudefs::meta
