#include "runtime/fork_gate.h"

#include <shared_mutex>

namespace claudefs::runtime {
namespace {

// Never destroyed: a child abandons its parent's.
std::shared_mutex*& fork_gate() {
  static auto* gate = new std::shared_mutex;
  return gate;
}

}  // namespace

ForkGuard::ForkGuard() { fork_gate()->lock_shared(); }
ForkGuard::~ForkGuard() { fork_gate()->unlock_shared(); }

void close_fork_gate() { fork_gate()->lock(); }
void open_fork_gate_in_parent() { fork_gate()->unlock(); }
void open_fork_gate_in_child() { fork_gate() = new std::shared_mutex; }

}  // namespace claudefs::runtime
