// A packet device that several reactors may read and write at once. All use the same open file, so any of
// them may answer a packet that read() has returned to another.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "runtime/env.h"

namespace claudefs::runtime {

class SharedDevice {
 public:
  virtual ~SharedDevice() = default;
  // Any reactor may call the result, and gets the device for itself. Null: it may open no more descriptors.
  using Opener = std::function<std::unique_ptr<PacketDevice>(Env&)>;
  virtual Opener opener() = 0;
  virtual std::size_t read_now(MutableByteSpan into) = 0;  // 0: read() would wait or fail
  // The next QueuedDevice::prepare_queues() takes only the queues that belong to these further reactors. Only
  // the reactor that got a packet from a queue can answer it.
  virtual void choose_queues(std::vector<unsigned> reactors, unsigned count) = 0;
  virtual void submit_answers() = 0;  // those to queues, which otherwise wait for the end of the turn
};

}  // namespace claudefs::runtime
