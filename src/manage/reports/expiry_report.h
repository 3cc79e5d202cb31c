// The certificates and tokens that expire next, in `claudefs status`. docs/security.md#expiry
#pragma once

#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "meta/expiries.h"

namespace claudefs::manage {

struct ExpiryReport {
  std::vector<meta::Expiry> expiries;  // the earliest first
  u64 now = 0;

  std::vector<meta::Expiry> earliest_of_each_kind() const;
  bool serves_expired_certificate() const;
  std::string text() const;  // one line, or ""
  nlohmann::json json() const;
};

// For one that is due.
std::string expiry_alert(const meta::Expiry& expiry, u64 now);

}  // namespace claudefs::manage
