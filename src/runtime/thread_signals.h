// Which signals a thread other than the reactor's takes.
#pragma once

#include <signal.h>

namespace claudefs::runtime {

// A thread causes these itself. If it blocks one, Linux ends the process and skips the handler.
inline constexpr int kFaultSignals[] = {SIGABRT, SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGTRAP, SIGSYS};

inline sigset_t all_signals_but_faults() {
  sigset_t signals;
  sigfillset(&signals);
  for (const int number : kFaultSignals) sigdelset(&signals, number);
  return signals;
}

}  // namespace claudefs::runtime
