// One event loop of a process, as the others reach it: docs/architecture/reactors.md. Reactors share no
// state, so a task that crosses to another one owns all that it takes along.
#pragma once

#include <memory>

#include "runtime/env.h"
#include "runtime/sync.h"

namespace claudefs::runtime {

class IoReactor {
 public:
  virtual ~IoReactor() = default;
  // Any reactor may call it. The tasks and post_remote() functions of one caller start in their order. Tasks
  // that are left end with the process.
  virtual void spawn(Task<void> task) = 0;
  virtual Executor& executor() = 0;
  virtual Executor& main() = 0;  // outlives this reactor
  // For this reactor's tasks. Its streams, files and timers belong to this reactor.
  virtual Env& env() = 0;

  // Runs `task` on this reactor, for a task of `caller`. It continues if the awaiting frame is destroyed.
  template <class T>
  Task<Result<T>> run(Executor& caller, Task<Result<T>> task) {
    const auto result = std::make_shared<Promised<Result<T>>>(caller);
    spawn(report(&caller, std::move(task), result));
    co_return co_await result->wait().result();
  }
  template <class T>
  Task<Result<T>> run(Task<Result<T>> task) {
    return run(main(), std::move(task));
  }

 private:
  template <class T>
  static Task<void> report(Executor* caller, Task<T> task, std::shared_ptr<Promised<T>> to) {
    T value = co_await std::move(task);
    // std::function needs a callable that can be copied.
    caller->post_remote(
        [to = std::move(to), value = std::make_shared<T>(std::move(value))] { to->set(std::move(*value)); });
  }
};

}  // namespace claudefs::runtime
