// Local processes and files: plain system calls, for commands.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include <sys/types.h>

#include "base/ids.h"
#include "base/result.h"
#include "bootstrap/host.h"

namespace claudefs::manage {

using bootstrap::read_file;
using bootstrap::sync_directory;
using bootstrap::write_file;

// Also creates missing parents, and makes all of them durable. Returns true if the directory did not exist.
Result<bool> make_directory(const std::string& path);
// For what a command is about to write there: also checks that this user may.
Result<void> make_writable_directory(const std::string& path);
std::string home_directory();
std::string default_playground_directory();
std::string own_executable();
std::string kernel_release();  // such as "6.1.0-30-amd64"

// Starts `arguments` in a session of its own and appends its output to `log`. Returns its pid.
Result<pid_t> start_process(const std::vector<std::string>& arguments, const std::string& log);
// Runs a line of the shell, and returns what it prints. Its complaints go to standard error. Errors:
// not_configured (it ends with another status than 0).
Result<std::string> output_of(const std::string& line);
// The same without standard input, and for at most 20 s. The line may contain a token, so errors leave it
// out.
Result<std::string> unattended_output_of(const std::string& line);
// The same with `input` on its standard input. What it prints goes to standard error.
Result<void> pipe_to_unattended(const std::string& line, std::string_view input);
// An empty variable counts as unset.
std::string variable_or(const char* name, std::string otherwise = "");
// For a pid from start_process(). Reaps the child if it has ended.
bool child_runs(pid_t pid);
// Returns the pid in `pid_file` if that process lives and its command line contains `marker`. It can miss a
// process that has just been started: Linux shows an empty command line until execve(2) is complete.
std::optional<pid_t> living_process(const std::string& pid_file, const std::string& marker);
// Waits until the process is gone. Returns false if that takes longer than `seconds`.
bool wait_gone(pid_t pid, double seconds);
u64 resident_bytes();  // of this process
double cpu_seconds();  // user and system time of this process
void sleep_seconds(double seconds);
double monotonic_seconds();

// The calling thread goes on with an empty table of descriptors, which other threads do not see. So it must
// not log, and it handles no signals but its own faults.
Result<void> give_up_descriptors();

bool accepts_connections(int port);  // on 127.0.0.1
// Finds `count` consecutive free TCP ports on 127.0.0.1 and returns the first.
Result<int> find_free_ports(int count, int from);

}  // namespace claudefs::manage
