// The machine: its files, processes, cgroups and mount table. Nothing here touches a mounted volume.
#pragma once

#include <sys/types.h>
#include <unistd.h>

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "call.h"

namespace claudefs::csi {

namespace fs = std::filesystem;

struct Descriptor {
  Descriptor(long result, const std::string& what) : fd(static_cast<int>(checked(result, what))) {}
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;
  ~Descriptor() { ::close(fd); }
  int fd;
};

std::string read_file(const fs::path& path);  // "" if it cannot be read
std::string read_line(const fs::path& path);
void replace_file(const fs::path& path,
                  const std::string& content);  // atomically and durably, with mode 0600

struct Command {
  std::vector<std::string> words;
  std::vector<std::string> variables;  // NAME=VALUE; of the driver's own it gets only PATH
  std::vector<fs::path> cgroups;       // that it moves to
  bool must_finish = false;            // neither the deadline nor the driver's end kills it
};
struct Outcome {
  std::optional<int> status;  // nothing: it has not ended by the deadline
  std::string output;
};
// Unless it must finish, the process is killed when the calling thread ends.
pid_t start(const Command& command, int output);
Outcome run(const Command& command, Deadline deadline);
// The same, and a Failure with its output unless it succeeds.
std::string must_run(const Command& command, Deadline deadline);
fs::path find_program(const std::string& name);

// `root` is a cgroup, or a directory of hierarchies. Creates the cgroup claudefs-csi in each, and returns
// them.
std::vector<fs::path> make_cgroups(const fs::path& root);
// The lowest limit of these cgroups and their ancestors; with none, of the driver's container.
std::uint64_t memory_limit(std::vector<fs::path> cgroups);

struct Mounted {
  std::string device, type;
};
std::vector<Mounted> mounts_at(const std::string& path);  // the visible one is last

}  // namespace claudefs::csi
