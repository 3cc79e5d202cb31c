// Turns a command for which somebody waits into a process in the background.
#pragma once

#include <string>

#include "base/result.h"

namespace claudefs::app {

// The command waits until its background process calls ready() or failed(), and then ends with 0 or with that
// error. While it waits, the end of one process ends the other, so an interrupted command leaves no process
// behind. Call detach() before any thread exists.
class Daemonizer {
 public:
  // Forks. Returns only in the background process.
  static Result<Daemonizer> detach();
  static Daemonizer foreground() { return Daemonizer(-1); }
  // For a process that another one has started. The command waits at the other end, and may end first.
  static Daemonizer reporting_to(int descriptor) { return Daemonizer(descriptor); }
  [[noreturn]] static void wait_and_end(int descriptor);
  // Returns false if the waiting command has ended, so that nobody knows of this process.
  bool ready(const std::string& warnings = "");  // the command prints them
  void failed(const std::string& why);
  // Overrides the waiting command's set_failure_status(). Call it at most once, and only after
  // reporting_to().
  void set_command_failure_status(int status) const;

 private:
  explicit Daemonizer(int pipe) : pipe_(pipe) {}
  bool tell(const std::string& what);
  int pipe_;
};

// Sets the exit status of the waiting command for the case that the background process fails; 1 by default.
void set_failure_status(int status);

// From now on, this process ends when its parent ends.
void end_with_parent();

}  // namespace claudefs::app
