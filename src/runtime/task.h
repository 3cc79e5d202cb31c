// Coroutines: Task<T> is a lazy, move-only, single-owner coroutine with symmetric transfer.
//
// - A Task runs only when awaited (or spawned on a Scope: scope.h). Destroying a Task destroys its frame
//   and, with it, every frame it awaits; all awaiters of this folder unhook themselves when destroyed.
// - In a coroutine that returns Task<Result<U>>, `co_await` of a Task<Result<T>> or a Result<T> gives the T;
//   a failure ends the awaiting coroutine with that error. The exit is quiet: the locals of the ended
//   coroutine live until its owner destroys it (normally the end of the awaiting full expression).
//   `co_await std::move(task).result()` (or task.result() on a temporary) gives the Result itself.
// - In any other coroutine `co_await` of a Task<Result<T>> gives the Result<T>.
// - Parameters by value, unless the callee is awaited in the same full expression by somebody who owns
//   the argument. No capturing coroutine lambdas.
// - GCC evaluates co_await wrongly in some conditions and braces. tools/lint finds those.
// Exceptions do not cross a coroutine: one that escapes terminates the process.
#pragma once

#include <coroutine>
#include <exception>
#include <new>
#include <optional>
#include <type_traits>
#include <utility>

#include "base/check.h"
#include "base/result.h"

namespace claudefs::runtime {

template <class T>
class Task;

// Every unit has hundreds of coroutine types, so as little as possible here depends on the result type.
namespace detail {

struct PromiseBase {
  std::coroutine_handle<> self;
  std::coroutine_handle<> continuation;
  // The awaiting promise, if an error of this one must end it.
  PromiseBase* propagate_to = nullptr;
  // The error that has ended this coroutine. It stays in the frame where it arose until it is taken.
  Error* failure = nullptr;
  bool has_returned = false;

  // This coroutine has its result: returns who runs next.
  [[gnu::noinline]] std::coroutine_handle<> finish() noexcept {
    if (failure == nullptr) {
      CFS_CHECK(has_returned);
      return continuation;
    }
    PromiseBase* last = this;
    while (last->propagate_to != nullptr) last = last->propagate_to;
    last->failure = failure;
    return last->continuation;
  }

  std::suspend_always initial_suspend() noexcept { return {}; }
  struct FinalAwaiter {
    PromiseBase* promise;
    bool await_ready() noexcept { return false; }
    std::coroutine_handle<> await_suspend(std::coroutine_handle<>) noexcept { return promise->finish(); }
    void await_resume() noexcept {}
  };
  FinalAwaiter final_suspend() noexcept { return {this}; }
  void unhandled_exception() noexcept { std::terminate(); }
};

// Owns the frame of a coroutine.
class Frame {
 public:
  Frame() = default;
  explicit Frame(PromiseBase* promise) noexcept : promise_(promise) {}
  Frame(Frame&& other) noexcept : promise_(other.release()) {}
  Frame& operator=(Frame&& other) noexcept {
    if (this != &other) {
      if (promise_ != nullptr) destroy(release());
      promise_ = other.release();
    }
    return *this;
  }
  ~Frame() {
    if (promise_ != nullptr) destroy(release());
  }
  PromiseBase* promise() const noexcept { return promise_; }

 private:
  PromiseBase* release() noexcept { return std::exchange(promise_, nullptr); }
  // If clang sees a frame's end, it puts that frame into the caller's, and so on for all that a coroutine
  // might ever await. Common calls would then allocate up to 86 KiB, mostly for rare paths, and too much for
  // the heap's fast path.
  [[gnu::noinline]] static void destroy(PromiseBase* promise) noexcept { promise->self.destroy(); }

