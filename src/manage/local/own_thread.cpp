#include "manage/local/own_thread.h"

#include <atomic>
#include <thread>

namespace claudefs::manage {

runtime::Task<bool> run_on_own_thread(runtime::Env& env, runtime::Duration timeout,
                                      std::function<void()> work) {
  const auto done = std::make_shared<std::atomic<bool>>(false);
  std::thread([done, work = std::move(work)] {
    work();
    done->store(true);
  }).detach();
  const runtime::Instant deadline = env.now() + timeout;
  while (!done->load() && env.now() < deadline) co_await env.executor().sleep(std::chrono::milliseconds(10));
  co_return done->load();
}

}  // namespace claudefs::manage
