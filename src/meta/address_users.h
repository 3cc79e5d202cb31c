// Who uses a floating address, as the gateways tell shard 0. Whoever has the address next tells these
// clients: they connect again, and ask for their locks. Kinds are on the wire: never renumber.
// docs/architecture/addresses.md
#pragma once

#include <string>
#include <vector>

#include "meta/operations.h"

namespace claudefs::meta {

inline constexpr std::size_t kAddressLockersMost = 10'000;

struct AddressUsers {  // cannot grow, because it stands inside others
  std::string address;
  u64 gateway = 0;                   // of the process, random
  std::vector<std::string> clients;  // connected to it: "10.0.0.7 812"; kAddressClientsMost at most
  std::vector<std::string> lockers;  // machines that have locks by NFS 3
  static auto fields(auto& self) {
    return field_list(self.address, self.gateway, self.clients, self.lockers);
  }
};
// To shard 0. Replaces what is known of this gateway and address; with no users it is forgotten. unsupported:
// some nodes run an older release
struct NoteAddressUsers {
  static constexpr u16 kKind = 0x01f2;
  using Reply = Nothing;
  AddressUsers users;
  static auto fields(auto& self) { return field_list(self.users); }
};
struct ListAddressUsers {
  static constexpr u16 kKind = 0x01f3;
  struct Reply {
    std::vector<AddressUsers> all;
    static auto fields(auto& self) { return field_list(self.all); }
  };
  static auto fields(auto&) { return field_list(); }
};

class ReadContext;
std::vector<AddressUsers> load_address_users(const ReadContext& context);

}  // namespace claudefs::meta
