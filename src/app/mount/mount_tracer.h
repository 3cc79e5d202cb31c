// Chooses the requests that a mount traces: a sample for the collector, and all of a `claudefs trace
// COMMAND`.
#pragma once

#include <map>

#include "admin/metrics.h"
#include "app/manage.h"
#include "manage/local/mount_socket.h"
#include "trace/exporter.h"

namespace claudefs::app {

class MountTracer {  // must outlive its traces
 public:
  explicit MountTracer(runtime::Env& env) : env_(env) {}
  Result<void> export_to(const trace::ExportOptions& options, const std::string& client);

  std::shared_ptr<runtime::Trace> begin(u32 thread, u32 uid) {
    if (!watchers_.empty())
      if (auto watched = begin_watched(thread, uid)) return watched;
    return exporter_ ? exporter_->sample() : nullptr;
  }
  // The descendants of `pid` are traced while it polls: those of its user, or all for root.
  Result<TraceAnswer> answer(TraceRequest request, u32 pid, u32 uid);
  bool has_watchers() const { return !watchers_.empty(); }
  void collect(admin::MetricSet& set) const;

 private:
  struct Watcher {
    u32 uid = 0;
    runtime::Instant polled;
    std::map<u32, bool> is_descendant;  // by thread, since the last poll
    std::size_t spans = 0;
    TraceAnswer pending;
    void add(runtime::TraceRecord trace);
  };
  std::shared_ptr<runtime::Trace> begin_watched(u32 thread, u32 uid);
  void expire();

  runtime::Env& env_;
  std::optional<trace::Exporter> exporter_;
  std::map<u32, std::shared_ptr<Watcher>> watchers_;  // by pid
};

}  // namespace claudefs::app
