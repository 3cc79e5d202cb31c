// A write as clients send it, with the kind of CommitWrite. An older server reads it as a CommitWrite.
#pragma once

#include "meta/operations.h"

namespace claudefs::meta {

struct TimedWrite : CommitWrite {
  // When the client changed the inode; it has shown this time already. Nothing: the time at which this is
  // applied.
  std::optional<Time> changed;
  // The client has set aside quota for these bytes (TakeAllowance), so they are not refused.
  bool set_aside = false;
  std::optional<u32> writer = {};  // the last user who wrote, for the change feed
  bool shared = false;  // buffered under a range lease, so later writes of others may have been committed
  // No program has been told that these bytes are written, so even a limit that was just set refuses them.
  bool is_awaited = false;
  static auto fields(auto& self) {
    return join_fields(CommitWrite::fields(self),
                       field_list(self.changed, self.set_aside, self.writer, self.shared, self.is_awaited));
  }
};

}  // namespace claudefs::meta
