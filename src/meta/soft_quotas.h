// Which subjects are over a soft limit, and which of them were alerted. Kinds are on the wire: never
// renumber.
#pragma once

#include "meta/levels.h"
#include "meta/quota.h"

namespace claudefs::meta {

struct SoftQuotaAlert {
  Hlc since{};          // the excess that it was raised for; 0: no alert is raised
  std::string subject;  // opaque: how the alert described it
  static auto fields(auto& self) { return field_list(self.since, self.subject); }
};

// Query: the subjects of this home that are over a soft limit, or have an alert. unsupported: below the level
struct ListSoftQuotas {
  static constexpr u16 kKind = 0x0497;
  struct Row {
    QuotaSubject subject;
    Hlc over_since{};  // 0: it is not over
    SoftQuotaAlert alert;
    static auto fields(auto& self) { return field_list(self.subject, self.over_since, self.alert); }
  };
  struct Reply {
    std::vector<Row> rows;
    static auto fields(auto& self) { return field_list(self.rows); }
  };
  static auto fields(auto&) { return field_list(); }
};

struct NoteSoftQuotaAlert {  // to the subject's home. unsupported: below the level
  static constexpr u16 kKind = 0x0498;
  using Reply = Nothing;
  QuotaSubject subject;
  SoftQuotaAlert alert;
  static auto fields(auto& self) { return field_list(self.subject, self.alert); }
};

struct ReadQuotaUses {  // query: what this shard's inodes cost each subject
  static constexpr u16 kKind = 0x0499;
  struct Reply {
    std::vector<QuotaUse> uses;
    static auto fields(auto& self) { return field_list(self.uses); }
  };
  std::vector<QuotaSubject> subjects;
  static auto fields(auto& self) { return field_list(self.subjects); }
};

}  // namespace claudefs::meta
