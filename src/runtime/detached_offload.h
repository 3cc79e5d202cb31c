#pragma once

#include <memory>

#include "runtime/disk_readers.h"
#include "runtime/scope.h"

namespace claudefs::runtime {

// Destroying a frame that awaits disk_readers() blocks the reactor until its running work ends. Here the work
// continues by itself instead, so it must own all that it uses. Only the destructor waits.
class DetachedOffload final : public Offload {
 public:
  explicit DetachedOffload(Env& env) : env_(env), scope_(env.executor()) {}

  Task<void> run(std::function<void()> work) override {
    const auto done = std::make_shared<Event>(env_.executor());
    scope_.spawn(finish(std::move(work), done));
    co_await done->wait();
  }

 private:
  Task<void> finish(std::function<void()> work, std::shared_ptr<Event> done) {
    co_await disk_readers(env_).run(std::move(work));
    done->set();
  }

  Env& env_;
  Scope scope_;
};

}  // namespace claudefs::runtime
