// Does with an object store all that ClaudeFS asks of one.
#pragma once

#include <string>
#include <vector>

#include "manage/core/object_access.h"
#include "runtime/env.h"

namespace claudefs::manage {

inline constexpr u64 kStoreTestLeast = 4096;  // bytes, so that a part of the object can be read

struct StoreStep {
  std::string what;
  u64 bytes = 0;
  double seconds = 0;
};
// Writes an object of `size` bytes, reads it, and removes it. `passed` gets the steps that succeed. Prints
// advice on the bucket's settings to standard error.
runtime::Task<Result<void>> test_store(runtime::Env& env, StoreAccess access, u64 size,
                                       std::vector<StoreStep>& passed);

}  // namespace claudefs::manage
