#include "libclaudefs/detail/loop_thread.h"

#include <openssl/crypto.h>
#include <openssl/ssl.h>
#include <pthread.h>

#include <atomic>
#include <cstdlib>
#include <mutex>
#include <set>

#include "base/log.h"
#include "runtime/fork_gate.h"
#include "runtime/reactors.h"
#include "runtime/thread_signals.h"

// The linker sends the library's registrations of static destructors here. exit() would run them while the
// threads still write back.
extern "C" int __wrap___cxa_atexit(void (*)(void*), void*, void*) { return 0; }

namespace claudefs::libclaudefs {
namespace {

struct Threads {
  std::mutex lock;  // held while a thread starts or ends, and during fork()
  std::set<LoopThread*> running;
  std::promise<void> fork_done;
};
Threads* threads = nullptr;  // a child abandons its parent's
std::atomic<u64> fork_generation = 0;

class ForkSafeEnv final : public runtime::Env, private runtime::Offload {
 public:
  explicit ForkSafeEnv(runtime::Env& real) : real_(real) {}
  runtime::Executor& executor() override { return real_.executor(); }
  runtime::Random& random() override { return real_.random(); }
  runtime::Offload& offload() override { return *this; }
  runtime::Network& network() override { return real_.network(); }
  runtime::Disk& disk() override { return real_.disk(); }

 private:
  runtime::Task<void> run(std::function<void()> work) override {
    return real_.offload().run([work = std::move(work)] {
      const runtime::ForkGuard guard;
      work();
    });
  }
  runtime::Env& real_;
};

log::Level log_level_of_environment() {
  const char* wanted = ::secure_getenv("CLAUDEFS_LOG_LEVEL");
  for (const log::Level level : {log::Level::debug, log::Level::info, log::Level::error})
    if (wanted != nullptr && log::name_of(level) == wanted) return level;
  return log::Level::warn;
}

}  // namespace

Result<std::unique_ptr<LoopThread>> LoopThread::start(unsigned workers, unsigned reactors,
                                                      std::function<void()> at_exit) {
  static std::once_flag once;
  std::call_once(once, [] {
    threads = new Threads;
    log::set_level(log_level_of_environment());
    OPENSSL_init_ssl(0, nullptr);  // registers its cleanup, which thus runs after ours
    ::on_exit(stop_all, nullptr);
    ::pthread_atfork(before_fork, after_fork_in_parent, after_fork_in_child);
  });
  std::unique_ptr<LoopThread> loop(new LoopThread);
  loop->generation_ = fork_generation;
  loop->at_exit_ = std::move(at_exit);
  std::promise<Result<void>> started;
  std::future<Result<void>> has_started = started.get_future();
  const std::lock_guard lock(threads->lock);
  const sigset_t blocked = runtime::all_signals_but_faults();
  sigset_t before;
  ::pthread_sigmask(SIG_SETMASK, &blocked, &before);
  try {
    loop->thread_ = std::thread(&LoopThread::run, loop.get(), workers, reactors, std::move(started));
  } catch (const std::system_error&) {  // reported below
  }
  ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
  if (!loop->thread_.joinable()) return fail(Errc::overloaded, "cannot start a thread; see `ulimit -u`");
  if (const Result<void> running = has_started.get(); !running) {
    loop->thread_.join();
    return fail(running.error());
  }
  threads->running.insert(loop.get());
  return loop;
}

void LoopThread::run(unsigned workers, unsigned reactors, std::promise<Result<void>> started) {
  ::pthread_setname_np(::pthread_self(), "claudefs");
  const auto reactor =
      runtime::Reactor::create({.offload_threads = workers, .polls_briefly = true, .reactors = reactors});
  if (!reactor) return started.set_value(fail(reactor.error()));
  ForkSafeEnv env((*reactor)->env());
  runtime::Event stopping(env.executor());
  env_ = &env;
  stopping_ = &stopping;
  // All start now, so that none starts during a fork().
  for (unsigned index = 0; index < reactors; ++index)
    if (runtime::IoReactor* each = runtime::reactors_of(env).at(index))
      executors_.push_back(&each->executor());
  started.set_value({});
  (*reactor)->run(stopping.wait());
}

bool LoopThread::is_inherited() const {
  return generation_ != fork_generation.load(std::memory_order_relaxed);
}

void LoopThread::stop() {
  const std::lock_guard lock(threads->lock);
  threads->running.erase(this);
  std::promise<void> posted;
  post([this, &posted] {
    posted.get_future().wait();  // post() still uses the reactor
    stopping_->set();
  });
  posted.set_value();
  thread_.join();
}

void LoopThread::before_fork() {
  threads->lock.lock();
  threads->fork_done = {};
  const std::shared_future<void> done = threads->fork_done.get_future().share();
  for (LoopThread* loop : threads->running)
    for (runtime::Executor* executor : loop->executors_) {
      const auto paused = std::make_shared<std::promise<void>>();
      const std::future<void> has_paused = paused->get_future();
      executor->post_remote([paused, done] {
        paused->set_value();
        done.wait();
      });
      has_paused.wait();
    }
  runtime::close_fork_gate();  // last, because a reactor may wait for a worker
}

void LoopThread::after_fork_in_parent() {
  runtime::open_fork_gate_in_parent();
  threads->fork_done.set_value();
  threads->lock.unlock();
}

void LoopThread::after_fork_in_child() {
  threads = new Threads;
  runtime::open_fork_gate_in_child();
  ++fork_generation;
}

void LoopThread::stop_all(int, void*) {
  for (;;) {
    std::unique_lock lock(threads->lock);
    if (threads->running.empty()) return;
    const std::function<void()> at_exit = (*threads->running.begin())->at_exit_;
    lock.unlock();
    at_exit();
  }
}

}  // namespace claudefs::libclaudefs
