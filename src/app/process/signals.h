// Only SIGTERM and SIGINT end a process. Users and programs send other signals out of habit: logrotate sends
// SIGHUP, monitors send SIGUSR1.
#pragma once

#include <atomic>

namespace claudefs::app {

// For every command: ignores the other signals.
void ignore_other_signals();

// For a process that has a log (open_log): SIGHUP opens the log file again, and the other signals only add a
// line to the log. SIGTERM and SIGINT also add a line before they end the process, unless
// runtime::Reactor::on_signal handles them. A crash adds a line, too, and leaves no core dump.
void log_signals();

// From now on, a crash also stores its signal there.
void note_faults_in(std::atomic<int>* place);

// From now on, SIGHUP does more than that: returns a new descriptor of an eventfd that counts the arrivals.
int watch_hangups();

}  // namespace claudefs::app
