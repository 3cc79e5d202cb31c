// Names of users and groups, from this machine's name service, which may be a slow or absent directory
// server.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "runtime/env.h"

namespace claudefs::manage {

enum class OwnerKind : u8 { user, group };

// A number stands for itself. Errors: invalid_argument, unavailable.
runtime::Task<Result<u32>> find_owner(runtime::Env& env, OwnerKind kind, std::string name);

// These two block, so they are for commands. Errors: not_found.
Result<u32> look_up_owner(OwnerKind kind, const std::string& name_or_id);
std::string owner_name(OwnerKind kind, u32 id);  // empty: it has none

// Adds `user_name` or `group_name` to each object in `value` that has a `uid` or `gid`, is the quota of a
// user or group, or is in a list `users` or `groups`. Leaves out names that are not found within two seconds.
runtime::Task<void> add_owner_names(runtime::Env& env, nlohmann::json& value);

}  // namespace claudefs::manage
