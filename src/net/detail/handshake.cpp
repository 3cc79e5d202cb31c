#include "net/detail/handshake.h"
#include "base/hex.h"

#include <fmt/format.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>

#include "base/check.h"
#include "base/cluster_secrets.h"

namespace claudefs::net::detail {
namespace {

void append(std::string& out, ByteSpan bytes) { out.append(as_text(bytes)); }
void append(std::string& out, NodeId node) {
  out.push_back(static_cast<char>(node.value & 0xff));
  out.push_back(static_cast<char>(node.value >> 8));
}

}  // namespace

Proof make_proof(Side who, std::string_view secret, const Hello& client, const Hello& server) {
  secret = ClusterSecrets(secret).current();
  std::string text = who == Side::client ? "claudefs-rpc-1 client" : "claudefs-rpc-1 server";
  text.push_back('\0');
  append(text, client.cluster);
  append(text, client.node);
  append(text, server.node);
  append(text, client.challenge);
  append(text, server.challenge);
  Proof out{};
  std::size_t size = 0;
  const auto* data = reinterpret_cast<const unsigned char*>(text.data());
  const bool made =
      EVP_Q_mac(nullptr, "HMAC", nullptr, "SHA256", nullptr, secret.data(), secret.size(), data, text.size(),
                reinterpret_cast<unsigned char*>(out.data()), out.size(), &size) != nullptr;
  CFS_CHECK(made && size == out.size());
  return out;
}

bool same_proof(const Proof& a, const Proof& b) { return CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0; }

Result<void> check_hello(const Hello& theirs, const Identity& self, std::string_view peer) {
  if (theirs.newest < kOldestProtocol || theirs.oldest > kProtocol)
    return fail(Errc::wrong_version,
                fmt::format("{} speaks RPC protocol {} to {}, this process {} to {}; upgrade the older one",
                            peer, theirs.oldest, theirs.newest, kOldestProtocol, kProtocol));
  // A guest knows only the cluster's authority, which TLS has checked, and says no cluster.
  const bool guest = self.guest_of || theirs.cluster == ClusterId{};
  if (theirs.cluster != self.cluster && !guest)
    return fail(Errc::wrong_cluster, fmt::format("{} is of cluster {}, this process of {}; check the address",
                                                 peer, hex_text(theirs.cluster), hex_text(self.cluster)));
  return {};
}

Result<void> check_release(const Hello& theirs) {
  if (!theirs.release.empty()) return {};
  // A mount shows the text of access_denied at once.
  if (theirs.node == NodeId{})
    return fail(Errc::access_denied, "ClaudeFS " CLAUDEFS_VERSION
                                     " does not serve clients of 0.1.0 or 0.2.0; upgrade this client, "
                                     "then mount or start it again");
  return fail(
      Errc::wrong_version,
      fmt::format("node {} runs ClaudeFS 0.1.0 or 0.2.0, which cannot work with {}. To upgrade, stop all "
                  "clients and nodes, install {} everywhere, and start the nodes; or upgrade one node at "
                  "a time to 0.4.0 first",
                  theirs.node, CLAUDEFS_VERSION, CLAUDEFS_VERSION));
}

Result<void> check_format(NodeId node, u32 reads, const Identity& self) {
  const u32 needed = self.needs_format ? self.needs_format() : 0;
  if (node == NodeId{} || reads >= needed) return {};
  return fail(
      Errc::wrong_version,
      fmt::format("node {} runs an older release: it reads formats up to {}, and this cluster has format "
                  "{}. Install the release of the other nodes on node {}",
                  node, reads, needed, node));
}

Result<void> check_client_level(NodeId node, u32 level, const Identity& self) {
  if (node != NodeId{} || !self.min_client_level || level >= self.min_client_level()) return {};
  // A released mount would retry after wrong_version, and never show the text.
  return fail(
      Errc::access_denied,
      fmt::format(
          "this cluster stores data that only ClaudeFS 0.{}.0 and later can read; upgrade this client",
          std::max(self.min_client_level(), 4u)));
}

std::unexpected<Error> wrong_secret(std::string_view peer) {
  return fail(
      Errc::access_denied,
      fmt::format("{} does not hold this cluster's secret; both must use the same cluster file", peer));
}

Error not_the_one(std::string_view peer, NodeId node, NodeId expected) {
  return {
      Errc::wrong_node,
      fmt::format("node {} answers at {}, where node {} should; were two machines' addresses exchanged? The "
                  "cluster file must name each node's present address",
                  node, peer, expected)};
}

}  // namespace claudefs::net::detail
