// Rows of the event tables that no message carries: docs/formats/events.md.
#pragma once

#include "events/operations.h"

namespace claudefs::events {

struct AlertsRow {
  std::vector<RaisedAlert> alerts;
  static auto fields(auto& self) { return field_list(self.alerts); }
};
struct SilencesRow {
  std::vector<Silence> silences;
  static auto fields(auto& self) { return field_list(self.silences); }
};
struct SampleRow {
  i64 last = 0;  // the time of its newest sample
  u64 count = 0;
  std::vector<u64> sums;
  static auto fields(auto& self) { return field_list(self.last, self.count, self.sums); }
};

}  // namespace claudefs::events
