// Join tokens that several machines share, as diskless nodes do that boot from one image. Shard 0 has them,
// from level 5. Kinds are on the wire: never renumber. docs/formats/enrolment.md
#pragma once

#include "meta/clients.h"
#include "meta/levels.h"

namespace claudefs::meta {

class ReadContext;

inline constexpr u32 kMaxTokenMachines = 65'536;
inline constexpr std::size_t kMaxTokenNetworks = 64;
// A token that lasts no longer is for one occasion, so its expiry is expected.
inline constexpr u64 kShortTokenSeconds = u64{7} * 86'400;

struct SharedToken {
  TokenHash hash{};
  std::string rights;  // of each client: meta/rights.h
  u64 made = 0;        // seconds since 1970
  u64 until = 0;
  std::vector<std::string> networks;  // net/ip_network.h
  u32 machines = 0;                   // at most so many addresses
  u32 enrolled = 0;                   // addresses so far
  static auto fields(auto& self) {
    return field_list(self.hash, self.rights, self.made, self.until, self.networks, self.machines,
                      self.enrolled);
  }
  // Machines that rely on a token cannot boot once it has expired, so it is listed until it is cancelled.
  bool is_listed(u64 now) const {
    return now < until || (enrolled != 0 && until > made + kShortTokenSeconds);
  }
};

struct MakeSharedToken {  // it may be repeated. invalid_argument
  static constexpr u16 kKind = 0x04b0;
  using Reply = Nothing;
  SharedToken token;  // the shard sets `made` and `enrolled`
  static auto fields(auto& self) { return field_list(self.token); }
};
// From a node, for a machine that shows the token. An address that has used it gets the same client again.
// access_denied: the token has ended or is used up, the address is outside its networks, or its client is
// revoked.
struct UseSharedToken {
  static constexpr u16 kKind = 0x04b1;
  using Reply = UseToken::Reply;
  TokenHash hash{};
  std::string address;  // of the machine's connection, without the port
  std::string host;     // what the machine calls itself, for people
  static auto fields(auto& self) { return field_list(self.hash, self.address, self.host); }
};
// RevokeClient for many, in one change of the node map.
struct RevokeClients {
  static constexpr u16 kKind = 0x04b2;
  using Reply = Nothing;
  std::vector<u64> clients;
  static auto fields(auto& self) { return field_list(self.clients); }
};

std::vector<SharedToken> load_shared_tokens(const ReadContext& context);
// When the shared token that has enrolled this client expires, or expired. 0 for any other client.
u64 end_of_shared_token(const ReadContext& context, u64 client);

}  // namespace claudefs::meta
