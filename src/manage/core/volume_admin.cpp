#include "manage/core/volume_admin.h"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "feed/source.h"
#include "manage/audit/changes.h"
#include "manage/core/retention_admin.h"
#include "manage/core/volume_stepwise.h"
#include "meta/level.h"
#include "meta/open_audit.h"
#include "site/catalog.h"

namespace claudefs::manage {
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

using InfoOfVolumes = std::map<VolumeId, VolumeInfo>;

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

// All but each volume's own record.
runtime::Task<Result<InfoOfVolumes>> read_policies(cluster::Router& router) {
  InfoOfVolumes out;
  const meta::ReadRedundancyReply redundancies = co_await router.call(ShardId{0}, meta::ReadRedundancy());
  for (const auto& row : redundancies.rows) out[row.volume].redundancy = row.redundancy;
  const auto tiers = co_await router.call(ShardId{0}, meta::ReadTierPolicies());
  for (const auto& row : tiers.rows) out[row.volume].tier = row.policy;
  const auto caches = co_await router.call(ShardId{0}, meta::ReadCachePolicies());
  for (const auto& [volume, policy] : caches.rows) {
    out[volume].cache = policy;
    out[volume].tier.use = meta::TierUse::off;
  }
  // A server up to 0.4.0 does not know this question, and has no such policies.
  const auto page_caches = co_await router.call(ShardId{0}, meta::ListPageCachePolicies()).result();
  if (!page_caches && page_caches.error().code != Errc::unsupported) co_return fail(page_caches.error());
  if (page_caches)
    for (const auto& [volume, policy] : page_caches->volumes) out[volume].page_cache = policy;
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

runtime::Task<Result<VolumeInfo>> describe_volume(cluster::Router& router, std::string name) {
  const meta::Volume volume = co_await router.call(ShardId{0}, meta::FindVolume(name));
  VolumeInfo info = (co_await read_policies(router))[volume.id];
  info.volume = volume;
  co_return info;
}

// An older leader would ignore the policy, and so would the single commands below level 4.
runtime::Task<Result<void>> check_page_cache_known(cluster::Router& router,
                                                   std::optional<meta::PageCachePolicy> wanted) {
  if (wanted.value_or(meta::PageCachePolicy::readers) == meta::PageCachePolicy::readers)
    co_return Result<void>();
  const auto known = co_await router.call(ShardId{0}, meta::ListPageCachePolicies()).result();
  if (known) co_return Result<void>();
  if (known.error().code != Errc::unsupported) co_return fail(known.error());
  co_return fail(Errc::unsupported, fmt::format("page-cache cannot be set yet: {}", meta::kNeedsLevel));
}

// Returns when every further change of the volume is in its feed, if it has one.
runtime::Task<Result<void>> wait_for_feed(feed::Source source) {
  const Result<meta::Feed> started = co_await source.describe().result();
  if (!started && started.error().code != Errc::not_configured) co_return fail(started.error());
  if (started) co_await source.now();  // moves the shards' clocks past the cursors of new consumers
  co_return Result<void>();
}

runtime::Task<Result<void>> wait_for_shards(VolumeAdmin admin, meta::Volume volume, meta::PolicySet set) {
  if (set.redundancy) co_await wait_until_told<meta::ReadRedundancy>(admin.env, admin.router);
  if (set.tier) co_await wait_until_told<meta::ReadTierPolicies>(admin.env, admin.router);
  if (set.feed_seconds > 0u || set.index == true || set.audit > AuditPolicy::off)
    co_await wait_for_feed(feed::Source(admin.env, admin.router, volume));
  for (ShardId shard{1}; set.retention && shard.value < admin.router.shard_count(); ++shard.value)
    co_await admin.router.call(shard, meta::ListRetention(volume.id));
  co_return Result<void>();
}

runtime::Task<Result<VolumeInfo>> describe_when_in_effect(VolumeAdmin admin, meta::Volume volume,
                                                          meta::PolicySet set) {
  const Result<void> known = co_await wait_for_shards(admin, volume, std::move(set)).result();
  if (!known)
    co_return fail(known.error().code,
                   fmt::format("the volume '{}' has the new policies, but not yet in all shards: {}",
                               volume.name, known.error().text));
  co_return co_await describe_volume(admin.router, volume.name).result();
}

runtime::Task<Result<void>> record_last_changes(VolumeAdmin admin, VolumeInfo info, const char* consequence) {
  if (info.audited == AuditPolicy::off) co_return Result<void>();
  const Result<void> recorded =
      co_await audit::record_changes(feed::Source(admin.env, admin.router, info.volume)).result();
  if (recorded) co_return recorded;
  co_return fail(recorded.error().code, fmt::format("'{}' {}, because it has unrecorded changes: {}",
                                                    info.volume.name, consequence, recorded.error().text));
}

// A site token has only the volume's name, so its holder could pair with a later volume of that name.
runtime::Task<Result<void>> cancel_site_tokens(cluster::Router& router, std::string volume) {
  const auto names_it = [&volume](const auto& token) { return token.second.volume == volume; };
  const Result<site::Catalog> now = co_await site::load_catalog(&router).result();
  if (!now && now.error().code != Errc::unsupported) co_return fail(now.error());
  if (!now || std::ranges::none_of(now->tokens, names_it)) co_return Result<void>();
  const auto cancel = [&names_it](site::Catalog& catalog) {
    std::erase_if(catalog.tokens, names_it);
    return Result<void>();
  };
  co_return co_await site::update_catalog(&router, cancel).result();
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
  InfoOfVolumes policies = co_await read_policies(router);
  const meta::ListVolumesReply listed = co_await router.call(ShardId{0}, meta::ListVolumes());
  std::vector<VolumeInfo> all;
  for (const meta::Volume& volume : listed.whole()) all.emplace_back(policies[volume.id]).volume = volume;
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
  co_await meta::check_not_reserved(name);
  meta::CreateVolumeWithPolicies request{std::move(name), policy.tenant};
  request.policies = co_await policy.applied_to(VolumeInfo());
  meta::PolicyChange& change = request.policies.change;
  change.cache = policy.set.cache_bytes.has_value();
  if (policy.set.ttl_seconds && !change.cache)
    co_return fail(Errc::invalid_argument, "only a cache volume has a ttl: add cache=SIZE");
  if (change.cache && !change.dedupe) change.dedupe = meta::Dedupe::off;
  // What it shares with others would go to the store with theirs.
  if (policy.tier == meta::TierUse::off && !change.dedupe) change.dedupe = meta::Dedupe::volume;
  request.shares_key = policy.tenant && !change.dedupe;
  if (policy.dedupe_in_tenant && !request.shares_key)
    co_return fail(Errc::invalid_argument,
                   "dedupe=tenant needs tenant=NAME, and excludes cache and tier=off");
  if (request.shares_key) change.dedupe = meta::Dedupe::volume;
  co_await check_page_cache_known(admin.router, policy.set.page_cache);
  Result<meta::Volume> made = co_await admin.files.create_volume_with_policies(request).result();
  if (!made && made.error().code == Errc::unsupported)
    made = co_await create_volume_stepwise(admin, request).result();
  if (!made) co_return fail(made.error());
  co_return co_await describe_when_in_effect(admin, *made, request.policies).result();
}

runtime::Task<Result<VolumeInfo>> change_volume(VolumeAdmin admin, std::string name, PolicyWords policy) {
  if (policy.tenant || policy.dedupe_in_tenant)
    co_return fail(Errc::not_permitted,
                   "a volume's tenant and dedupe domain are fixed: create a new volume and copy the files");
  const VolumeInfo now = co_await describe_volume(admin.router, std::move(name));
  auto applied = co_await policy.applied_to(now);
  const meta::SetVolumePolicies request{now.volume.id, std::move(applied)};
  co_await check_page_cache_known(admin.router, policy.set.page_cache);
  if (policy.set.audit == AuditPolicy::off) co_await record_last_changes(admin, now, "stays audited");
  const Result<meta::Nothing> done = co_await admin.router.call(ShardId{0}, request).result();
  if (!done && done.error().code != Errc::unsupported) co_return fail(done.error());
  if (!done) co_await set_policies_stepwise(admin, now.volume, request.policies);
  co_return co_await describe_when_in_effect(admin, now.volume, request.policies).result();
}

runtime::Task<Result<meta::Volume>> clone_volume(client::SnapshotAdmin admin, std::string snapshot,
                                                 std::string name) {
  co_await meta::check_not_reserved(name);
  const meta::Volume made = co_await admin.clone(std::move(snapshot), std::move(name));
  co_await wait_for_feed(feed::Source(admin.env, admin.router, made));
  co_return made;
}

runtime::Task<Result<meta::Volume>> remove_volume(VolumeAdmin admin, std::string name, bool purge) {
  for (const VolumeInfo& info : co_await describe_volumes(admin.router))
    if (info.volume.name == name && info.volume.state == meta::VolumeState::active) {
      co_await record_last_changes(admin, info, "is not deleted");
      co_await cancel_site_tokens(admin.router, name);  // first, in case this process is killed
    }
  co_return co_await admin.files.delete_volume(std::move(name), purge).result();
}

}  // namespace claudefs::manage
