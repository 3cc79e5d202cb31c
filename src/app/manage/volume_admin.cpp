#include "app/manage/volume_admin.h"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "app/audit/changes.h"
#include "app/manage/retention_admin.h"
#include "feed/source.h"
#include "meta/open_audit.h"
#include "search/service.h"

namespace claudefs::app {
namespace {

constexpr runtime::Duration kPatience{30'000'000'000};

// Waits until every shard knows what was set, so that it applies from the first written byte on.
template <class Read>
runtime::Task<Result<void>> wait_until_told(runtime::Env& env, cluster::Router& router) {
  for (const runtime::Instant end = env.now() + kPatience; env.now() < end;) {
    const typename Read::Reply now = co_await router.call(ShardId{0}, Read());
    if (std::ranges::all_of(now.rows, &Read::Reply::Row::told)) co_return Result<void>();
    co_await env.executor().sleep(std::chrono::milliseconds(50));
  }
  co_return fail(Errc::timed_out,
                 "some shards of metadata do not answer, and will hear of it when they do; `claudefs status` "
                 "shows them");
}

// What shard 0 tells all others of a volume.
struct Told {
  meta::Redundancy redundancy;
  meta::TierPolicy tier;
  meta::CachePolicy cache;
  meta::Schedule snapshots;
  u64 feed_seconds = 0;
  bool indexed = false;
  AuditPolicy audited = AuditPolicy::off;
  meta::RetentionPolicy retention;
  VolumeOwner owner;
  VolumeInfo of(meta::Volume volume) const {
    return {std::move(volume), redundancy, tier,    cache,     snapshots,
            feed_seconds,      indexed,    audited, retention, owner};
  }
};
using ToldOfVolumes = std::map<VolumeId, Told>;

runtime::Task<Result<std::vector<meta::SummarizeSnapshots::Row>>> read_snapshot_summary(
    cluster::Router& router) {
  const auto summary = co_await router.call(ShardId{0}, meta::SummarizeSnapshots()).result();
  if (!summary && summary.error().code != Errc::unsupported) co_return fail(summary.error());
  co_return summary.value_or(meta::SummarizeSnapshots::Reply()).rows;
}

runtime::Task<Result<std::vector<meta::Feed>>> read_feeds(cluster::Router& router) {
  const auto listed = co_await router.call(ShardId{0}, meta::ListFeeds()).result();
  if (!listed && listed.error().code != Errc::unsupported) co_return fail(listed.error());
  co_return listed.value_or(meta::ListFeeds::Reply()).feeds;
}

runtime::Task<Result<ToldOfVolumes>> read_told(cluster::Router& router) {
  ToldOfVolumes out;
  const meta::ReadRedundancyReply redundancies = co_await router.call(ShardId{0}, meta::ReadRedundancy());
  for (const auto& row : redundancies.rows) out[row.volume].redundancy = row.redundancy;
  const auto tiers = co_await router.call(ShardId{0}, meta::ReadTierPolicies()).result();
  // A server of an older release does not know the question, and has no such policies.
  if (!tiers && tiers.error().code != Errc::unsupported) co_return fail(tiers.error());
  if (tiers)
    for (const auto& row : tiers->rows) out[row.volume].tier = row.policy;
  const auto caches = co_await router.call(ShardId{0}, meta::ReadCachePolicies()).result();
  if (!caches && caches.error().code != Errc::unsupported) co_return fail(caches.error());
  if (caches)
    for (const auto& [volume, policy] : caches->rows) {
      out[volume].cache = policy;
      out[volume].tier.use = meta::TierUse::off;
    }
  for (const auto& row : co_await read_snapshot_summary(router)) out[row.volume].snapshots = row.schedule;
  for (const meta::Feed& each : co_await read_feeds(router)) {
    out[each.volume].feed_seconds = each.retention_seconds;
    out[each.volume].indexed = each.consumers.contains(meta::kIndexConsumer);
    if (!each.consumers.contains(meta::kAuditConsumer)) continue;
    const meta::SetOpenAudit opens = co_await router.call(ShardId{0}, meta::GetOpenAudit(each.volume));
    out[each.volume].audited = opens.on ? AuditPolicy::opens : AuditPolicy::changes;
  }
  for (const auto& [volume, row] : co_await read_retention_policies(router))
    out[volume].retention = row.policy;
  const TenantAdmin tenants{router};
  for (const auto& [volume, owner] : co_await tenants.owners()) out[volume].owner = owner;
  co_return out;
}

// Sets what every shard has to know.
runtime::Task<Result<void>> tell(runtime::Env& env, cluster::Router& router, meta::Volume volume,
                                 PolicyWords policy) {
  if (policy.cache_bytes || policy.ttl_seconds)
    co_await router.call(ShardId{0},
                         meta::SetCachePolicy{volume.name, policy.cache_bytes, policy.ttl_seconds});
  if (policy.snapshots) co_await router.call(ShardId{0}, meta::SetSchedule{volume.id, *policy.snapshots});
  const feed::Source source{env, router, volume};
  if (policy.index == false) co_await search::set_indexed(source, false);
  if (policy.audit == AuditPolicy::off) co_await audit::set_audited(source, false);
  if (policy.feed_seconds) co_await source.set_retention(*policy.feed_seconds);
  if (policy.index == true) co_await search::set_indexed(source, true);
  if (policy.audit > AuditPolicy::off) {
    co_await audit::set_audited(source, true);
    co_await router.call(ShardId{0}, meta::SetOpenAudit(volume.id, policy.audit == AuditPolicy::opens));
  }
  if (policy.redundancy) {
    co_await router.call(ShardId{0}, meta::SetRedundancy{volume.name, *policy.redundancy});
    co_await wait_until_told<meta::ReadRedundancy>(env, router);
  }
  if (!policy.tier && !policy.tier_after_seconds) co_return Result<void>();
  ToldOfVolumes now = co_await read_told(router);
  const std::optional<meta::TierPolicy> tier = co_await policy.tier_policy(now[volume.id].tier);
  co_await router.call(ShardId{0}, meta::SetTierPolicy{volume.name, *tier});
  co_return co_await wait_until_told<meta::ReadTierPolicies>(env, router).result();
}

// A server of an older release passes over this policy, and refuses nothing.
Result<void> check_names_taken(const meta::PolicyChange& asked, const meta::Volume& volume) {
  if (asked.names.value_or(volume.policy.names) == volume.policy.names) return {};
  return fail(Errc::unsupported, meta::kNamesNeedUpgrade);
}

runtime::Task<Result<VolumeInfo>> describe_volume(cluster::Router& router, meta::Volume volume) {
  ToldOfVolumes told = co_await read_told(router);
  co_return told[volume.id].of(volume);
}

}  // namespace

nlohmann::json volume_json(const VolumeInfo& info) {
  const meta::Volume& volume = info.volume;
  nlohmann::json out = {{"name", volume.name},
                        {"id", volume.id.value},
                        {"root", fmt::format("{:x}", volume.root)},
                        {"created", volume.created.seconds},
                        {"state", volume.state == meta::VolumeState::active ? "active" : "deleting"},
                        {"shards_to_go", volume.holding.size()}};
  for (const auto& [key, value] : info.policy())
    if (!value.empty()) out[key] = value;
  return out;
}

runtime::Task<Result<std::vector<VolumeInfo>>> describe_volumes(cluster::Router& router) {
  ToldOfVolumes told = co_await read_told(router);
  const meta::ListVolumesReply listed = co_await router.call(ShardId{0}, meta::ListVolumes());
  std::vector<VolumeInfo> all;
  for (const meta::Volume& volume : listed.whole()) all.push_back(told[volume.id].of(volume));
  co_return all;
}

runtime::Task<Result<std::map<VolumeId, VolumeUsage>>> read_volume_usage(cluster::Router& router) {
  const auto is_volume = [](const auto& row) { return row.subject.kind == meta::QuotaKind::volume; };
  std::map<VolumeId, VolumeUsage> usage;
  for (ShardId shard{0}; shard.value < router.shard_count(); ++shard.value) {
    for (meta::ListQuota ask{.rows_max = 128};;) {  // volumes come first
      const meta::ListQuotaReply page = co_await router.call(shard, ask);
      for (const auto& row : page.rows)
        if (is_volume(row)) usage[row.subject.volume].used += row.use;
      if (page.end || page.rows.empty() || !is_volume(page.rows.back())) break;
      ask.after = page.rows.back().subject;
    }
    const meta::ListLimitsReply limits = co_await router.call(shard, meta::ListLimits());
    for (const auto& row : limits.rows)
      if (is_volume(row)) usage[row.subject.volume].limit = row.limits.hard;
  }
  for (const auto& row : co_await read_snapshot_summary(router)) {
    if (row.count == 0) continue;
    usage[row.volume].snapshots = row.count;
    usage[row.volume].last_snapshot = row.last_taken.seconds;
  }
  for (const meta::Feed& each : co_await read_feeds(router))
    for (u64& max = usage[each.volume].pending_changes; const auto& [name, consumer] : each.consumers)
      max = std::max(max, consumer.lag.pending);
  for (const auto& [volume, row] : co_await count_retained(router)) {
    usage[volume].retained_files = row.files;
    usage[volume].retained_snapshots = row.snapshots;
  }
  co_return usage;
}

Result<void> check_soft_limits(const meta::QuotaLimits& limits) {
  const auto is_above = [](i64 soft, i64 hard) { return hard != 0 && soft > hard; };
  if (is_above(limits.soft.bytes, limits.hard.bytes) || is_above(limits.soft.inodes, limits.hard.inodes))
    return fail(Errc::invalid_argument, "a soft limit above the hard one would never be met; lower it");
  return {};
}

runtime::Task<Result<VolumeInfo>> create_volume(VolumeAdmin admin, std::string name, PolicyWords policy) {
  co_await policy.tier_policy({});
  policy.change.cache = policy.cache_bytes.has_value();
  if (policy.ttl_seconds && !policy.change.cache)
    co_return fail(Errc::invalid_argument, "only a cache volume has a ttl: add cache=SIZE");
  if (policy.change.cache && !policy.change.dedupe) policy.change.dedupe = meta::Dedupe::off;
  // What it shares with others would go to the store with theirs.
  if (policy.tier == meta::TierUse::off && !policy.change.dedupe) policy.change.dedupe = meta::Dedupe::volume;
  const bool shares_key = policy.tenant && !policy.change.dedupe;
  if (policy.dedupe_in_tenant && !shares_key)
    co_return fail(Errc::invalid_argument,
                   "dedupe=tenant needs tenant=NAME, and excludes cache and tier=off");
  if (shares_key) policy.change.dedupe = meta::Dedupe::volume;
  auto creation = policy.tenant
                      ? admin.files.create_tenant_volume({name, policy.change}, *policy.tenant, shares_key)
                      : admin.files.create_volume(name, policy.change);
  const meta::Volume volume = co_await std::move(creation);
  Result<void> asked = check_names_taken(policy.change, volume);
  if (asked) asked = co_await tell(admin.env, admin.router, volume, policy).result();
  // Last, because it keeps the volume from being deleted.
  if (asked) asked = co_await change_retention_policy(admin.router, volume.id, policy.retention).result();
  if (!asked) {  // create the volume completely or not at all
    (void)co_await admin.files.delete_volume(name, false).result();
    co_return fail(asked.error().code, fmt::format("volume '{}' is not made: {}", name, asked.error().text));
  }
  co_return co_await describe_volume(admin.router, volume);
}

runtime::Task<Result<VolumeInfo>> change_volume(VolumeAdmin admin, std::string name, PolicyWords policy) {
  if (policy.tenant || policy.dedupe_in_tenant)
    co_return fail(Errc::not_permitted,
                   "a volume's tenant and dedupe domain are fixed: create a new volume and copy the files");
  const meta::Volume volume = co_await admin.files.set_volume(name, policy.change);
  co_await check_names_taken(policy.change, volume);
  co_await tell(admin.env, admin.router, volume, policy);
  co_await change_retention_policy(admin.router, volume.id, policy.retention);
  co_return co_await describe_volume(admin.router, volume);
}

runtime::Task<Result<meta::Volume>> remove_volume(VolumeAdmin admin, std::string name, bool purge) {
  for (const VolumeInfo& info : co_await describe_volumes(admin.router)) {
    if (info.volume.name != name || info.volume.state != meta::VolumeState::active ||
        info.audited == AuditPolicy::off)
      continue;
    const Result<void> recorded =
        co_await audit::record_changes(feed::Source(admin.env, admin.router, info.volume)).result();
    if (!recorded)
      co_return fail(recorded.error().code,
                     fmt::format("'{}' is not deleted, because it has unrecorded changes: {}", name,
                                 recorded.error().text));
  }
  co_return co_await admin.files.delete_volume(std::move(name), purge).result();
}

}  // namespace claudefs::app
