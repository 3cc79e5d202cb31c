#include "admin/device_features.h"

#include <fmt/format.h>

#include "admin/metrics.h"
#include "base/log.h"

namespace claudefs::admin {

using runtime::kDeviceFeatureNames;

constexpr std::string_view kNoBlockDevice = "no data disk is a raw block device";

std::vector<Feature> device_features(const runtime::BlockDevices& probed,
                                     const std::vector<Device>& devices) {
  std::vector<Feature> features;
  for (std::size_t i = 0; i < kDeviceFeatureNames.size(); ++i) {
    Feature feature{std::string(kDeviceFeatureNames[i])};
    for (const Device& device : devices) {
      const runtime::DeviceStatus* status = probed.status(device.directory);
      if (status == nullptr) continue;
      const std::string why = device.fault.empty() ? status->why_off[i] : "it is out of service";
      feature.on = feature.on || why.empty();
      feature.why += fmt::format("{}{}: {}", feature.why.empty() ? "" : "; ", device.directory,
                                 why.empty() ? "in use" : why);
    }
    if (feature.why.empty()) feature.why = kNoBlockDevice;
    features.push_back(std::move(feature));
  }
  return features;
}

void log_device_features(const runtime::BlockDevices& probed, const std::vector<Device>& devices) {
  for (const Feature& feature : device_features(probed, devices))
    if (feature.why != kNoBlockDevice)
      log::info("server", fmt::format("{} is {}: {}", feature.name, feature.on ? "on" : "off", feature.why));
}

void collect_device_features(const runtime::BlockDevices& probed, const std::vector<Device>& devices,
                             MetricSet& set) {
  for (const Device& device : devices) {
    const runtime::DeviceStatus* status = probed.status(device.directory);
    if (status == nullptr) continue;
    const auto counter = [&set](const char* name, const char* help, u64 value,
                                const MetricSet::Labels& labels) {
      set.add(MetricKind::counter, name, help, static_cast<double>(value), labels);
    };
    for (std::size_t i = 0; i < kDeviceFeatureNames.size(); ++i) {
      const MetricSet::Labels labels{{"device", device.name},
                                     {"feature", std::string(kDeviceFeatureNames[i])}};
      set.add(MetricKind::gauge, "claudefs_device_feature_enabled",
              "1 while a block device uses the feature.", status->why_off[i].empty() ? 1 : 0, labels);
      counter("claudefs_device_feature_bytes_total", "Bytes that the feature carried or discarded.",
              status->feature_bytes[i], labels);
    }
    for (std::size_t i = 0; i < runtime::kLifetimeNames.size(); ++i)
      counter("claudefs_device_written_bytes_total", "Bytes written to a block device, by lifetime.",
              status->written_bytes[i],
              {{"device", device.name}, {"lifetime", std::string(runtime::kLifetimeNames[i])}});
    const MetricSet::Labels labels{{"device", device.name}};
    counter("claudefs_device_flushes_total", "Flushes of a block device.", status->flushes, labels);
    counter("claudefs_device_zone_resets_total", "Zones that were reset for reuse.", status->zone_resets,
            labels);
    counter("claudefs_device_passthrough_errors_total", "NVMe commands that failed.",
            status->passthrough_errors, labels);
  }
}

}  // namespace claudefs::admin
