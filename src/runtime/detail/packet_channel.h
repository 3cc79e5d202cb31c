// A packet device over a descriptor: /dev/fuse, or a datagram socket in tests.
//
// Each packet needs one io_uring_enter (a linked poll and read, submitted with whatever else the turn has),
// and its answer needs one writev. The kernel takes a FUSE reply without blocking, so a trip through the ring
// would only add latency. Readers that wait take turns: only one poll is under way, so that one packet wakes
// one reader. /dev/fuse can also have queues: fuse_queues.h.
#pragma once

#include "runtime/detail/descriptor.h"
#include "runtime/detail/fuse_queues.h"
#include "runtime/detail/uring_loop.h"
#include "runtime/env.h"
#include "runtime/patient_device.h"
#include "runtime/pausable_device.h"
#include "runtime/queued_device.h"
#include "runtime/shared_device.h"

namespace claudefs::runtime::detail {

class PacketChannel final : public PacketDevice,
                            public PatientDevice,
                            public PausableDevice,
                            public QueuedDevice,
                            public SharedDevice {
 public:
  PacketChannel(UringLoop& loop, OffloadPool& pool, Descriptor device);
  ~PacketChannel() override { close(); }
  // Errors: connection_lost if the file system was unmounted (ENODEV) or the channel closed here.
  Task<Result<std::size_t>> read(MutableByteSpan into) override { return do_read(state_, into); }
  // Errors: not_found if the request was interrupted meanwhile; connection_lost.
  Task<Result<void>> write(std::vector<Buffer> pieces) override {
    return do_write(state_, std::move(pieces));
  }
  Task<Result<void>> write_patiently(std::vector<Buffer> pieces) override {
    return do_write_patiently(state_, std::move(pieces));
  }
  Result<void> prepare_queues(std::size_t bytes_max) override;
  Task<Result<void>> open_queues(std::function<void(Buffer)> take) override {
    return FuseQueues::open(state_->queues, std::move(take));
  }
  Opener opener() override;
  std::size_t read_now(MutableByteSpan into) override;
  void choose_queues(std::vector<unsigned> reactors, unsigned count) override;
  void submit_answers() override;
  void pause() override;
  void resume() override { state_->paused = false; }
  void close() override;

 private:
  struct State {
    UringLoop& loop;
    Descriptor device;
    Condition turn_free;
    bool turn_taken = false;
    Operation* polling = nullptr;  // the poll of the reader whose turn it is
    bool paused = false;
    bool closed = false;
    FuseQueues::Shared queues;  // null: there are none
  };
  class Turn;
  using Shared = std::shared_ptr<State>;
  static Task<Result<std::size_t>> do_read(Shared state, MutableByteSpan into);
  static Task<Result<void>> do_write(Shared state, std::vector<Buffer> pieces);
  static Task<Result<void>> do_write_patiently(Shared state, std::vector<Buffer> pieces);
  Shared state_;
  OffloadPool& pool_;
  FuseQueues::Share share_;
};

}  // namespace claudefs::runtime::detail
