// Makes many changes in one directory durable with few syncs: changes that come during a sync share the next
// one.
#pragma once

#include <map>
#include <string>

#include "runtime/env.h"
#include "store/detail/shared_run.h"

namespace claudefs::store::detail {

class DirectorySync {
 public:
  explicit DirectorySync(runtime::Env& env) : env_(env) {}
  // When this ends, every change that was made in `path` before the call is durable.
  runtime::Task<Result<void>> sync(std::string path) {
    std::shared_ptr<SharedRun>& run = runs_[path];
    if (run == nullptr) run = std::make_shared<SharedRun>(env_.executor());
    return SharedRun::join(run, [this, path] {
      ++count_;
      return env_.disk().sync_directory(path);
    });
  }
  u64 count() const { return count_; }

 private:
  runtime::Env& env_;
  std::map<std::string, std::shared_ptr<SharedRun>> runs_;
  u64 count_ = 0;
};

}  // namespace claudefs::store::detail
