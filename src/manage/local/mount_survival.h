// What a mount tells `claudefs status` about the death of its process.
#pragma once

#include <string>

#include "base/fields.h"
#include "net/certificates.h"

namespace claudefs::manage {

struct MountSurvival {  // fields are only ever appended
  net::ClusterId cluster{}, failover_cluster{};
  std::string survives;  // "everything", "changes" or "nothing"; "unknown" if the mount does not answer
  std::string why;       // it is not everything
  bool is_restarting = false;
  u64 restarts = 0;
  u64 pause_ms = 0;  // of the last restart
  static auto fields(auto& self) {
    return field_list(self.cluster, self.failover_cluster, self.survives, self.why, self.is_restarting,
                      self.restarts, self.pause_ms);
  }
};

}  // namespace claudefs::manage
