// Locks that keep two processes from using the same directory or device.
#pragma once

#include <string>

#include "base/result.h"

namespace claudefs::app {

// Creates the directory if it is missing, and locks it for the life of the process. `what` names it in
// errors. Errors: locked (another living process has it; the text says which), and those of creating and
// writing.
Result<void> lock_directory_for_life(const std::string& directory, const std::string& what);

// Removes what lock_directory_for_life() created, if the server then refused to use the directory.
void leave_unused_directory(const std::string& directory);

// Does the same for a raw device, or a file that stands for one. Also prevents that a device is mounted.
Result<void> lock_device_for_life(const std::string& path);

}  // namespace claudefs::app
