// When certificates and tokens expire. Their holders report that to shard 0, from level 5. Kinds are on the
// wire: never renumber. docs/formats/enrolment.md#expiry
#pragma once

#include <string>
#include <vector>

#include "meta/levels.h"
#include "meta/operations.h"

namespace claudefs::meta {

inline constexpr u64 kExpiryReportSeconds = 3600;  // a holder repeats its report so often
inline constexpr std::size_t kMaxExpiriesInReport = 64;

// Stored: never renumber.
enum class Credential : u8 { client_certificate = 0, server_certificate = 1, join_token = 2, api_token = 3 };
inline constexpr std::array kCredentialNames = {"client_certificate", "server_certificate", "join_token",
                                                "api_token"};

struct Expiry {
  Credential kind = Credential::client_certificate;
  std::string name;  // which one of its kind, for people
  u64 from = 0;      // seconds since 1970
  u64 until = 0;
  static auto fields(auto& self) { return field_list(self.kind, self.name, self.from, self.until); }
  bool operator==(const Expiry&) const = default;

  // From when it should be replaced: for the last 14 days, or the last quarter of a shorter life. Never for a
  // token of up to a week.
  u64 due() const;
};
// Sorts by expiry, and keeps of each kind the earliest one and the first few that are due.
void keep_earliest(std::vector<Expiry>& expiries, u64 now);

// Replaces what the same holder has reported. invalid_argument
struct ReportExpiries {
  static constexpr u16 kKind = 0x04b3;
  using Reply = Nothing;
  u64 client = 0;      // the node sets it for an enrolled client, which reports only its certificate
  std::string holder;  // else the process, by a name that outlasts a restart
  std::vector<Expiry> expiries;
  static auto fields(auto& self) { return field_list(self.client, self.holder, self.expiries); }
};
struct ListExpiries {  // query: the reports and the join tokens, after keep_earliest()
  static constexpr u16 kKind = 0x04b4;
  struct Reply {
    std::vector<Expiry> expiries;
    static auto fields(auto& self) { return field_list(self.expiries); }
  };
  u64 now = 0;
  static auto fields(auto& self) { return field_list(self.now); }
};

}  // namespace claudefs::meta
