#include "app/process/reactor_metrics.h"

#include "runtime/reactor_load.h"

namespace claudefs::app {

void collect_reactor_load(runtime::Env& main, admin::MetricSet& set) {
  unsigned index = 0;
  for (const runtime::Duration busy : runtime::reactor_busy_times(main))
    set.add(admin::MetricKind::counter, "claudefs_reactor_busy_seconds_total",
            "CPU time of the reactor, without polling.", std::chrono::duration<double>(busy).count(),
            {{"reactor", std::to_string(index++)}});
}

}  // namespace claudefs::app
