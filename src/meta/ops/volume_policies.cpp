// Sets several policies of a volume atomically, by running their commands within one transaction part.
#include "meta/detail/volume_policies.h"

#include "meta/audit_log.h"
#include "meta/detail/dry_run.h"
#include "meta/detail/volumes.h"
#include "meta/level.h"
#include "meta/retention/rows.h"
#include "meta/session_volume.h"

namespace claudefs::meta {
namespace {

// A feed with consumers cannot be switched off, so they go before it changes and come after.
Result<void> apply_feed_policies(ApplyContext& context, VolumeId volume, const PolicySet& set) {
  if (set.audit > AuditPolicy::opens) return fail(Errc::invalid_argument, "audit is on, opens or off");
  if (set.index == false) TRY(feed::set_consumer(context, volume, kIndexConsumer, false));
  if (set.audit == AuditPolicy::off) TRY(feed::set_consumer(context, volume, kAuditConsumer, false));
  if (set.feed_seconds) TRY(feed::apply_set_feed(context, {volume, *set.feed_seconds}));
  if (set.index == true) TRY(feed::set_consumer(context, volume, kIndexConsumer, true));
  if (set.audit > AuditPolicy::off) TRY(feed::set_consumer(context, volume, kAuditConsumer, true));
  if (set.audit) TRY(apply_set_open_audit(context, {volume, set.audit == AuditPolicy::opens}));
  return {};
}

Result<void> apply_retention_policy(ApplyContext& context, VolumeId volume, const RetentionPolicy& policy) {
  TRY(retention::check_policy({volume, policy}));
  const StoreRetentionPolicy here{context.shard(), volume, policy};
  TRY(here.check(context));
  here.perform(context);
  return {};
}

Result<void> apply_policy_set(ApplyContext& context, const ApplyPolicies& part) {
  TRY_ASSIGN(const PolicySet set, wire::decode<PolicySet>(part.policies));
  const std::optional<Volume> volume = load_volume(context, part.volume);
  if (!volume || volume->state != VolumeState::active) return fail(Errc::not_found, "the volume was deleted");
  const PolicyChange& change = set.change;
  if (change.compression || change.trash_hours || change.dedupe || change.encrypt || change.names)
    TRY(apply_set_volume(context, {volume->name, change}));
  if (set.cache_bytes || set.ttl_seconds)
    TRY(apply_set_cache_policy(context, {volume->name, set.cache_bytes, set.ttl_seconds}));
  if (set.snapshots) TRY(history::apply_set_schedule(context, {volume->id, *set.snapshots}));
  TRY(apply_feed_policies(context, volume->id, set));
  if (set.redundancy) TRY(apply_set_redundancy(context, {volume->name, *set.redundancy}));
  if (set.tier) TRY(apply_set_tier_policy(context, {volume->name, *set.tier}));
  if (set.page_cache) TRY(apply_page_cache_policy(context, volume->id, *set.page_cache));
  if (set.retention) TRY(apply_retention_policy(context, volume->id, *set.retention));
  return {};
}

runtime::Task<Result<Buffer>> run_set_policies(NamespaceService& leader, Asked<SetVolumePolicies> asked) {
  if (asked.shard != ShardId{0})
    co_return fail(Errc::invalid_argument, "shard 0 sets the policies of volumes");
  co_await leader.service().barrier(asked.shard);
  if (!load_volume(leader.state(asked.shard), asked.op.volume))
    co_return fail(Errc::not_found, "the volume was deleted");
  Coordinator::Work work{.answer = [](const After&) { return wire::encode(Nothing{}); }};
  co_return co_await run_with_policies(leader, asked.id, std::move(work), std::move(asked.op)).result();
}

}  // namespace

Locks ApplyPolicies::locks() const { return {{retention::volume_lock(volume), true}}; }

Checked ApplyPolicies::check(const ReadContext& context) const {
  // The coordinator checks each part alone, so without the MakeVolume before it. The decision checks again.
  if (!load_volume(context, volume) && (volume.value & ~kCacheVolumeBit) == next_volume(context).value)
    return std::nullopt;
  DryRun trial(context, {});
  TRY(apply_policy_set(trial, *this));
  return std::nullopt;
}

void ApplyPolicies::perform(ApplyContext& context) const { (void)apply_policy_set(context, *this); }

runtime::Task<Result<Buffer>> run_with_policies(NamespaceService& leader, cluster::RequestId id,
                                                Coordinator::Work work, SetVolumePolicies op) {
  const ReadContext& state = leader.state(ShardId{0});
  work.parts.emplace_back(ApplyPolicies{op.volume, wire::encode(op.policies)});
  // A decision whose part does not fit only says busy, so the cause must be found here.
  std::vector<Part> local = work.parts;
  std::erase_if(local, [](const Part& part) { return shard_of(part) != ShardId{0}; });
  DryRun trial(state, {});
  co_await run_parts(trial, local);
  if (level_of(state) < kPolicySetLevel) co_return fail(Errc::unsupported, kNeedsLevel);
  if (op.policies.retention)
    for (ShardId shard{1}; shard.value < state.shard_count(); ++shard.value)
      work.parts.emplace_back(StoreRetentionPolicy{shard, op.volume, *op.policies.retention});
  co_return co_await leader.coordinator().run(ShardId{0}, id, std::move(work)).result();
}

Result<void> inherit_audit(ApplyContext& context, VolumeId source, VolumeId clone) {
  if (!feed::has_consumer(context, source, kAuditConsumer)) return {};
  return apply_feed_policies(
      context, clone, {.audit = audits_opens(context, source) ? AuditPolicy::opens : AuditPolicy::changes});
}

Result<void> check_not_reserved(std::string_view volume_name) {
  if (volume_name != kS3CatalogVolume) return {};
  return fail(Errc::invalid_argument,
              fmt::format("the volume '{}' is reserved for the cluster's S3 buckets and keys; choose another",
                          volume_name));
}

void register_volume_policies(OperationTable& table) {
  table.procedure<SetVolumePolicies>(run_set_policies, claims_nothing);
}

}  // namespace claudefs::meta
