#include "app/mount/mount_tracer.h"

#include "app/mount/thread_states.h"

namespace claudefs::app {
namespace {

constexpr std::size_t kMaxTraceWatchers = 8;
constexpr std::size_t kMaxSpansPerPoll = 50'000;
constexpr runtime::Duration kWatcherExpiry = std::chrono::seconds(60);

bool descends_from(u32 thread, u32 ancestor) {
  for (int depth = 0; depth < 64 && thread > 1; ++depth)
    if ((thread = parent_of(thread)) == ancestor) return true;
  return false;
}

}  // namespace

Result<void> MountTracer::export_to(const trace::ExportOptions& options, const std::string& client) {
  if (options.endpoint.empty()) return {};
  constexpr std::chrono::seconds kTimeout(5);
  TRY_ASSIGN(auto http, runtime::Http::create(env_, {1, kTimeout, kTimeout}));
  exporter_.emplace(env_, std::move(http), options, client);
  return {};
}

void MountTracer::Watcher::add(runtime::TraceRecord trace) {
  --pending.open;
  spans += trace.spans.size();
  if (spans > kMaxSpansPerPoll)
    ++pending.dropped;
  else
    pending.traces.push_back(std::move(trace));
}

void MountTracer::expire() {
  std::erase_if(watchers_,
                [this](const auto& each) { return env_.now() - each.second->polled > kWatcherExpiry; });
}

std::shared_ptr<runtime::Trace> MountTracer::begin_watched(u32 thread, u32 uid) {
  expire();
  for (const auto& [pid, watcher] : watchers_) {
    if (watcher->uid != 0 && watcher->uid != uid) continue;
    const auto [known, is_new] = watcher->is_descendant.try_emplace(thread);
    if (is_new) known->second = descends_from(thread, pid);
    if (!known->second) continue;
    ++watcher->pending.open;
    return std::make_shared<runtime::Trace>(env_.executor(), env_.random().next(),
                                            std::bind_front(&Watcher::add, watcher));
  }
  return nullptr;
}

Result<TraceAnswer> MountTracer::answer(TraceRequest request, u32 pid, u32 uid) {
  expire();
  if (pid == 0)
    return fail(Errc::unsupported, "the mount cannot see this process: run it in the mount's PID namespace");
  if (watchers_.size() >= kMaxTraceWatchers && !watchers_.contains(pid))
    return fail(Errc::overloaded, "too many commands are traced on this mount; try again later");
  std::shared_ptr<Watcher>& watcher = watchers_[pid];
  if (!watcher || watcher->uid != uid) watcher = std::make_shared<Watcher>();
  TraceAnswer out = std::move(watcher->pending);
  out.supported = true;
  *watcher = {.uid = uid, .polled = env_.now(), .pending = {.open = out.open}};
  if (request == TraceRequest::finish) watchers_.erase(pid);
  return out;
}

void MountTracer::collect(admin::MetricSet& set) const {
  if (!exporter_) return;
  set.counter("claudefs_trace_exported_spans_total", "Spans that the collector has accepted.",
              exporter_->exported_spans());
  set.counter("claudefs_trace_dropped_spans_total", "Sampled spans that did not reach the collector.",
              exporter_->dropped_spans());
}

}  // namespace claudefs::app
