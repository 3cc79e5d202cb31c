// A value that changes rarely and that all reactors read, as immutable copies.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

#include "runtime/thread_lock.h"

namespace claudefs::runtime {

// Copies share the value, and each caches the newest one, so give each reactor its own copy.
template <class T>
class Published {
 public:
  explicit Published(T initial = {}) { publish(std::move(initial)); }

  void publish(T value) const {
    auto next = std::make_shared<const T>(std::move(value));
    const std::lock_guard lock(shared_->lock);
    shared_->value.swap(next);
    shared_->version.fetch_add(1, std::memory_order_release);
  }
  // Costs one atomic load. The result is valid until this copy is read again; copy the pointer to keep it.
  const std::shared_ptr<const T>& get() const {
    if (shared_->version.load(std::memory_order_acquire) != version_) {
      const std::lock_guard lock(shared_->lock);
      cached_ = shared_->value;
      version_ = shared_->version.load(std::memory_order_relaxed);
    }
    return cached_;
  }
  const T* operator->() const { return get().get(); }
  // Another copy. Unlike the copy constructor, any reactor may call it.
  Published reader() const { return Published(shared_, nullptr); }

 private:
  struct Shared {
    ThreadLock lock;
    std::atomic<std::uint64_t> version = 0;
    std::shared_ptr<const T> value;
  };
  Published(std::shared_ptr<Shared> shared, std::nullptr_t) : shared_(std::move(shared)) {}

  std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
  mutable std::shared_ptr<const T> cached_;
  mutable std::uint64_t version_ = 0;
};

}  // namespace claudefs::runtime
