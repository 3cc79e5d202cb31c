#include "runtime/detail/reactor_set.h"

#include <fmt/format.h>

#include "runtime/detail/loop_env.h"
#include "runtime/disk_readers.h"
#include "runtime/reactor_load.h"

namespace claudefs::runtime::detail {
namespace {

constexpr unsigned kMaxSystemCallThreads = 32;

class MainReactor final : public IoReactor {
 public:
  explicit MainReactor(ReactorSet& set)
      : set_(set), loop_(set.main()), env_(set, loop_, *this, 0), scope_(loop_) {
    loop_.spawn_into(&scope_);
  }
  ~MainReactor() override { loop_.spawn_into(nullptr); }
  void spawn(Task<void> task) override { loop_.spawn_remote(std::move(task)); }
  const ReactorSet& set() const { return set_; }
  Executor& executor() override { return loop_; }
  Executor& main() override { return loop_; }
  Env& env() override { return env_; }

 private:
  ReactorSet& set_;
  UringLoop& loop_;
  LoopEnv env_;
  Scope scope_;
};

}  // namespace

ReactorSet::ReactorSet(UringLoop& main, const ReactorOptions& options)
    : main_(main),
      workers_(std::make_shared<WorkerThreads>(options.offload_threads, options.max_offload_threads)),
      system_calls_(std::make_shared<WorkerThreads>(1, kMaxSystemCallThreads)),
      threads_(std::max(options.reactors, 1u)),
      started_(threads_.size()),
      main_reactor_(std::make_unique<MainReactor>(*this)),
      max_disk_readers_(std::max(options.offload_threads, options.max_offload_threads)) {}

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
  if (IoThread* const running = started(index)) return running;
  const std::lock_guard lock(lock_);
  if (!threads_[index] && !stopping_) {
    threads_[index] = IoThread::start(*this, index, fmt::format("reactor-{}", index));
    started_[index] = threads_[index].get();
  }
  return threads_[index].get();
}

IoThread* ReactorSet::watchdog() {
  const std::lock_guard lock(lock_);
  if (!watchdog_ && !stopping_) watchdog_ = IoThread::start(*this, count(), "watchdog");
  return watchdog_.get();
}

std::shared_ptr<WorkerThreads> ReactorSet::disk_readers() {
  const std::lock_guard lock(lock_);
  if (!disk_readers_) disk_readers_ = std::make_shared<WorkerThreads>(1, max_disk_readers_);
  return disk_readers_;
}

}  // namespace claudefs::runtime::detail

claudefs::runtime::Offload& claudefs::runtime::disk_readers(Env& env) {
  const bool is_real = dynamic_cast<detail::OffloadPool*>(&env.offload()) != nullptr;
  return is_real ? dynamic_cast<detail::LoopEnv&>(reactors_of(env).own().env()).disk_readers()
                 : env.offload();
}

std::vector<claudefs::runtime::Duration> claudefs::runtime::reactor_busy_times(Env& env) {
  const detail::ReactorSet& set = dynamic_cast<detail::MainReactor&>(reactors_of(env).own()).set();
  std::vector<Duration> times(set.count());
  times[0] = set.main().busy_time();
  for (unsigned index = 1; index < set.count(); ++index)
    if (detail::IoThread* const thread = set.started(index)) times[index] = thread->executor().busy_time();
  return times;
}
