// The table of operations for other programs and for the manual.
#pragma once

#include "manage/operation.h"

namespace claudefs::manage {

// Operations with their arguments, and the volume policies. With a user: GET /operations, from which the UI
// builds its forms. Without: `claudefs reference --json`, which also has the commands and their options.
Json describe_operations(const web::User* user);
// The operation's part of the `paths` of the OpenAPI description.
Json describe_route(const Operation& operation);
std::string reference_page();  // docs/commands.md

}  // namespace claudefs::manage
