// What the watch over soft limits and their alerts read and keep.
#include "meta/soft_quotas.h"

#include <map>

#include "meta/detail/owner_quotas.h"
#include "meta/detail/quota.h"
#include "meta/level.h"
#include "meta/ops/ops.h"

namespace claudefs::meta {
namespace {

Result<ListSoftQuotas::Reply> read_soft_quotas(const ReadContext& context, const ListSoftQuotas&) {
  if (level_of(context) < kSoftQuotaAlertLevel) return fail(Errc::unsupported, kNeedsLevel);
  std::map<QuotaSubject, ListSoftQuotas::Row> rows;
  const std::string limits = key_of_table(Table::quota_limit),
                    alerts = owner_table_key(OwnerTable::soft_alert);
  context.scan(limits, limits, [&](std::string_view key, std::string_view value) {
    const Result<QuotaLimitRecord> record = wire::decode<QuotaLimitRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    const auto [earlier, later] = std::minmax(record->bytes_over_since, record->inodes_over_since);
    if (later != Hlc{}) rows[subject_of_quota_key(key)].over_since = earlier != Hlc{} ? earlier : later;
    return true;
  });
  context.scan(alerts, alerts, [&](std::string_view key, std::string_view value) {
    Result<SoftQuotaAlert> alert = wire::decode<SoftQuotaAlert>(as_bytes(value));
    CFS_CHECK(alert.has_value());
    rows[subject_of_owner_table_key(key)].alert = std::move(*alert);
    return true;
  });
  ListSoftQuotas::Reply reply;
  for (auto& [subject, row] : rows) reply.rows.emplace_back(std::move(row)).subject = subject;
  return reply;
}

Result<Nothing> apply_note_soft_quota_alert(ApplyContext& context, const NoteSoftQuotaAlert& op) {
  if (level_of(context) < kSoftQuotaAlertLevel) return fail(Errc::unsupported, kNeedsLevel);
  std::string key = owner_table_key(OwnerTable::soft_alert, op.subject);
  if (op.alert.since == Hlc{})
    context.remove(std::move(key));
  else
    context.store(std::move(key), op.alert);
  return Nothing{};
}

Result<ReadQuotaUses::Reply> read_quota_uses(const ReadContext& context, const ReadQuotaUses& op) {
  ReadQuotaUses::Reply reply;
  for (const QuotaSubject& subject : op.subjects) reply.uses.push_back(load_quota(context, subject).use);
  return reply;
}

}  // namespace

void register_soft_quotas(OperationTable& table) {
  table.query<ListSoftQuotas>(read_soft_quotas, claims_nothing);
  table.command<NoteSoftQuotaAlert>(apply_note_soft_quota_alert, claims_nothing);
  table.query<ReadQuotaUses>(read_quota_uses, claims_nothing);
}

}  // namespace claudefs::meta
