// Machines that come to the cluster with a token: clients that get a certificate with rights, and nodes that
// get the cluster's file. Shard 0 knows them. Kinds are on the wire: never renumber. docs/security.md
#pragma once

#include <array>
#include <string>
#include <vector>

#include "meta/operations.h"

namespace claudefs::meta {

using TokenHash = std::array<std::byte, 32>;  // SHA-256 of the token's secret part

inline constexpr const char* kClientCounter = "client";

enum class Enrols : u8 { client = 0, node = 1 };

// unsupported: some nodes run an older release; exists: the hash is known
struct MakeToken {
  static constexpr u16 kKind = 0x01c0;
  using Reply = Nothing;
  TokenHash hash{};
  Enrols enrols = Enrols::client;
  std::string rights;  // of a client: meta/rights.h
  u64 until = 0;       // seconds since 1970
  static auto fields(auto& self) { return field_list(self.hash, self.enrols, self.rights, self.until); }
};
// From a node, for a machine that shows the token. access_denied: nobody has made this token, it has ended,
// or another machine has used it. The same machine (the same `key`) may ask again, if it did not get the
// answer.
struct UseToken {
  static constexpr u16 kKind = 0x01c1;
  struct Reply {
    Enrols enrols = Enrols::client;
    u64 client = 0;  // the client's number; 0 for a node
    std::string rights;
    static auto fields(auto& self) { return field_list(self.enrols, self.client, self.rights); }
  };
  TokenHash hash{};
  TokenHash key{};   // SHA-256 of the machine's public key
  std::string host;  // what the machine calls itself, for people
  static auto fields(auto& self) { return field_list(self.hash, self.key, self.host); }
};

struct EnrolledClient {
  u64 id = 0;
  std::string rights;
  std::string host;
  u64 since = 0;  // seconds since 1970
  bool revoked = false;
  static auto fields(auto& self) {
    return field_list(self.id, self.rights, self.host, self.since, self.revoked);
  }
};
struct ListClients {  // query: the clients with numbers above `after`, ascending
  static constexpr u16 kKind = 0x01c2;
  struct Reply {
    std::vector<EnrolledClient> clients;
    bool end = false;
    static auto fields(auto& self) { return field_list(self.clients, self.end); }
  };
  u64 after = 0;
  static auto fields(auto& self) { return field_list(self.after); }
};
// To the leader of shard 0, which tells all nodes: they believe the client's certificate no longer. not_found
struct RevokeClient {
  static constexpr u16 kKind = 0x01c3;
  using Reply = Nothing;
  u64 client = 0;
  static auto fields(auto& self) { return field_list(self.client); }
};
// To the leader of shard 0: from now on (or no longer) nobody in the cluster is spoken to without TLS.
struct RequireTls {
  static constexpr u16 kKind = 0x01c4;
  using Reply = Nothing;
  bool required = true;
  static auto fields(auto& self) { return field_list(self.required); }
};

}  // namespace claudefs::meta
