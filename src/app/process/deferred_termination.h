// Lets a command remove its temporary files before SIGINT or SIGTERM ends it.
#pragma once

#include "base/result.h"

namespace claudefs::app {

// While it exists, these signals are only recorded; the destructor then ends the process with the signal.
// Another one, a second or more later, ends it immediately, because the cleanup can hang.
class DeferredTermination {
 public:
  DeferredTermination();
  DeferredTermination(const DeferredTermination&) = delete;
  DeferredTermination& operator=(const DeferredTermination&) = delete;
  ~DeferredTermination();

  static Result<void> check();  // fails once a signal has arrived; for any thread

 private:
  using Handler = void (*)(int);
  Handler previous_interrupt_, previous_terminate_;
};

}  // namespace claudefs::app
