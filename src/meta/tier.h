// The object store behind the cluster's flash, as its operator has set it: one row in shard 0. Kinds are on
// the wire: never renumber. docs/tier.md
#pragma once

#include <string>

#include "meta/operations.h"

namespace claudefs::meta {

// Stored: never renumber.
enum class TierState : u8 {
  off = 0,      // nobody uses the store, and its credentials are forgotten
  on = 1,       // nodes use it
  leaving = 2,  // nobody uses it, but it can be turned on again
};
struct TierPlace {  // cannot grow, because it stands inside others
  std::string endpoint;
  std::string bucket;
  std::string prefix;
  std::string region;
  u8 bucket_in = 0;         // objects::BucketIn
  std::string authorities;  // PEM text of the certificates to trust; empty: those of each machine
  bool operator==(const TierPlace&) const = default;
  static auto fields(auto& self) {
    return field_list(self.endpoint, self.bucket, self.prefix, self.region, self.bucket_in, self.authorities);
  }
};
// What its operator asks for, in billionths of the currency; 0: nothing. A GB has 10^9 bytes.
struct TierPrices {  // cannot grow, because it stands inside others
  std::string currency;
  u64 puts = 0;    // a thousand objects written
  u64 gets = 0;    // a thousand reads
  u64 read = 0;    // a GB read
  u64 stored = 0;  // a GB that lies there for a month
  bool operator==(const TierPrices&) const = default;
  static auto fields(auto& self) {
    return field_list(self.currency, self.puts, self.gets, self.read, self.stored);
  }
};
struct Tier {
  TierState state = TierState::off;
  u64 version = 0;  // grows with each change; 0: there never was one
  u64 since = 0;    // when this place was turned on, in seconds since 1970
  TierPlace place;
  Buffer credentials;  // sealed: node/tier_credentials.h
  TierPrices prices;
  u32 least_days = 0;  // for which each object is paid, also if it is deleted sooner
  static auto fields(auto& self) {
    return field_list(self.state, self.version, self.since, self.place, self.credentials, self.prices,
                      self.least_days);
  }
};

// Turns the tier on, or gives it other credentials. unsupported: some nodes run an older release
struct SetTier {
  static constexpr u16 kKind = 0x01d0;
  using Reply = Nothing;
  TierPlace place;
  Buffer credentials;
  static auto fields(auto& self) { return field_list(self.place, self.credentials); }
};
struct SwitchTier {  // not_found: there is none, or its credentials are forgotten
  static constexpr u16 kKind = 0x01d1;
  using Reply = Nothing;
  TierState state = TierState::off;
  static auto fields(auto& self) { return field_list(self.state); }
};
struct SetTierPrices {  // they stay when the place changes. not_found: there is no tier
  static constexpr u16 kKind = 0x01d4;
  using Reply = Nothing;
  TierPrices prices;
  u32 least_days = 0;
  static auto fields(auto& self) { return field_list(self.prices, self.least_days); }
};
struct FindTier {  // query: for people, so without the credentials
  static constexpr u16 kKind = 0x01d2;
  using Reply = Tier;
  static auto fields(auto&) { return field_list(); }
};
struct OpenTier {  // query: with the credentials, so for nodes only
  static constexpr u16 kKind = 0x01d3;
  using Reply = Tier;
  static auto fields(auto&) { return field_list(); }
};

}  // namespace claudefs::meta
