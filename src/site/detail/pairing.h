// The side of a pairing that made the token.
#pragma once

#include "site/admin.h"

namespace claudefs::site {

Task<Result<Join::Reply>> accept_join(Admin admin, u64 token, Join request);

}  // namespace claudefs::site
