// Reports which hardware paths a node's block devices use, for `claudefs status`, the log and the metrics.
#pragma once

#include "admin/describe.h"
#include "runtime/block_device.h"

namespace claudefs::admin {

class MetricSet;

// A feature is on if any device uses it. Its text has the state of each.
std::vector<Feature> device_features(const runtime::BlockDevices& probed, const std::vector<Device>& devices);
void log_device_features(const runtime::BlockDevices& probed, const std::vector<Device>& devices);
void collect_device_features(const runtime::BlockDevices& probed, const std::vector<Device>& devices,
                             MetricSet& set);

}  // namespace claudefs::admin
