// Which segments go to the object store, and which may leave flash: by what the volume asks for that wrote
// them, and by pins. docs/architecture/tier.md
#pragma once

#include <map>

#include "data/detail/index/records.h"
#include "data/detail/tier/records.h"
#include "meta/tier_policy.h"

namespace claudefs::data {

// Nothing leaves flash before that time has gone by since its segment changed: until then the leaders of
// pinned files have seen what these consist of (flash_keeper.cpp).
inline constexpr runtime::Duration kPinsKnownAfter = std::chrono::seconds(15);

// For one look at a shard's segments. `state` is valid until the next suspension, and so is this.
class FlashRules {
 public:
  FlashRules(const meta::ReadContext& state, Hlc now) : state_(state), now_(now) {}
  meta::TierPolicy policy_of(VolumeId volume);
  // A copy of the metadata that names its content is worth something only with the content: it has to get to
  // the store soon.
  bool is_awaited_in_store(const SegmentRecord& record);
  bool goes_to_store(const SegmentRecord& record);  // now
  bool may_leave_flash(const SegmentRecord& record);
  bool has_to_leave_flash(const SegmentRecord& record);  // even if there is room

 private:
  meta::TierPolicy policy_of(const SegmentRecord& record);
  bool is_unused(const SegmentRecord& record, const meta::TierPolicy& policy) const;
  bool is_new(const SegmentRecord& record) const;
  bool is_kept(const SegmentRecord& record) const;  // a file with content in it is pinned, or in use

  const meta::ReadContext& state_;
  Hlc now_;
  std::map<VolumeId, meta::TierPolicy> policies_;
};

// The volume for which its content has to be kept apart from that of others; 0 for most.
VolumeId kept_apart_for(const meta::ReadContext& state, const SegmentRecord& record);

}  // namespace claudefs::data
