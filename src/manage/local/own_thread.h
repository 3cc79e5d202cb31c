// For calls that may block for long on another system, and so must not occupy the threads that move data.
#pragma once

#include <functional>

#include "runtime/env.h"

namespace claudefs::manage {

// Returns false if `work` still runs after `timeout`. It continues then, and may outlive the caller and the
// executor, so it must own all that it uses.
runtime::Task<bool> run_on_own_thread(runtime::Env& env, runtime::Duration timeout,
                                      std::function<void()> work);

}  // namespace claudefs::manage
