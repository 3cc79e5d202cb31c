// A mount's process would wait for its own answer if it used a path that leads into the mount.
#pragma once

#include <string>

namespace claudefs::app {

// Follows symbolic links, and makes no request to the mount. An empty path leads nowhere.
bool leads_into(const std::string& mount_point, const std::string& path);
// `device`: the kernel's number of a file system, such as "0:57". Makes no request to it.
bool lies_on(int descriptor, const std::string& device);

}  // namespace claudefs::app
