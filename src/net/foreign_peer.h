// Tells a peer of another cluster, for example at a reused address, from a member that refuses this process.
#pragma once

#include <string_view>

#include "base/result.h"

namespace claudefs::net {

inline constexpr std::string_view kForeignCertificate = "its certificate is not of this cluster";

// With TLS the code is access_denied, as for a member's refusal, and programs rely on that.
inline bool is_foreign_peer(const Error& error) {
  return error.code == Errc::wrong_cluster ||
         (error.code == Errc::access_denied && error.text.contains(kForeignCertificate));
}

}  // namespace claudefs::net
