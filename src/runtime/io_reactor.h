// An event loop on another thread, which serves the streams that were moved to it:
// docs/architecture/reactors.md. It shares no state with the main reactor, so its tasks own all that they
// use.
#pragma once

#include <memory>

#include "runtime/sync.h"

namespace claudefs::runtime {

class IoReactor {
 public:
  virtual ~IoReactor() = default;
  // Call it on the main reactor. Tasks start in any order; those that are left end with the process.
  virtual void spawn(Task<void> task) = 0;
  virtual Executor& executor() = 0;
  virtual Executor& main() = 0;  // outlives this reactor

  // Runs `task` on this reactor. It continues if the awaiting frame is destroyed.
  template <class T>
  Task<Result<T>> run(Task<Result<T>> task) {
    const auto result = std::make_shared<Promised<Result<T>>>(main());
    spawn(report(std::move(task), result));
    co_return co_await result->wait().result();
  }

 private:
  template <class T>
  Task<void> report(Task<T> task, std::shared_ptr<Promised<T>> to) {
    T value = co_await std::move(task);
    main().post_remote(
        [to = std::move(to), value = std::move(value)]() mutable { to->set(std::move(value)); });
  }
};

}  // namespace claudefs::runtime
