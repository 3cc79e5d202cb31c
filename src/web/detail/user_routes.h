#pragma once

#include <vector>

#include "web/detail/sessions.h"
#include "web/route.h"

namespace claudefs::web {

Json user_json(const User& user);
// `users` and `sessions` outlive the routes.
std::vector<Route> user_routes(Users& users, Sessions& sessions);

}  // namespace claudefs::web
