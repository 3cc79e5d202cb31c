// Shares work that is under way: a request for a key that is being fetched waits for that fetch.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "runtime/scope.h"

namespace claudefs::runtime {

template <class Key, class Value>
class Flights {
 public:
  explicit Flights(Scope& scope) : scope_(scope) {}

  // `start` is called at once, or not at all.
  Task<Result<Value>> get(Key key, std::function<Task<Result<Value>>()> start) {
    std::shared_ptr<Flight> flight;
    if (const auto it = flights_.find(key); it != flights_.end()) {
      flight = it->second;
    } else {
      flight = std::make_shared<Flight>(scope_.executor());
      flights_[key] = flight;
      scope_.spawn(fly(this, key, flight, start()));
    }
    co_await flight->done.wait();
    co_return *flight->result;
  }

 private:
  struct Flight {
    explicit Flight(Executor& executor) : done(executor) {}
    Event done;
    std::optional<Result<Value>> result;
  };
  static Task<void> fly(Flights* self, Key key, std::shared_ptr<Flight> flight, Task<Result<Value>> work) {
    flight->result.emplace(co_await std::move(work).result());
    self->flights_.erase(key);
    flight->done.set();
  }

  Scope& scope_;
  std::map<Key, std::shared_ptr<Flight>> flights_;
};

}  // namespace claudefs::runtime
