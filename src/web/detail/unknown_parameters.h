// Query parameters that a route does not have: docs/decisions/0137-tolerant-requests.md.
#pragma once

#include "web/route.h"

namespace claudefs::web {

// Removes them from `query`, and returns them.
http::Fields take_unknown_parameters(const Route& route, http::Fields& query);
// Fails with invalid_argument if a change without them would skip a dry run, or drop one of its restrictions.
Result<void> check_ignorable(const Route& route, const http::Fields& unknown);
// The value of the response's Warning field.
std::string warning_about(const http::Fields& unknown);

}  // namespace claudefs::web
