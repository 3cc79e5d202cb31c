// Starts the processes of a mount, each with only the descriptors that it needs.
#pragma once

#include <array>
#include <csignal>
#include <string>
#include <vector>

#include "base/result.h"

namespace claudefs::app {

// The numbers at which such a process finds them: docs/formats/mount-state.md.
enum HeldDescriptor : int {
  kHeldLink = 0,  // to the process at the other end, which closes it by its death
  kHeldStandardError = 2,
  kHeldDevice,
  kHeldMemory,
  kHeldAbortFile,
  kHeldProgram,
  kHeldNamespace,
  kHeldUpgradesIn,  // the two ends of the socket that takes upgrades to the supervisor
  kHeldUpgradesOut,
  kHeldCount,
};

struct HeldDescriptors : std::array<int, kHeldCount> {
  HeldDescriptors() { fill(-1); }
  // Those that this process has started with. Call it before anything is opened: a number may be unused.
  static HeldDescriptors inherited();
  // Adds the abort file and the socket for upgrades. `number`: the kernel's for the file system, as "0:57".
  static HeldDescriptors of_mount(int device, int memory, const std::string& number);
};

// Runs the executable `held[kHeldProgram]` in a new session. It starts with launch_signals() blocked, so
// that none of them is lost.
Result<pid_t> launch(const HeldDescriptors& held, std::vector<std::string> arguments,
                     std::vector<std::string> environment);
sigset_t launch_signals();

// This process's environment, without what could lead a new process into the mount while nobody serves it.
// `keeps` chooses among the directories of LD_LIBRARY_PATH; without it, all stay.
std::vector<std::string> launch_environment(const std::string& mount_point,
                                            const std::function<bool(std::string_view)>& keeps = {});
bool holds_loaded_library(std::string_view directory);

// A supervisor shields itself from the OOM killer. This variable has the adjustment for its children.
constexpr const char* kOomVariable = "OOM_SCORE_ADJ";
// For a serving process that launch() has started: restores its name and that adjustment.
void begin_launched();

}  // namespace claudefs::app
