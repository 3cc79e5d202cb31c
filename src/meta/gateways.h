// Gateways to other protocols, as the leader of shard 0 knows them: in memory, because they tell it every
// second. Kinds are on the wire: never renumber. docs/architecture/nfs.md
#pragma once

#include <map>
#include <string>
#include <vector>

#include "meta/operations.h"

namespace claudefs::meta {

struct Gateway {        // cannot grow, because it stands inside others
  u64 id = 0;           // of the process, random
  std::string address;  // HOST:PORT for its clients
  bool operator==(const Gateway&) const = default;
  static auto fields(auto& self) { return field_list(self.id, self.address); }
};
struct Gateways {
  std::vector<Gateway> all;  // in the order of their addresses
  bool complete = false;     // false: the leader is new, and there may be more
  static auto fields(auto& self) { return field_list(self.all, self.complete); }
};

// To shard 0, from a gateway that serves clients: says so, and returns all that do.
struct MeetGateways {
  static constexpr u16 kKind = 0x01e7;
  using Reply = Gateways;
  Gateway self;
  bool ends = false;  // forget it
  static auto fields(auto& self) { return field_list(self.self, self.ends); }
};
inline constexpr runtime::Duration kMeetEvery{1'000'000'000};
inline constexpr runtime::Duration kGatewaySilent{3'000'000'000};  // it is gone

class KnownGateways {
 public:
  Gateways meet(const MeetGateways& op, runtime::Instant now);

 private:
  struct Heard {
    Gateway gateway;
    runtime::Instant at{};
  };
  std::map<std::string, Heard> heard_;  // by address: a process that starts again takes its old place
  runtime::Instant since_{};            // all were able to come from here on
  runtime::Instant last_{};
};

}  // namespace claudefs::meta
