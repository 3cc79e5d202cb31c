#include "data/detail/tier/flash_rules.h"

#include "base/mutant.h"
#include "data/detail/index/promises.h"
#include "data/detail/tier/required.h"
#include "meta/session_volume.h"

namespace claudefs::data {

using meta::TierUse;

meta::TierPolicy FlashRules::policy_of(VolumeId volume) {
  if (volume == VolumeId{}) return {};
  const auto [at, fresh] = policies_.try_emplace(volume);
  if (fresh) at->second = meta::tier_policy_of(state_, volume);
  if (at->second.use == TierUse::off && CFS_MUTANT(data_stores_what_is_to_stay)) return {};
  return at->second;
}

meta::TierPolicy FlashRules::policy_of(const SegmentRecord& record) {
  return policy_of(meta::volume_of(record.owner));
}

// An eighth later, so that the leaders of files have seen what was read shortly before (flash_keeper.cpp).
bool FlashRules::is_unused(const SegmentRecord& record, const meta::TierPolicy& policy) const {
  const std::chrono::seconds after(policy.after_seconds + policy.after_seconds / 8);
  return later(record.changed, after) < now_ && !is_kept(record);
}

bool FlashRules::is_new(const SegmentRecord& record) const {
  return later(record.changed, kPinsKnownAfter) > now_ && !CFS_MUTANT(data_evicts_before_pins_are_known);
}

bool FlashRules::is_kept(const SegmentRecord& record) const {
  return state_.load<KeptRecord>(kept_key(record.id)).value_or(KeptRecord{}).until > now_;
}

bool FlashRules::is_awaited_in_store(const SegmentRecord& record) {
  return policy_of(record).use == TierUse::cache || is_required(state_, record);
}

bool FlashRules::goes_to_store(const SegmentRecord& record) {
  return is_awaited_in_store(record) || has_to_leave_flash(record);
}

bool FlashRules::may_leave_flash(const SegmentRecord& record) {
  return policy_of(record).use != TierUse::off && !is_new(record) && !is_kept(record);
}

bool FlashRules::has_to_leave_flash(const SegmentRecord& record) {
  const meta::TierPolicy policy = policy_of(record);
  return policy.use == TierUse::tiered && is_unused(record, policy);
}

VolumeId kept_apart_for(const meta::ReadContext& state, const SegmentRecord& record) {
  const VolumeId volume = meta::volume_of(record.owner);
  if (volume == VolumeId{} || meta::tier_policy_of(state, volume).use == TierUse::cache) return VolumeId{};
  return volume;
}

}  // namespace claudefs::data
