// A subject's limits at its home shard, and how much of them the shards have been granted.
#include <algorithm>

#include "meta/detail/charging.h"
#include "meta/detail/owner_quotas.h"
#include "meta/detail/quota.h"
#include "meta/hlc.h"
#include "meta/ops/ops.h"
#include "meta/service/namespace_service.h"
#include "meta/service/trash_eviction.h"
#include "meta/tenants.h"

namespace claudefs::meta {
namespace {

constexpr QuotaUse kGrantMost{1 << 30, 65536};  // in addition to what is asked for

struct Limit {
  i64 value = 0;  // 0: none
  bool is_soft = false;
};
Limit limit_now(i64 hard, i64 soft, Hlc over_since, u64 grace_seconds, Hlc now) {
  const bool expired = soft != 0 && over_since != Hlc{} && now >= hlc_after(over_since, grace_seconds * 1000);
  if (expired && (hard == 0 || soft < hard)) return {soft, true};
  return {hard, false};
}

// How much to grant for `need`, or nothing if too little is left.
std::optional<i64> share(i64 need, const Limit& limit, i64 granted, i64 most, u16 shard_count) {
  if (need <= 0) return 0;
  if (limit.value == 0) return need + most;
  const i64 left = limit.value - granted - need;
  if (left < 0) return std::nullopt;
  return need + std::min(most, left / (2 * i64{shard_count}));
}

std::string text_of(const ReadContext& context, const QuotaSubject& subject, const Limit& limit,
                    std::string_view what) {
  return fmt::format("{} has reached its {}limit of {} {}", quota_subject_name(context, subject),
                     limit.is_soft ? "soft " : "", limit.value, what);
}

}  // namespace

QuotaLimitRecord load_limit(const ReadContext& context, const QuotaSubject& subject) {
  return context.load<QuotaLimitRecord>(quota_key(Table::quota_limit, subject)).value_or(QuotaLimitRecord{});
}

void store_limit(ApplyContext& context, const QuotaSubject& subject, const QuotaLimitRecord& record) {
  std::string key = quota_key(Table::quota_limit, subject);
  const bool limited = record.limits.limits_bytes() || record.limits.limits_inodes();
  if (limited || !record.granted.is_nothing())
    context.store(std::move(key), record);
  else
    context.remove(std::move(key));
}

QuotaUse excess_of(const ReadContext& home, const QuotaSubject& subject, const QuotaUse& need, Hlc now) {
  const QuotaLimitRecord record = load_limit(home, subject);
  const QuotaLimits limits = limits_in_force(home, subject, record.limits);
  const auto excess = [&](i64 QuotaUse::* figure, Hlc over_since) -> i64 {
    const i64 limit =
        limit_now(limits.hard.*figure, limits.soft.*figure, over_since, limits.grace_seconds, now).value;
    return limit == 0 || need.*figure <= 0 ? 0 : record.granted.*figure + need.*figure - limit;
  };
  return {excess(&QuotaUse::bytes, record.bytes_over_since),
          excess(&QuotaUse::inodes, record.inodes_over_since)};
}

namespace {

Result<RecordQuota::Reply> apply_record_quota(ApplyContext& context, const RecordQuota& op) {
  const QuotaLimits& limits = op.limits;
  if (std::min({limits.hard.bytes, limits.hard.inodes, limits.soft.bytes, limits.soft.inodes}) < 0)
    return fail(Errc::invalid_argument, "a limit below 0");
  announce_limits(context, op.subject, limits, op.within);
  return RecordQuota::Reply{context.hlc()};
}

Result<GrantQuota::Reply> apply_grant_quota(ApplyContext& context, const GrantQuota& op) {
  QuotaLimitRecord record = load_limit(context, op.subject);
  const QuotaLimits limits = limits_in_force(context, op.subject, record.limits);
  const Limit bytes_limit = limit_now(limits.hard.bytes, limits.soft.bytes, record.bytes_over_since,
                                      limits.grace_seconds, context.hlc());
  const Limit inodes_limit = limit_now(limits.hard.inodes, limits.soft.inodes, record.inodes_over_since,
                                       limits.grace_seconds, context.hlc());
  const auto bytes =
      share(op.need.bytes, bytes_limit, record.granted.bytes, kGrantMost.bytes, context.shard_count());
  if (!bytes) return GrantQuota::Reply{false, text_of(context, op.subject, bytes_limit, "bytes")};
  const auto inodes =
      share(op.need.inodes, inodes_limit, record.granted.inodes, kGrantMost.inodes, context.shard_count());
  if (!inodes) return GrantQuota::Reply{false, text_of(context, op.subject, inodes_limit, "inodes")};
  const QuotaUse given{*bytes, *inodes};
  record.granted += given;
  store_limit(context, op.subject, record);
  context.emit(op.shard, QuotaGranted{op.subject, given});
  return GrantQuota::Reply{true, {}};
}

Result<Nothing> apply_quota_moved(ApplyContext& context, const QuotaMoved& op) {
  QuotaLimitRecord record = load_limit(context, op.subject);
  record.granted += op.use;
  store_limit(context, op.subject, record);
  return Nothing{};
}

Result<Nothing> apply_nest_quota(ApplyContext& context, const NestQuota& op) {
  note_received(context);
  const InodeId known = load_quota(context, op.subject).within;
  if (!is_within(context, op.subject.volume, known, op.within)) tell_within(context, op.subject, op.within);
  return Nothing{};
}

Result<Nothing> apply_mark_soft(ApplyContext& context, const MarkSoft& op) {
  QuotaLimitRecord record = load_limit(context, op.subject);
  const auto mark = [&](Hlc& since, bool over) {
    if (!over) since = {};
    if (over && since == Hlc{}) since = context.hlc();
  };
  mark(record.bytes_over_since, op.bytes_over);
  mark(record.inodes_over_since, op.inodes_over);
  store_limit(context, op.subject, record);
  return Nothing{};
}

}  // namespace

Result<ListLimitsReply> read_limits(const ReadContext& context, const ListLimits&) {
  ListLimitsReply reply;
  const std::string prefix = key_of_table(Table::quota_limit);
  context.scan(prefix, prefix, [&](std::string_view key, std::string_view value) {
    Result<QuotaLimitRecord> record = wire::decode<QuotaLimitRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    const QuotaSubject subject = subject_of_quota_key(key);
    reply.rows.push_back({subject, limits_in_force(context, subject, record->limits), record->granted,
                          record->bytes_over_since, record->inodes_over_since});
    return true;
  });
  return reply;
}

void register_quota_home(OperationTable& table) {
  table.query<ListLimits>(read_limits, claims_nothing);
  table.command<RecordQuota>(apply_record_quota, claims_nothing);
  table.command<GrantQuota>(apply_grant_quota, claims_nothing);
  table.command<QuotaMoved>(apply_quota_moved, claims_nothing);
  table.command<NestQuota>(apply_nest_quota, claims_nothing);
  table.command<MarkSoft>(apply_mark_soft, claims_nothing);
  table.procedure<SetQuota>(by_quota_service<&QuotaService::set_quota>, claims_nothing);
  table.procedure<QuotaState>(by_quota_service<&QuotaService::quota_state>, claims_nothing);
  table.procedure<CountDirectory>(by_quota_service<&QuotaService::count_directory>, claims_nothing);
  table.procedure<AskQuota>(by_quota_service<&QuotaService::ask_quota>, claims_nothing);
}

}  // namespace claudefs::meta
