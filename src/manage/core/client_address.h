// The address at which other machines reach a server of this one.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"

namespace claudefs::manage {

// HOST:PORT in numbers. `wanted` is what the operator says, if anything. Else it is where the server listens;
// if that is everywhere, the address that this machine has in the network of `others`.
// Errors: invalid_argument; unavailable, if no name or route is known.
Result<std::string> client_address(const std::string& wanted, const std::string& listening,
                                   const std::vector<std::string>& others);

}  // namespace claudefs::manage
