#include "runtime/reactor.h"

#include "runtime/detail/disk.h"
#include "runtime/detail/network.h"
#include "runtime/detail/offload_pool.h"
#include "runtime/detail/packet_channel.h"
#include "runtime/detail/signal_watch.h"
#include "runtime/detail/system_random.h"
#include "runtime/detail/uring_loop.h"

namespace claudefs::runtime {
namespace {

constexpr unsigned kMaxSystemCallThreads = 32;

Task<void> run_to_end(Task<void> main, bool& done) {
  co_await std::move(main);
  done = true;
}

class UringReactor final : public Reactor, private Env {
 public:
  UringReactor(std::unique_ptr<detail::UringLoop> loop, const ReactorOptions& options)
      : loop_(std::move(loop)),
        pool_(*loop_, options.offload_threads, options.max_offload_threads),
        system_calls_(*loop_, 1, kMaxSystemCallThreads),
        network_(*loop_, system_calls_, std::max(options.reactors, 1u) - 1),
        disk_queues_(*loop_, offloads_copies(network_) ? network_.io_reactors() : 0,
                     [this](unsigned index) { return network_.io_reactor(index); }),
        disk_(disk_queues_, system_calls_) {}

  bool on_io_uring() const override { return loop_->on_io_uring(); }
  Env& env() override { return *this; }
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
    return std::make_unique<detail::PacketChannel>(*loop_, pool_, detail::Descriptor(descriptor),
                                                   offloads_copies(network_));
  }

 private:
  Executor& executor() override { return *loop_; }
  Random& random() override { return random_; }
  Offload& offload() override { return pool_; }
  Network& network() override { return network_; }
  Disk& disk() override { return disk_; }

  std::unique_ptr<detail::UringLoop> loop_;
  detail::SystemRandom random_;
  detail::OffloadPool pool_;
  detail::OffloadPool system_calls_;  // so that a hung disk or name server delays no computation
  detail::UringNetwork network_;
  detail::DiskQueues disk_queues_;
  detail::UringDisk disk_;
  std::unique_ptr<detail::SignalWatch> signals_;
};

}  // namespace

Result<std::unique_ptr<Reactor>> Reactor::create(ReactorOptions options) {
  TRY_ASSIGN(auto loop, detail::UringLoop::create(options));
  return std::unique_ptr<Reactor>(new UringReactor(std::move(loop), options));
}

}  // namespace claudefs::runtime
