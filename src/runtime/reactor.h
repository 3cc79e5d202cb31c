// The Env of real processes: one event loop on the calling thread, with pools of threads. It uses
// io_uring, or epoll where that is refused. app/ creates one per process, and tests of real components create
// one per test.
//
// Create, run and destroy a Reactor on one thread. Destroy everything that uses its Env first. If a frame is
// destroyed while the kernel or a worker works for it (a read, a write, an offloaded function), the
// destructor waits until they release it, so nothing writes to its buffers afterwards. Operations on sockets
// and devices are cancelled, so that this wait is short. What is in flight when the Reactor itself is
// destroyed is cancelled too.
#pragma once

#include <memory>

#include "runtime/env.h"

namespace claudefs::runtime {

struct ReactorOptions {
  unsigned queue_entries = 1024;
  unsigned offload_threads = 2;
  unsigned max_offload_threads = 0;  // up to so many are added when work would wait
  bool device_queues = false;        // for packet devices that can be a QueuedDevice, and for NVMe commands
  bool io_uring = true;              // false: do without it, as if the kernel refused it
  bool polls_briefly = false;        // before it sleeps, if that often saves the sleep
  unsigned reactors = 1;             // this one, and IoReactors, which start when they are first needed
};

class Reactor {
 public:
  // The log says so if io_uring is refused. Errors: those of a process that may open no more files.
  static Result<std::unique_ptr<Reactor>> create(ReactorOptions options = {});
  virtual ~Reactor() = default;
  virtual bool on_io_uring() const = 0;
  virtual Env& env() = 0;
  // Runs until `main` ends, then returns; may be called again.
  virtual void run(Task<void> main) = 0;
  // SIGTERM and SIGINT call `handler` on the loop, with their number. Only one Reactor per process at a time
  // may have a handler. An empty one restores the default behaviour.
  virtual void on_signal(std::function<void(int)> handler) = 0;
  // A packet device over an open descriptor (/dev/fuse); takes ownership of it and makes it non-blocking.
  virtual std::unique_ptr<PacketDevice> packet_device(int descriptor) = 0;
};

}  // namespace claudefs::runtime
