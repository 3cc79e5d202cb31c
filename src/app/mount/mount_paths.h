// A mount's process would wait for its own answer if it used a path that leads into the mount.
#pragma once

#include <string>

namespace claudefs::app {

// Follows symbolic links, and makes no request to the mount. An empty path leads nowhere.
bool leads_into(const std::string& mount_point, const std::string& path);

}  // namespace claudefs::app
