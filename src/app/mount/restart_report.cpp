#include "app/mount/restart_report.h"

#include <algorithm>

#include <fmt/format.h>

#include "admin/activity.h"
#include "base/log.h"
#include "events/operations.h"
#include "runtime/backoff.h"
#include "runtime/deadline.h"

namespace claudefs::app {
namespace {

constexpr std::chrono::seconds kRecordRestartWithin{5};
constexpr std::ptrdiff_t kRestartEventsPerDay = 20;

std::string as_event_label(std::string_view text) {
  constexpr std::size_t kMaxBytes = 255;
  std::string out(text.substr(0, kMaxBytes));
  std::ranges::replace_if(out, [](char c) { return c < ' ' || c > '~' || c == '\''; }, '?');
  return out;
}

}  // namespace

runtime::Task<void> report_restart(runtime::Env& env, net::Client& rpc, const cluster::Router& router,
                                   RestartReport report) {
  runtime::Backoff backoff(std::chrono::milliseconds(100), std::chrono::seconds(30));
  for (u64 choice = env.random().next();; ++choice) {
    if (const auto& nodes = router.map().nodes; !nodes.empty()) {
      const std::string address = nodes[choice % nodes.size()].address;
      const auto told = co_await net::call(rpc, address, admin::ReportActivity(), 2 * kRecordRestartWithin,
                                           wire::encode(report))
                            .result();
      if (told) co_return;
      if (!is_retryable(told.error().code)) {
        log::info("mount", "the cluster does not record the restart as an event",
                  {log::kv("why", told.error().text)});
        co_return;
      }
    }
    co_await env.executor().sleep(backoff.next(env.random()));
  }
}

events::Topic restart_topic(const RestartReport& report, const net::Subject& sender) {
  const std::string name = as_event_label(report.name), volume = as_event_label(report.volume);
  const std::string object = sender.knows_secret() ? name : net::name_of(sender);
  const std::string outcome =
      report.has_ended ? fmt::format("process {} has ended the mount, so programs got errors", report.pid)
                       : fmt::format("process {} serves it after a pause of {} ms (restart {})", report.pid,
                                     report.pause_ms, report.restarts);
  return {.kind = report.has_ended ? "mount_ended" : "mount_restarted",
          .severity = events::Severity::warning,
          .text = fmt::format("{}the process of mount '{}' of volume '{}' died; {}",
                              sender.knows_secret() ? "" : object + " reports: ", name, volume, outcome),
          .volume = volume,
          .object = object};
}

bool is_worth_recording(const events::Topic& topic, const std::vector<events::Event>& newest, i64 now) {
  constexpr i64 kDay = 86'400;
  std::ptrdiff_t of_sender = 0;
  for (const events::Event& event : newest) {
    if (event.time <= now - kDay || event.topic.object != topic.object) continue;
    if (event.topic.text == topic.text) return false;
    if (event.topic.kind == topic.kind) ++of_sender;
  }
  return of_sender < kRestartEventsPerDay;
}

void RestartRecorder::register_methods(net::MethodTable& methods) {
  methods.intercept(admin::ReportActivity::kMethod,
                    [this](const net::MethodTable::Handler& next, net::Request request) {
                      return request.payload.empty() ? next(std::move(request)) : answer(std::move(request));
                    });
}

runtime::Task<Result<net::Reply>> RestartRecorder::answer(net::Request request) {
  if (router_ == nullptr) co_return fail(Errc::unavailable, "this node is starting");
  const RestartReport report = co_await wire::decode<RestartReport>(request.payload);
  if (!request.from) co_return fail(Errc::access_denied, "the sender is not known");
  co_await runtime::with_deadline(env_->executor(), env_->now() + kRecordRestartWithin,
                                  record(restart_topic(report, *request.from)));
  co_return net::Reply{wire::encode(net::Empty()), {}};
}

// The version makes the check and the append one step.
runtime::Task<Result<void>> RestartRecorder::record(events::Topic topic) {
  const events::EventState state = co_await router_->call(events::kEventsShard, events::ReadEventState());
  const events::ReadEvents::Reply page = co_await router_->call(events::kEventsShard, events::ReadEvents());
  const i64 now = events::seconds_now(*env_);
  if (!is_worth_recording(topic, page.events, now)) co_return Result<void>();
  events::RecordEvents op{.version = state.head.version, .time = now};
  op.events.push_back({.topic = std::move(topic)});
  co_await router_->call(events::kEventsShard, op);
  co_return Result<void>();
}

}  // namespace claudefs::app
