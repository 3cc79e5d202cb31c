// A cluster's pairs and tokens. Shard 0 stores them as one row.
#pragma once

#include "cluster/shard_call.h"
#include "site/id_map.h"

namespace claudefs::site {

inline constexpr std::size_t kMaxPairs = 256, kMaxTokens = 32;
inline constexpr u64 kMinBandwidth = 64 << 10;
inline constexpr u32 kDefaultRecoverySeconds = 60, kMaxRecoverySeconds = 7 * 86'400;

// Both sites store one, with the same secret.
struct Pair {
  std::string secret;
  VolumeId volume{};
  std::string volume_name, peer_name;
  bool initiates = false;
  std::vector<std::string> addresses;  // to dial: the other site's nodes, or a conduit
  bool paused = false;
  u64 birth = 0;      // of this cluster; another one means a restore. 0: the next agent sets it
  u64 bandwidth = 0;  // bytes a second in each direction; 0: no limit
  IdMap ids;
  // Between this site's recovery points; 0: none. The catalog stores it, because a nested struct cannot grow.
  u32 recovery_seconds = kDefaultRecoverySeconds;
  bool operator==(const Pair&) const = default;
  static auto fields(auto& self) {
    return field_list(self.secret, self.volume, self.volume_name, self.peer_name, self.initiates,
                      self.addresses, self.paused, self.birth, self.bandwidth, self.ids);
  }
};

// Stays after its last pair until the shards have removed their rows.
struct PairedVolume {
  std::string name;
  u64 seed = 0;         // makes the ids of this site's files unique
  bool joined = false;  // it was empty, so its root takes the other site's attributes
  bool read_only = false;
  bool operator==(const PairedVolume&) const = default;
  static auto fields(auto& self) { return field_list(self.name, self.seed, self.joined, self.read_only); }
};

struct Token {
  std::string secret;
  i64 expires = 0;     // seconds since 1970
  std::string volume;  // empty: any
  std::string conduit;
  static auto fields(auto& self) { return field_list(self.secret, self.expires, self.volume, self.conduit); }
};

struct Catalog {
  std::map<u64, Pair> pairs;  // by link_id()
  std::map<VolumeId, PairedVolume> volumes;
  std::map<u64, Token> tokens;
  std::map<u64, u32> recovery_seconds;  // only in the row: of the pairs that do not have the default
  bool is_paired(VolumeId volume) const;
  static auto fields(auto& self) {
    return field_list(self.pairs, self.volumes, self.tokens, self.recovery_seconds);
  }
};
Result<Catalog> decode_catalog(std::string_view row);

// Public: nodes and conduits route connections by it.
u64 link_id(std::string_view secret);
std::string site_name(const cluster::ClusterMap& map);
std::vector<std::string> node_addresses(const cluster::ClusterMap& map);  // some of them
void learn_addresses(Pair& pair, const std::vector<std::string>& nodes);  // the operator's stays first
std::string printable(std::string_view text);  // for what another site or a user has chosen

Task<Result<Catalog>> load_catalog(cluster::Router* router);
// `change` runs again after a concurrent update.
Task<Result<void>> update_catalog(cluster::Router* router, std::function<Result<void>(Catalog&)> change);
Task<Result<void>> remove_pair(cluster::Router* router, u64 link);

}  // namespace claudefs::site
