// Finds events by comparing the alerts that hold now with those that are recorded as raised.
#pragma once

#include "events/recorder.h"

namespace claudefs::events {

struct AlertChanges {
  RecordEvents op;              // without `alerts` if nothing has changed
  bool is_unconfirmed = false;  // a change waits for the next observation
};
// `previous`: the alerts of the observation before `seen`, if there was one.
AlertChanges compare_alerts(const EventState& state, const std::optional<std::vector<Topic>>& previous,
                            const Observation& seen, i64 now);

}  // namespace claudefs::events
