// Lets fork() wait until worker threads are outside of libraries such as OpenSSL, whose locks a child would
// otherwise inherit in a held state.
#pragma once

#include <shared_mutex>

namespace claudefs::runtime {

// Workers hold it shared while they work, and fork() holds it exclusively. A child replaces it.
inline std::shared_mutex*& fork_gate() {
  static auto* gate = new std::shared_mutex;
  return gate;
}

}  // namespace claudefs::runtime
