// The hello of docs/formats/rpc.md, without I/O: what to send, and how to check what came.
#pragma once

#include "net/detail/tls.h"
#include "net/rpc.h"

namespace claudefs::net::detail {

using Challenge = std::array<std::byte, 32>;
using Proof = std::array<std::byte, 32>;
inline constexpr u16 kProtocol = 1;
inline constexpr u16 kOldestProtocol = 1;
enum HelloStep : u16 { kClientHello = 1, kServerHello = 2, kClientProof = 3 };

struct Hello {
  u16 newest = kProtocol;
  u16 oldest = kOldestProtocol;
  ClusterId cluster{};
  NodeId node{};
  Challenge challenge{};
  Proof proof{};     // only the server's hello has one
  u32 reads = 1;     // Identity::reads
  bool tls = false;  // it would speak TLS, too
  Birth birth = Birth::first_release;
  std::string release{};          // empty from 0.1.0 and 0.2.0, which are refused
  bool traces = true;             // it serves a TracedRequest; 0.3.0 and 0.4.0 read this
  bool bulk = false;              // from the server: it knows bulk connections; from the client: this is one
  bool bypass = false;            // it sends and receives payloads outside TLS
  u32 client_level = 1;           // Identity::client_level
  u16 reactors = 1;               // from the server: how many it has
  bool crowded = false;           // from the server: it has many connections, so open as few as possible
  std::optional<u8> partition{};  // from the client: the connection is for the reactor that runs this one
  std::vector<std::string> addresses{};  // from the server: where else it takes bulk connections
  static auto fields(auto& self) {
    return field_list(self.newest, self.oldest, self.cluster, self.node, self.challenge, self.proof,
                      self.reads, self.tls, self.birth, self.release, self.traces, self.bulk, self.bypass,
                      self.client_level, self.reactors, self.crowded, self.partition, self.addresses);
  }
};
struct ClientProof {
  Proof proof{};
  static auto fields(auto& self) { return field_list(self.proof); }
};
// The content of an error frame.
struct WireError {
  Errc code = Errc::io_error;
  std::string text;
  static auto fields(auto& self) { return field_list(self.code, self.text); }
};

// The proof that `who` makes from both hellos.
Proof make_proof(Side who, std::string_view secret, const Hello& client, const Hello& server);
bool same_proof(const Proof& a, const Proof& b);  // in constant time

// Errors: wrong_version, wrong_cluster. `peer` is named in their texts.
Result<void> check_hello(const Hello& theirs, const Identity& self, std::string_view peer);
// Refuses the processes of 0.1.0 and 0.2.0. Errors: wrong_version for a node, access_denied for a client.
Result<void> check_release(const Hello& theirs);
// Errors: wrong_version, if `node` is too old to share data with this one.
Result<void> check_format(NodeId node, u32 reads, const Identity& self);
// Errors: access_denied, if the peer is a client that could not read what the cluster stores.
Result<void> check_client_level(NodeId node, u32 level, const Identity& self);
std::unexpected<Error> wrong_secret(std::string_view peer);
// `node` answers at an address where `expected` should.
Error not_the_one(std::string_view peer, NodeId node, NodeId expected);

}  // namespace claudefs::net::detail
