// What volumes want of the object store. Shard 0 decides it and tells all shards.
#include "meta/tier_policy.h"

#include <algorithm>
#include <map>

#include <fmt/format.h>

#include "meta/detail/keys.h"
#include "meta/detail/told.h"
#include "meta/detail/volume_policies.h"
#include "meta/detail/volumes.h"
#include "meta/history/catalog.h"
#include "meta/hlc.h"
#include "meta/image_ids.h"
#include "meta/ops/ops.h"
#include "meta/ops/propose_if_known.h"
#include "meta/required_content.h"
#include "meta/session_volume.h"

namespace claudefs::meta {
namespace {

const std::string kPolicyRows = Key(Table::machine).text("p").take();

std::string policy_key(VolumeId volume) { return Key(Table::machine).text("p").be64(volume.value).take(); }

Result<void> check_policy(const TierPolicy& policy, const Volume& volume) {
  if (policy.use > TierUse::off) return fail(Errc::invalid_argument, "tier is cache, tiered or off");
  if (is_cache_volume(volume.id) && policy.use != TierUse::off)
    return fail(Errc::invalid_argument, "a cache volume always has tier=off");
  const bool waits = policy.use == TierUse::tiered;
  if (waits != (policy.after_seconds != 0) || policy.after_seconds > kTierAfterMost)
    return fail(Errc::invalid_argument,
                fmt::format("tier-after is 1 to {} days, and only with tier=tiered", kTierAfterMost / 86400));
  if (policy.use != TierUse::off || volume.policy.data.dedupe != Dedupe::cluster) return {};
  return fail(
      Errc::not_permitted,
      fmt::format("the volume '{}' shares stored content with others, whose content goes to the store: "
                  "make another one (`claudefs volume create NAME tier=off`) and copy the files "
                  "there. To keep files on flash, `claudefs pin` is enough",
                  volume.name));
}

Result<ReadTierPoliciesReply> read_tier_policies(const ReadContext& context, const ReadTierPolicies&) {
  const std::vector<VolumeId> waiting = being_told<TellTierPolicy>(context);
  ReadTierPoliciesReply reply;
  context.scan(kPolicyRows, kPolicyRows, [&](std::string_view key, std::string_view value) {
    const VolumeId volume{static_cast<u32>(number_in(key, kPolicyRows.size()))};
    if (const auto policy = wire::decode<TierPolicy>(as_bytes(value)))
      reply.rows.push_back({volume, *policy, std::ranges::find(waiting, volume) == waiting.end()});
    return true;
  });
  return reply;
}

Result<Nothing> apply_tell_tier_policy(ApplyContext& context, const TellTierPolicy& op) {
  note_tier_change(context, op.volume, op.policy.use);
  context.store(policy_key(op.volume), op.policy);
  return Nothing{};
}

}  // namespace

Result<Nothing> apply_set_tier_policy(ApplyContext& context, const SetTierPolicy& op) {
  if (context.shard() != ShardId{0})
    return fail(Errc::invalid_argument, "the records of volumes are in shard 0");
  const std::optional<Volume> volume = find_volume(context, op.volume);
  if (!volume || volume->state != VolumeState::active) return no_such_volume(context, op.volume);
  TRY(check_policy(op.policy, *volume));
  const bool was_off = tier_policy_of(context, volume->id).use == TierUse::off;
  if (was_off != (op.policy.use == TierUse::off) && history::load_catalog(context, volume->id).shares_content)
    return fail(Errc::not_permitted,
                "a volume that shares its content with a clone, a source or a tenant cannot change to or "
                "from tier=off; copy the files to a new volume");
  TRY(apply_tell_tier_policy(context, {volume->id, op.policy}));
  for (u16 shard = 1; shard < context.shard_count(); ++shard)
    context.emit(ShardId{shard}, TellTierPolicy{volume->id, op.policy});
  return Nothing{};
}

TierPolicy tier_policy_of(const ReadContext& context, VolumeId volume) {
  if (is_cache_volume(volume)) return {TierUse::off, 0};
  return context.load<TierPolicy>(policy_key(owning_volume(volume))).value_or(TierPolicy{});
}

bool any_volume_tiers(const ReadContext& context) {
  bool any = false;
  context.scan(kPolicyRows, kPolicyRows, [&](std::string_view, std::string_view value) {
    const auto policy = wire::decode<TierPolicy>(as_bytes(value));
    any = policy && policy->use == TierUse::tiered;
    return !any;
  });
  return any;
}

// Mounts tell the time of a read at most once a day.
constexpr u64 kReadSlack = 86400;

UsedFiles list_used_files(const ReadContext& context, InodeId after, std::size_t inodes, Hlc now) {
  UsedFiles out;
  std::map<VolumeId, TierPolicy> policies;
  std::size_t seen = 0;
  const std::string table = key_of_table(Table::inode);
  context.scan(table, inode_key(InodeId{after.value + 1}), [&](std::string_view key, std::string_view value) {
    out.last = InodeId{number_in(key, table.size())};
    const Result<Inode> inode = wire::decode<Inode>(as_bytes(value));
    if (inode && inode->type == FileType::regular && inode->accessed > inode->modified) {
      const auto [at, fresh] = policies.try_emplace(inode->volume);
      if (fresh) at->second = tier_policy_of(context, inode->volume);
      const u64 seconds = static_cast<u64>(inode->accessed.seconds) + at->second.after_seconds + kReadSlack;
      const Hlc until = hlc_after(Hlc{}, seconds * 1000);
      if (at->second.use == TierUse::tiered && until > now) out.files.push_back({inode->id, until});
    }
    out.more = ++seen == inodes;
    return !out.more;
  });
  return out;
}

void register_tier_policy(OperationTable& table) {
  table.command<SetTierPolicy>(apply_set_tier_policy, claims_nothing,
                               {.procedure = propose_if_known<SetTierPolicy>});
  table.query<ReadTierPolicies>(read_tier_policies, claims_nothing);
  table.command<TellTierPolicy>(apply_tell_tier_policy, claims_nothing);
}

}  // namespace claudefs::meta
