// Starts threads that leave signals to the reactor's thread.
#pragma once

#include <pthread.h>
#include <signal.h>

#include <thread>
#include <utility>

#include "runtime/thread_signals.h"

namespace claudefs::runtime::detail {

// Throws std::system_error if the system gives no more threads.
template <class Work>
std::thread start_worker(Work work) {
  // A thread inherits the mask of the one that starts it.
  struct AllBlocked {
    AllBlocked() {
      const sigset_t all = all_signals_but_faults();
      pthread_sigmask(SIG_SETMASK, &all, &before);
    }
    ~AllBlocked() { pthread_sigmask(SIG_SETMASK, &before, nullptr); }
    sigset_t before{};
  };
  const AllBlocked blocked;
  return std::thread(std::move(work));
}

}  // namespace claudefs::runtime::detail
