// Users and groups by their names, in /etc/passwd or whatever else the system asks (nsswitch.conf). It may
// block.
#pragma once

#include "runtime/kerberos.h"

namespace claudefs::runtime::detail {

// Nothing: there is no such user. Errors: unavailable.
Result<std::optional<SystemUser>> find_system_user(const std::string& name);
Result<std::optional<u32>> find_system_group(const std::string& name);  // the same

}  // namespace claudefs::runtime::detail
