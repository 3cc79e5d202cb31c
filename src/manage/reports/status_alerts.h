// Finds the problems of a cluster and their remedies: a part of `claudefs status`.
#pragma once

#include "events/recorder.h"
#include "manage/reports/status_report.h"

namespace claudefs::manage {

// Fills in the state, the alerts and the disk space, from the answers of the nodes.
void judge(StatusReport& report);
events::Observation observation_of(const StatusReport& report);  // after judge()

}  // namespace claudefs::manage
