#pragma once

#include "runtime/scope.h"

namespace claudefs::runtime {

// Destroys `task` if it has not ended by the deadline, and fails with timed_out.
template <class T>
Task<Result<T>> with_deadline(Executor& executor, Instant deadline, Task<Result<T>> task) {
  std::optional<Result<T>> result;
  std::size_t running = 1;
  Event done(executor);
  Scope scope(executor);
  scope.spawn(detail::store_into<Result<T>>(std::move(task), result, running, done));
  (void)co_await done.wait_until(deadline);
  if (!result) co_return fail(Errc::timed_out, "no answer before the deadline");
  co_return std::move(*result);
}

}  // namespace claudefs::runtime
