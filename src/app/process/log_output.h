// The log of a server or a mount.
#pragma once

#include <string>
#include <string_view>

#include "base/log.h"
#include "base/result.h"

namespace claudefs::app {

// From now on, log records go to `file`, each with its time; "" means standard error. Errors name the file.
Result<void> open_log(const std::string& file, const std::string& level);
// For a process in the background that has no log file: from now on, standard error goes to the system log.
// A record that the system log does not take at once is dropped. `socket` must stay valid.
void use_system_log(const char* socket = "/dev/log");
void set_log_level(const std::string& level);

// A signal handler may call these functions.

// Opens the file again by its name, because log rotation has renamed the old one. Returns false if that
// fails; the log then continues in the old file.
bool reopen_log();
bool has_log_file();
void write_record(log::Level level, std::string_view body);

}  // namespace claudefs::app
