// Counts what is asked of an object store, and says in the log when it fails.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/fields.h"
#include "objects/object_store.h"
#include "runtime/env.h"

namespace claudefs::objects {

struct RequestFigures {
  u64 requests = 0;
  u64 bytes = 0;  // of objects, in requests that succeeded
  u64 errors = 0;
  static auto fields(auto& self) { return field_list(self.requests, self.bytes, self.errors); }
};
struct StoreFigures {  // since the process began
  RequestFigures get;
  RequestFigures put;
  RequestFigures remove;
  std::string last_error;
  u64 failed_at = 0;  // in seconds since 1970; 0: never
  static auto fields(auto& self) {
    return field_list(self.get, self.put, self.remove, self.last_error, self.failed_at);
  }
};

// Keeps figures over several stores, one after the other.
class StoreWatch {
 public:
  explicit StoreWatch(runtime::Env& env) : env_(env) {}
  const StoreFigures& figures() const { return figures_; }
  // Bytes a second that were written lately in objects of 1 MiB or more: those that are smaller come all the
  // time, and say nothing of how fast the store is. What is a minute old counts a third.
  u64 put_rate() const;
  void note_failure(const Error& error);  // at most one line a minute
  // When the first request began that has failed since the last success; nothing: the store works.
  std::optional<runtime::Instant> failing_since() const { return failing_since_; }
  void note_success() {
    failing_since_.reset();
    last_success_ = env_.now();
  }

 private:
  friend class CountedStore;
  runtime::Env& env_;
  void note_put(u64 bytes);
  double recent_puts() const;
  StoreFigures figures_;
  std::optional<runtime::Instant> failing_since_;
  runtime::Instant last_success_{};
  runtime::Instant quiet_until_{};
  double recent_puts_ = 0;  // bytes, as they counted at that time
  runtime::Instant recent_at_{};
};

std::unique_ptr<ObjectStore> count_requests(std::unique_ptr<ObjectStore> store,
                                            std::shared_ptr<StoreWatch> watch);

}  // namespace claudefs::objects
