#include "app/mount/mount_users.h"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <sstream>

#include <fmt/format.h>

#include "access/fuse/mount.h"
#include "app/mount/supervisor.h"
#include "app/mount/thread_states.h"
#include "app/process/process.h"

namespace claudefs::app {
namespace fs = std::filesystem;
namespace {

std::string file_of(int pid, const char* name) { return fmt::format("/proc/{}/{}", pid, name); }

// Reads the targets of the links in a directory of /proc. This does not access the file systems to which they
// point.
std::vector<std::string> targets(const std::string& directory) {
  std::vector<std::string> out;
  std::error_code error;
  for (const fs::directory_entry& entry : fs::directory_iterator(directory, error)) {
    std::error_code gone;
    out.push_back(fs::read_symlink(entry.path(), gone).string());
  }
  return out;
}

bool uses(int pid, const std::string& mount_point) {
  std::vector<std::string> places = targets(file_of(pid, "fd"));
  for (const char* link : {"cwd", "root", "exe"}) {
    std::error_code error;
    places.push_back(fs::read_symlink(file_of(pid, link), error).string());
  }
  return std::ranges::any_of(places, [&](const std::string& place) {
    return place == mount_point || place.starts_with(mount_point + "/");
  });
}

std::vector<std::string> words_in(int pid, const char* file) {
  std::vector<std::string> out;
  std::istringstream words(read_file(file_of(pid, file)).value_or(""));
  for (std::string word; std::getline(words, word, '\0');) out.push_back(word);
  return out;
}

// Empty unless it is a supervisor.
std::string guarded_mount_point(int pid) {
  constexpr std::string_view kVariable = "MOUNT_POINT=";
  if (!is_supervisor(pid)) return {};
  for (const std::string& word : words_in(pid, "environ"))
    if (word.starts_with(kVariable)) return word.substr(kVariable.size());
  return {};
}

// True if it names the mount point of another ClaudeFS.
bool serves_another(int pid, const std::string& device) {
  std::vector<std::string> words = words_in(pid, "cmdline");
  words.push_back(guarded_mount_point(pid));
  for (const std::string& word : words)
    if (word.starts_with("/"))
      if (const auto mounted = access::fuse::find_mount(word); mounted && mounted->device != device)
        return true;
  return false;
}

// A successor may replace the supervisor during one scan.
bool any_process(const auto& matches) {
  return std::ranges::any_of(all_processes(), matches) || std::ranges::any_of(all_processes(), matches);
}

}  // namespace

std::vector<int> numbers_in(const std::string& directory) {
  std::vector<int> out;
  std::error_code gone;
  for (fs::directory_iterator at(directory, gone), end; !gone && at != end; at.increment(gone))
    if (const int number = std::atoi(at->path().filename().c_str())) out.push_back(number);
  return out;
}

std::vector<std::string> users_of_mount(const std::string& mount_point) {
  std::vector<std::string> out;
  for (const int pid : all_processes()) {
    if (pid == ::getpid() || !uses(pid, mount_point)) continue;
    out.push_back(fmt::format("{} (process {})", name_of_process(pid), pid));
  }
  return out;
}

bool may_be_served(const std::string& device) {
  // In a container, the serving process may run outside, where this process cannot see it.
  std::error_code error;
  if (fs::read_symlink("/proc/self/ns/pid", error) != "pid:[4026531836]") return true;
  // In another mount namespace, /dev/fuse may have a prefix.
  const auto is_device = [](const std::string& file) { return file.ends_with("/fuse"); };
  const auto may_serve = [&](int pid) {
    return std::ranges::any_of(targets(file_of(pid, "fd")), is_device) &&
           !is_ending(static_cast<u32>(pid)).value_or(true) && !serves_another(pid, device);
  };
  return any_process(may_serve);
}

std::string name_of_process(int pid) {
  const std::string name = read_file(file_of(pid, "comm")).value_or("?");
  return name.substr(0, name.find('\n'));
}

bool is_supervisor(int pid) {
  // The name first, because reading a command line may wait for a process that hangs. Release 0.4.0 has a
  // shell.
  const std::string name = name_of_process(pid);
  return name == kSupervisorName ||
         (name == "sh" && std::ranges::count(words_in(pid, "cmdline"), kSupervisorName) != 0);
}

bool runs_mount_command(int pid) {
  const std::vector<std::string> words = words_in(pid, "cmdline");
  return words.size() > 1 && words[1] == "mount";
}

bool has_supervisor(const std::string& mount_point) {
  return !mount_point.empty() &&
         any_process([&](int pid) { return guarded_mount_point(pid) == mount_point; });
}

void kill_with_supervisor(int pid) {
  ::kill(pid, SIGSTOP);  // else it would start another supervisor
  for (const int other : all_processes())
    if (is_supervisor(other) && (parent_of(other) == pid || parent_of(pid) == other)) ::kill(other, SIGKILL);
  ::kill(pid, SIGKILL);
}

}  // namespace claudefs::app
