// The messages of QoS. Numbers are on the wire: never renumber. docs/formats/qos.md
#pragma once

#include "meta/qos.h"
#include "net/rpc.h"

namespace claudefs::qos {

using Resource = meta::QosResource;

struct LatencyCounts {
  u64 operations = 0;
  u64 slow = 0;  // above the target
  void operator+=(const LatencyCounts& other) {
    operations += other.operations;
    slow += other.slow;
  }
  bool misses_target() const { return slow * 100 > operations; }
  double attainment() const {
    return operations == 0 ? 1 : 1 - static_cast<double>(slow) / static_cast<double>(operations);
  }
  static auto fields(auto& self) { return field_list(self.operations, self.slow); }
};

// There are rules, so request credit. From the leader of shard 0 to nodes, and from nodes to their clients.
struct AnnounceRules {
  static constexpr u16 kMethod = 0x02b0;
  using Reply = net::Empty;
  u64 version = 0;
  SessionId session{};  // of the client
  static auto fields(auto& self) { return field_list(self.version, self.session); }
};

// To shard 0, for the request's session. Without a session it is for background work.
struct AcquireCredit {
  static constexpr u16 kKind = 0x00b1;
  struct Reply {
    u64 granted = 0;         // may be less than was asked for, or 0
    bool unlimited = false;  // no need to ask again under this version of the rules
    u64 version = 0;
    u64 target_us = 0;  // of the session's volume
    static auto fields(auto& self) {
      return field_list(self.granted, self.unlimited, self.version, self.target_us);
    }
  };
  Resource resource = Resource::read;
  u64 amount = 0;
  LatencyCounts latency;  // since the last request
  static auto fields(auto& self) { return field_list(self.resource, self.amount, self.latency); }
};

struct RuleStatus {
  meta::QosRule rule;
  std::map<Resource, u64> rates;  // credit granted in the last second
  LatencyCounts latency;          // in the last minute
  static auto fields(auto& self) { return field_list(self.rule, self.rates, self.latency); }
};
struct GetStatus {  // to shard 0
  static constexpr u16 kKind = 0x00b2;
  struct Reply {
    std::vector<RuleStatus> rules;
    bool backing_off = false;  // other work is slowed for a latency target
    static auto fields(auto& self) { return field_list(self.rules, self.backing_off); }
  };
  static auto fields(auto&) { return field_list(); }
};

}  // namespace claudefs::qos
