// Lets fork() wait until worker threads are outside of libraries such as OpenSSL, whose locks a child would
// otherwise inherit in a held state.
#pragma once

namespace claudefs::runtime {

// A worker holds one while it works. It waits while the gate is closed.
class ForkGuard {
 public:
  ForkGuard();
  ~ForkGuard();
  ForkGuard(const ForkGuard&) = delete;
  ForkGuard& operator=(const ForkGuard&) = delete;
};

void close_fork_gate();  // waits until no guard is held
void open_fork_gate_in_parent();
void open_fork_gate_in_child();

}  // namespace claudefs::runtime
