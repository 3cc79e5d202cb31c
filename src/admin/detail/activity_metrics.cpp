#include "admin/activity.h"
#include "admin/metrics.h"

namespace claudefs::admin {

void ActivityMeter::collect(const std::string& volume, MetricSet& set) const {
  ActivityTotals totals = earlier_;
  totals.add(current_);
  for (std::size_t i = 0; i < totals.latencies.size(); ++i)
    set.histogram("claudefs_client_operation_duration_seconds", "Latency of this mount's operations.",
                  totals.latencies[i],
                  {{"volume", volume}, {"operation", std::string(client::kOperationNames[i])}});
  set.add(MetricKind::counter, "claudefs_client_read_bytes_total", "Bytes read through this mount.",
          static_cast<double>(totals.read_bytes), {{"volume", volume}});
  set.add(MetricKind::counter, "claudefs_client_written_bytes_total", "Bytes written through this mount.",
          static_cast<double>(totals.written_bytes), {{"volume", volume}});
}

void ActivityTable::collect(MetricSet& set) const {
  for (const auto& [volume, totals] : volumes_) {
    for (std::size_t i = 0; i < totals.latencies.size(); ++i)
      set.histogram("claudefs_volume_operation_duration_seconds",
                    "Latency on the mounts that report to this node.", totals.latencies[i],
                    {{"volume", volume}, {"operation", std::string(client::kOperationNames[i])}});
    set.add(MetricKind::counter, "claudefs_volume_read_bytes_total",
            "Bytes read by the mounts that report to this node.", static_cast<double>(totals.read_bytes),
            {{"volume", volume}});
    set.add(MetricKind::counter, "claudefs_volume_written_bytes_total",
            "Bytes written by the mounts that report to this node.",
            static_cast<double>(totals.written_bytes), {{"volume", volume}});
  }
}

}  // namespace claudefs::admin
