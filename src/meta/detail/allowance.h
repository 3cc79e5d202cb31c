// Quota that sessions have for what they make before the shard hears of it. It is no part of what the shard
// holds (QuotaRecord::allowed) until a change uses it, or it comes back.
#pragma once

#include "meta/allowance.h"
#include "meta/detail/quota.h"

namespace claudefs::meta {

struct AllowanceRecord {
  QuotaUse left;
  struct Part {  // a subject with a limit, and of what
    QuotaSubject subject;
    bool bytes = false;
    bool inodes = false;
    QuotaUse of(const QuotaUse& use) const { return {bytes ? use.bytes : 0, inodes ? use.inodes : 0}; }
    static auto fields(auto& self) { return field_list(self.subject, self.bytes, self.inodes); }
  };
  std::vector<Part> parts;
  static auto fields(auto& self) { return field_list(self.left, self.parts); }
};

// The shard holds `use` more of the subject's limits. What has no limit any more goes to the home.
void receive_quota(ApplyContext& context, const QuotaSubject& subject, const QuotaUse& use);
// Takes `growth` from what the session has set aside, so that the shard holds it when it is charged.
void use_allowance(ApplyContext& context, const Payers& payers, const QuotaUse& growth);
void drop_allowances_of(ApplyContext& context, SessionId session);

}  // namespace claudefs::meta
