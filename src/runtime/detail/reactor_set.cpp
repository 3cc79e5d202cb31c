#include "runtime/detail/reactor_set.h"

#include <fmt/format.h>

#include "runtime/detail/loop_env.h"

namespace claudefs::runtime::detail {
namespace {

constexpr unsigned kMaxSystemCallThreads = 32;

class MainReactor final : public IoReactor {
 public:
  explicit MainReactor(ReactorSet& set) : loop_(set.main()), env_(set, loop_, *this, 0) {
    scope_->emplace(loop_);
  }
  ~MainReactor() override { scope_->reset(); }
  void spawn(Task<void> task) override {
    loop_.post_remote([scope = scope_, task = std::make_shared<Task<void>>(std::move(task))] {
      if (*scope) (*scope)->spawn(std::move(*task));
    });
  }
  Executor& executor() override { return loop_; }
  Executor& main() override { return loop_; }
  Env& env() override { return env_; }

 private:
  UringLoop& loop_;
  LoopEnv env_;
  const std::shared_ptr<std::optional<Scope>> scope_ = std::make_shared<std::optional<Scope>>();
};

}  // namespace

ReactorSet::ReactorSet(UringLoop& main, const ReactorOptions& options)
    : main_(main),
      workers_(std::make_shared<WorkerThreads>(options.offload_threads, options.max_offload_threads)),
      system_calls_(std::make_shared<WorkerThreads>(1, kMaxSystemCallThreads)),
      threads_(std::max(options.reactors, 1u)),
      main_reactor_(std::make_unique<MainReactor>(*this)) {}

// Reactors post to each other, so no loop may end before all tasks have.
ReactorSet::~ReactorSet() {
  {
    const std::lock_guard lock(lock_);
    stopping_ = true;
  }
  if (watchdog_) watchdog_->stop();
  for (const auto& thread : threads_)
    if (thread) thread->stop();
  main_reactor_.reset();
}

IoReactor* ReactorSet::at(unsigned index) { return index == 0 ? main_reactor_.get() : thread(index); }

IoThread* ReactorSet::thread(unsigned index) {
  CFS_CHECK(index > 0 && index < count());
  const std::lock_guard lock(lock_);
  if (!threads_[index] && !stopping_)
    threads_[index] = IoThread::start(*this, index, fmt::format("reactor-{}", index));
  return threads_[index].get();
}

IoThread* ReactorSet::watchdog() {
  const std::lock_guard lock(lock_);
  if (!watchdog_ && !stopping_) watchdog_ = IoThread::start(*this, count(), "watchdog");
  return watchdog_.get();
}

}  // namespace claudefs::runtime::detail
