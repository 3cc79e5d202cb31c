// Moves the limits of a removed directory aside, and forgets them later.
#include "meta/detail/removed_quotas.h"

#include "meta/detail/charging.h"
#include "meta/detail/quota.h"
#include "meta/ops/ops.h"

namespace claudefs::meta {
namespace {

Result<Nothing> apply_retire_quota(ApplyContext& context, const RetireQuota& op) {
  if (op.is_message) note_received(context);
  const QuotaRecord heard = load_quota(context, op.subject);
  // A new directory with this id cannot have limits before a message arrives, because its count waits for it.
  if (!op.is_message && heard.version != op.version) return Nothing{};
  const InodeId within = op.leaves_enclosing ? InodeId{} : heard.within;
  QuotaLimitRecord record = load_limit(context, op.subject);
  if (has_limits(record.limits))
    context.store(removed_quota_key(op.subject, op.born),
                  RemovedQuotaRecord{op.subject, op.born, op.removed, record.limits});
  else if (within == heard.within)
    return Nothing{};
  store_limit(context, op.subject, {.granted = record.granted, .version = context.hlc()});
  tell_within(context, op.subject, within);
  return Nothing{};
}

Result<Nothing> apply_forget_removed_quota(ApplyContext& context, const ForgetRemovedQuota& op) {
  context.remove(removed_quota_key(op.subject, op.born));
  return Nothing{};
}

}  // namespace

void register_removed_quotas(OperationTable& table) {
  table.command<RetireQuota>(apply_retire_quota, claims_nothing);
  table.command<ForgetRemovedQuota>(apply_forget_removed_quota, claims_nothing);
  table.procedure<RestoreQuota>(restore_quota, claims_nothing);
}

}  // namespace claudefs::meta
