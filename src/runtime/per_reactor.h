// One object on each reactor, and calls between them. A further reactor makes its object at first use and
// destroys it itself, so the main reactor's owner may go at any time, without waiting.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "runtime/reactors.h"
#include "runtime/scope.h"

namespace claudefs::runtime {

namespace detail {
class ReactorSlots : public std::enable_shared_from_this<ReactorSlots> {
 public:
  using Make = std::function<std::shared_ptr<void>(Env&, std::shared_ptr<ReactorSlots>)>;
  using Work = std::function<Task<Result<void>>(void*)>;
  static std::shared_ptr<ReactorSlots> create(Env& main, void* object, Make make);
  ~ReactorSlots();
  const std::vector<unsigned>& further() const { return further_; }
  std::shared_ptr<void> here(Env& env);
  Task<Result<void>> call(Env& from, unsigned to, Work work);
  void post(unsigned to, std::function<void(void*)> work);
  unsigned move_in_turn(Stream& stream);
  void close();

 private:
  struct Slot;
  struct Entry;
  struct Call;
  using Calls = std::vector<std::shared_ptr<Call>>;
  ReactorSlots();
  static Task<void> keep(std::shared_ptr<ReactorSlots> self, unsigned index);
  static Task<void> serve(Executor* executor, void* object, std::shared_ptr<Call> call);
  void* object_at(unsigned index);
  void send(unsigned to, Calls calls);

  Make make_;
  std::vector<Entry> entries_;
  std::vector<unsigned> further_;
  std::size_t turn_ = 0;
  std::unique_ptr<Slot> main_;
};
}  // namespace detail

// A handle: any reactor may copy, use and destroy it. The same must hold for what its functions capture.
template <class T>
class PerReactor {
 public:
  // Runs on a further reactor. Its result must not refer to anything that another reactor owns. May be null.
  using Make = std::function<std::shared_ptr<T>(Env&, PerReactor)>;
  PerReactor() = default;
  // From three reactors, it starts all; with fewer, further() is empty. `object` is the main reactor's, and
  // must stay until close(). It may be null.
  static PerReactor create(Env& main, T* object, Make make) {
    return PerReactor(detail::ReactorSlots::create(
        main, object, [make = std::move(make)](Env& env, std::shared_ptr<detail::ReactorSlots> slots) {
          return std::shared_ptr<void>(make(env, PerReactor(std::move(slots))));
        }));
  }
  explicit operator bool() const { return slots_ != nullptr; }
  const std::vector<unsigned>& further() const { return slots_->further(); }  // those that could be started

  // The object of the calling further reactor, which must also release it. Null after close().
  std::shared_ptr<T> here(Env& env) const { return std::static_pointer_cast<T>(slots_->here(env)); }

  // Runs a task on reactor `to`, as a part of the caller's trace. It continues if the caller's frame is
  // destroyed. Calls of tasks that are ready together arrive together. Errors: its own; unavailable (closed).
  template <class R>
  Task<Result<R>> call(Env& from, unsigned to, std::function<Task<Result<R>>(T&)> work) const {
    const auto result = std::make_shared<std::optional<Result<R>>>();
    co_await slots_->call(from, to, [result, work = std::move(work)](void* object) {
      return store_in<R>(work(*static_cast<T*>(object)), result);
    });
    co_return std::move(**result);
  }
  // Does nothing if that reactor has no object.
  void post(unsigned to, std::function<void(T&)> work) const {
    slots_->post(to, [work = std::move(work)](void* object) { work(*static_cast<T*>(object)); });
  }
  // On the main reactor. Moves the stream to the next further reactor, and returns that; 0 if it stays.
  unsigned move_in_turn(Stream& stream) const { return slots_->move_in_turn(stream); }
  // On the main reactor. Ends the calls under way, and each reactor releases its object.
  void close() const { slots_->close(); }

 private:
  explicit PerReactor(std::shared_ptr<detail::ReactorSlots> slots) : slots_(std::move(slots)) {}
  template <class R>
  static Task<Result<void>> store_in(Task<Result<R>> task, std::shared_ptr<std::optional<Result<R>>> result) {
    result->emplace(co_await std::move(task).result());
    co_return Result<void>();
  }

  std::shared_ptr<detail::ReactorSlots> slots_;
};

}  // namespace claudefs::runtime
