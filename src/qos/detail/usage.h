// What nodes and the scheduler exchange to enforce the rules. docs/decisions/0052-qos-enforcement.md
#pragma once

#include "data/operations.h"
#include "qos/messages.h"

namespace claudefs::qos {

template <class T>
using ByResource = std::array<T, meta::kQosResources.size()>;

// How far a client's use may be ahead of its credit: readahead, and work that it accepted before a rule.
constexpr i64 overdraft_of(Resource resource) { return resource == Resource::ops ? 4096 : 64 << 20; }
inline constexpr runtime::Duration kIdleAccountLifetime = std::chrono::minutes(10);

// Whose use is added up. All sessions of an enrolled client in a volume are one payer, so that it gains
// nothing by opening or inventing more of them.
struct Payer {
  VolumeId volume{};
  std::string enrolled;  // the name in its certificate
  SessionId session{};   // if it has the cluster's secret instead
  auto operator<=>(const Payer&) const = default;
  static auto fields(auto& self) { return field_list(self.volume, self.enrolled, self.session); }
};

struct Usage {
  Payer payer;
  Resource resource = Resource::read;
  u64 amount = 0;
  static auto fields(auto& self) { return field_list(self.payer, self.resource, self.amount); }
};

struct AccountStatus {
  bool overdrawn = false;
  bool recalled = false;  // someone waits for one of its leases
  data::Layout layout;    // of its volume
  static auto fields(auto& self) { return field_list(self.overdrawn, self.recalled, self.layout); }
};

// --- from nodes to shard 0 ---

struct ReportUsage {
  static constexpr u16 kKind = 0x00b9;
  struct Reply {
    std::vector<AccountStatus> accounts;  // one for each of `served`
    static auto fields(auto& self) { return field_list(self.accounts); }
  };
  std::vector<Usage> served;  // since the last report, without what the node has acquired credit for
  std::vector<SessionId> recalled;
  static auto fields(auto& self) { return field_list(self.served, self.recalled); }
};

struct AcquireForClient : Usage {
  static constexpr u16 kKind = 0x00ba;
  using Reply = AcquireCredit::Reply;
};

}  // namespace claudefs::qos
