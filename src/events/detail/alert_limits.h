// Bounds the number of raised alerts without hiding a kind: docs/decisions/0136-merged-alerts.md.
#pragma once

#include "events/event.h"

namespace claudefs::events {

inline constexpr std::size_t kMaxRaisedAlerts = 500;
inline constexpr std::size_t kMaxAlertsOfKind = 10;  // except those about nodes

// Severe alerts come first, and then those that concern more than one volume or tenant.
bool outranks(const Topic& one, const Topic& other);

// Returns the alerts that stay separate, and for each kind one that stands for its others. Of equal alerts,
// those that are `raised` already stay separate.
std::vector<Topic> merge_alerts(std::vector<Topic> alerts, const std::vector<RaisedAlert>& raised);

}  // namespace claudefs::events
