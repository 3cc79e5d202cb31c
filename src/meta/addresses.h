// Who has which floating address, as the leader of shard 0 decides it: in memory, because those that may have
// one ask every half second. Kinds are on the wire: never renumber. docs/architecture/addresses.md
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "meta/operations.h"
#include "runtime/executor.h"

namespace claudefs::meta {

// Whoever has an address trusts the answer for so long from when it asked. The leader gives the address to
// somebody else when it has not heard of the holder for the longer time. Both use their own clocks, which may
// differ in speed by a fifth.
inline constexpr runtime::Duration kAddressTrusted{4'000'000'000};
inline constexpr runtime::Duration kAddressSilent{5'000'000'000};
inline constexpr runtime::Duration kAskForAddressesEvery{500'000'000};

struct WantedAddress {  // cannot grow, because it stands inside others
  std::string address;
  bool able = false;   // could be given it now
  u64 held_since = 0;  // seconds since 1970; 0: does not have it
  static auto fields(auto& self) { return field_list(self.address, self.able, self.held_since); }
};
// Who is connected to an address. If it moves, the next holder tells them: clients that wait for an answer
// would notice it after a minute.
struct AddressClients {  // cannot grow
  std::string address;
  std::vector<std::string> clients;  // "10.0.0.7 812"
  static auto fields(auto& self) { return field_list(self.address, self.clients); }
};
inline constexpr std::size_t kAddressClientsMost = 1000;  // of one address

// To shard 0, from a process that puts addresses on its machine's network. Whatever it had and does not name
// as held is free for others. stale: the process has asked again since.
struct AskForAddresses {
  static constexpr u16 kKind = 0x01f0;
  struct Reply {
    std::vector<WantedAddress> given;     // it has these now, or may go on having them; it has no others
    std::vector<AddressClients> clients;  // of addresses that it wants and others have
    static auto fields(auto& self) { return field_list(self.given, self.clients); }
  };
  u64 process = 0;  // random
  u64 number = 0;   // of the question: each has a higher one than those before
  std::string host;
  std::vector<WantedAddress> wanted;
  std::vector<AddressClients> clients;  // of those that it has
  static auto fields(auto& self) {
    return field_list(self.process, self.number, self.host, self.wanted, self.clients);
  }
};

struct AddressHolder {  // cannot grow
  std::string address;
  std::string host;  // empty: nobody has it
  u64 since = 0;     // seconds since 1970
  static auto fields(auto& self) { return field_list(self.address, self.host, self.since); }
};
struct ListAddresses {
  static constexpr u16 kKind = 0x01f1;
  struct Reply {
    std::vector<AddressHolder> all;
    bool complete = false;  // false: the leader is new, and there may be more
    static auto fields(auto& self) { return field_list(self.all, self.complete); }
  };
  static auto fields(auto&) { return field_list(); }
};

class FloatingAddresses {
 public:
  // When a request came, and what is the case when the leader is sure that it leads. What is decided by the
  // silence of others counts until the request came: later, another leader may have heard them.
  struct Moment {
    Term term{};
    runtime::Instant came{};
    runtime::Instant now{};
    u64 wall = 0;  // seconds since 1970
  };
  Result<AskForAddresses::Reply> ask(const AskForAddresses& op, Moment moment);
  ListAddresses::Reply list(Moment moment);

 private:
  struct Process {
    u64 number = 0;
    runtime::Instant heard{};
    std::string host;
    std::map<std::string, std::optional<runtime::Instant>> able_since;  // of all that it wants
  };
  struct Holder {
    u64 process = 0;
    u64 since = 0;
    bool is_to_leave = false;  // when the process has let go, somebody else gets it
  };
  struct Connected {  // to the process that has the address, or had it last
    u64 process = 0;
    std::vector<std::string> clients;
  };
  void begin(const Moment& moment);
  void hear(const AskForAddresses& op, Process& process, const Moment& moment);
  void give(const AskForAddresses& op, const Moment& moment);
  void balance(u64 process, const Moment& moment);
  std::size_t load_of(u64 process) const;
  bool may_take(const Process& process, const std::string& address, runtime::Instant since,
                runtime::Instant now) const;

  Term term_{};
  runtime::Instant since_{};  // we lead from here on
  runtime::Instant moved_{};  // the last address that moved only for balance
  std::map<u64, Process> processes_;
  std::map<std::string, Holder> holders_;
  std::map<std::string, Connected> connected_;
};

}  // namespace claudefs::meta
