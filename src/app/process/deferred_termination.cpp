#include "app/process/deferred_termination.h"

#include <signal.h>

#include <atomic>

#include "app/process/process.h"

namespace claudefs::app {
namespace {

std::atomic<int> deferred_signal = 0;
std::atomic<double> deferred_since = 0;

void record_signal(int number) {
  constexpr double kDuplicateSeconds = 1;  // `timeout` signals its child and then the whole group
  const double now = monotonic_seconds();
  if (double since = 0; deferred_since.compare_exchange_strong(since, now)) {
    deferred_signal = number;
  } else if (now - since >= kDuplicateSeconds) {
    ::signal(number, SIG_DFL);
    ::raise(number);
  }
}

sighandler_t defer_signal(int number) {
  const sighandler_t previous = ::signal(number, record_signal);
  if (previous == SIG_IGN) ::signal(number, SIG_IGN);  // as in a script's background job
  return previous;
}

}  // namespace

DeferredTermination::DeferredTermination()
    : previous_interrupt_(defer_signal(SIGINT)), previous_terminate_(defer_signal(SIGTERM)) {}

DeferredTermination::~DeferredTermination() {
  ::signal(SIGINT, previous_interrupt_);
  ::signal(SIGTERM, previous_terminate_);
  if (deferred_signal != 0) ::raise(deferred_signal);
}

Result<void> DeferredTermination::check() {
  if (deferred_signal != 0) return fail(Errc::cancelled, "interrupted by a signal");
  return {};
}

}  // namespace claudefs::app
