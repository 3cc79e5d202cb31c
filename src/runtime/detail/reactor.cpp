#include "runtime/reactor.h"

#include "runtime/detail/loop_env.h"
#include "runtime/detail/packet_channel.h"
#include "runtime/detail/signal_watch.h"

namespace claudefs::runtime {
namespace {

Task<void> run_to_end(Task<void> main, bool& done) {
  co_await std::move(main);
  done = true;
}

class UringReactor final : public Reactor {
 public:
  UringReactor(std::unique_ptr<detail::UringLoop> loop, const ReactorOptions& options)
      : loop_(std::move(loop)),
        set_(*loop_, options),
        env_(static_cast<detail::LoopEnv&>(set_.at(0)->env())) {}

  bool on_io_uring() const override { return loop_->on_io_uring(); }
  Env& env() override { return env_; }
  void run(Task<void> main) override {
    bool done = false;
    Scope scope(*loop_);
    scope.spawn(run_to_end(std::move(main), done));
    loop_->run_until(done);
  }
  void on_signal(std::function<void(int)> handler) override {
    signals_.reset();
    if (handler) signals_ = std::make_unique<detail::SignalWatch>(*loop_, std::move(handler));
  }
  std::unique_ptr<PacketDevice> packet_device(int descriptor) override {
    return std::make_unique<detail::PacketChannel>(*loop_, env_.offload(), detail::Descriptor(descriptor));
  }

 private:
  std::unique_ptr<detail::UringLoop> loop_;
  detail::ReactorSet set_;
  detail::LoopEnv& env_;
  std::unique_ptr<detail::SignalWatch> signals_;
};

}  // namespace

Result<std::unique_ptr<Reactor>> Reactor::create(ReactorOptions options) {
  TRY_ASSIGN(auto loop, detail::UringLoop::create(options));
  return std::unique_ptr<Reactor>(new UringReactor(std::move(loop), options));
}

}  // namespace claudefs::runtime
