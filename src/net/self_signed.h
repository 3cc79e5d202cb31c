#pragma once

#include <string>
#include <vector>

#include "net/certificates.h"

namespace claudefs::net {

// A self-signed P-256 certificate for these host names and IP addresses. Browsers accept no Ed25519, so the
// cluster's authority cannot issue one for them.
Credentials make_self_signed(const std::vector<std::string>& hosts);

}  // namespace claudefs::net
