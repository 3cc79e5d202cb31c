// The names in one directory that a recall waits for.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "base/ids.h"
#include "runtime/sync.h"

namespace claudefs::access::fuse {

struct RevokedNames {
  explicit RevokedNames(runtime::Executor& executor) : all_gone(executor) {}
  void note_gone(const std::string& name) {
    if (left.erase(name) != 0 && left.empty()) all_gone.set();
  }

  InodeId directory{};
  std::set<std::string> left;  // the kernel may still trust these
  runtime::Instant expire_at{};
  bool may_be_absent = false;  // some may be negative dentries
  runtime::Event all_gone;
};
using RevokedNamesPtr = std::shared_ptr<RevokedNames>;

}  // namespace claudefs::access::fuse
