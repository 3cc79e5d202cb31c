// The Env of one real reactor.
#pragma once

#include <optional>

#include "runtime/detail/disk.h"
#include "runtime/detail/network.h"
#include "runtime/detail/reactor_set.h"
#include "runtime/detail/system_random.h"

namespace claudefs::runtime::detail {

class LoopEnv final : public Env {
 public:
  LoopEnv(ReactorSet& set, UringLoop& loop, IoReactor& own, unsigned index)
      : loop_(loop),
        pool_(loop, set.workers()),
        system_calls_(loop, set.system_calls()),
        network_(loop, system_calls_, set, own, index),
        disk_(loop, system_calls_, index, set.disks()),
        set_(set) {}

  UringLoop& executor() override { return loop_; }
  Random& random() override { return random_; }
  OffloadPool& offload() override { return pool_; }
  Network& network() override { return network_; }
  Disk& disk() override { return disk_; }
  Offload& disk_readers() {
    return disk_readers_ ? *disk_readers_ : disk_readers_.emplace(loop_, set_.disk_readers());
  }

 private:
  UringLoop& loop_;
  SystemRandom random_;
  OffloadPool pool_;
  OffloadPool system_calls_;
  UringNetwork network_;
  UringDisk disk_;
  ReactorSet& set_;
  std::optional<OffloadPool> disk_readers_;  // only nodes use them
};

}  // namespace claudefs::runtime::detail