  PromiseBase* promise_ = nullptr;
};

template <class T>
struct Promise;

// If `result` is an error, ends the awaiting coroutine. Otherwise returns the value. `Held` is a reference to
// an rvalue, or the copy of an lvalue.
template <class Held>
struct ResultAwaiter {
  Held result;
  PromiseBase* parent;
  bool await_ready() const noexcept { return result.has_value(); }
  std::coroutine_handle<> await_suspend(std::coroutine_handle<>) noexcept {
    parent->failure = &result.error();
    return parent->finish();
  }
  auto await_resume() { return *std::move(result); }
};

// Runs a task, and gives nothing.
struct ChildAwaiter {
  PromiseBase* child;
  bool await_ready() const noexcept { return false; }
  std::coroutine_handle<> await_suspend(std::coroutine_handle<> parent) noexcept {
    child->continuation = parent;
    return child->self;
  }
  void await_resume() noexcept {}
};
// Gives what the task returns.
template <class T>
struct TaskAwaiter : ChildAwaiter {
  T await_resume() {
    auto* const promise = static_cast<Promise<T>*>(child);
    if constexpr (is_result<T>)
      if (!promise->has_returned) return fail(std::move(*promise->failure));
    return std::move(promise->value);
  }
};
// Gives the value in the task's Result. After an error it is not resumed.
template <class T>
struct ValueAwaiter : ChildAwaiter {
  typename T::value_type await_resume() { return *std::move(static_cast<Promise<T>*>(child)->value); }
};

// g++ 12 copies an awaiter that await_transform returns by reference, so it gets this instead.
template <class A>
struct AwaiterReference {
  A& awaiter;
  bool await_ready() { return awaiter.await_ready(); }
  decltype(auto) await_suspend(std::coroutine_handle<> handle) { return awaiter.await_suspend(handle); }
  decltype(auto) await_resume() { return awaiter.await_resume(); }
};

// `kFallible`: the coroutine returns a Result.
template <bool kFallible>
struct AwaitingPromise : PromiseBase {
  template <class A>
  decltype(auto) await_transform(A&& awaitable) noexcept {
    using Plain = std::remove_cvref_t<A>;
    if constexpr (is_result<Plain> && kFallible) {
      if constexpr (std::is_same_v<A, Plain>)
        return ResultAwaiter<Plain&>{awaitable, this};
      else
        return ResultAwaiter<Plain>{awaitable, this};
    } else if constexpr (requires { typename Plain::task_value; }) {
      using V = typename Plain::task_value;
      static_assert(!std::is_lvalue_reference_v<A>, "await a task once: std::move it");
      const ChildAwaiter runs{awaitable.promise()};
      constexpr bool kPropagates = is_result<V> && kFallible;
      if constexpr (kPropagates) runs.child->propagate_to = this;
      if constexpr (std::is_void_v<V> || (kPropagates && std::is_same_v<V, Result<void>>))
        return ChildAwaiter{runs};
      else if constexpr (kPropagates)
        return ValueAwaiter<V>{runs};
      else
        return TaskAwaiter<V>{runs};
    } else if constexpr (requires { awaitable.await_ready(); }) {
      return AwaiterReference<std::remove_reference_t<A>>{awaitable};
    } else {
      return std::forward<A>(awaitable);
    }
  }
};

template <class T>
struct Promise final : AwaitingPromise<is_result<T>> {
  // A union, because std::optional of every result type is slow to compile.
  union {
    T value;
  };

  Promise() {}
  ~Promise() {
    if (this->has_returned) value.~T();
  }
  Task<T> get_return_object() noexcept {
    this->self = std::coroutine_handle<Promise>::from_promise(*this);
    return Task<T>(this);
  }
  template <class V = T>
    requires result_detail::Constructible<T, V>
  void return_value(V&& v) {
    ::new (static_cast<void*>(&value)) T(std::forward<V>(v));
    this->has_returned = true;
    if constexpr (is_result<T>)
      if (!value.has_value()) this->failure = &value.error();
  }
};

template <>
struct Promise<void> final : AwaitingPromise<false> {
  Task<void> get_return_object() noexcept;
  void return_void() noexcept { has_returned = true; }
};

}  // namespace detail

// Asks for the Result itself: co_await task.result().
template <class T>
struct RawTask {
  detail::Frame frame;
  auto operator co_await() && { return detail::TaskAwaiter<T>{{frame.promise()}}; }
};

template <class T = void>
class [[nodiscard]] Task {
 public:
  using promise_type = detail::Promise<T>;
  using task_value = T;

  Task() = default;

  explicit operator bool() const { return frame_.promise() != nullptr; }
  detail::PromiseBase* promise() const { return frame_.promise(); }

  // Awaits the task and returns its Result, also if it is an error. Keeps the frame alive until the
  // expression ends.
  auto result() && {
    static_assert(is_result<T>, "result() is for Task<Result<...>>");
    return RawTask<T>{std::move(frame_)};
  }
  auto result() & = delete;

 private:
  friend promise_type;
  explicit Task(detail::PromiseBase* promise) : frame_(promise) {}
  detail::Frame frame_;
};

inline Task<void> detail::Promise<void>::get_return_object() noexcept {
  self = std::coroutine_handle<Promise>::from_promise(*this);
  return Task<void>(this);
}

}  // namespace claudefs::runtime
