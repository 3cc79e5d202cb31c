#include "app/server/reload.h"

#include <set>

#include "app/process/log_output.h"
#include "app/process/signals.h"
#include "base/log.h"

namespace claudefs::app {
namespace {

const std::set<std::string> kTakenWhileRunning = {
    "log-level",           "scrub-days",    "reduce-minutes",     "metrics",      "metrics-tls",
    "metrics-certificate", "metrics-key",   "metrics-token-file", "repair-rate",  "operator-key-file",
    "key-command",         "alert-webhook", "alert-secret-file",  "alert-command"};
// They serve to join a cluster, which this node has done.
const std::set<std::string> kOnlyToJoin = {"join", "token", "address", "rack"};

void append_name(std::string& list, const std::string& name) { list += (list.empty() ? "" : ", ") + name; }

runtime::Task<Result<void>> reload(runtime::Env& env, ServerOptions& options, node::Node& node,
                                   MetricsPage& page) {
  Result<ServerOptions> read = ServerOptions();
  co_await env.offload().run([&] { read = options.read_again(); });
  const ServerOptions now = co_await std::move(read);
  co_await page.apply(now.metrics);  // first, because only this can fail
  set_log_level(now.log_level);
  options.alerts = now.alerts;
  node.data().set_pace(scrub_every(now), reduce_after(now));
  node.data().set_repair_rate(now.repair_rate);
  const OptionChanges changes = compare_options(options.texts, now.texts);
  log::info("server", "the options were read again",
            {log::kv("changed", changes.taken.empty() ? "nothing" : changes.taken)});
  if (!changes.restarts.empty())
    log::warn("server", "some options changed that a server reads only at its start: restart the node",
              {log::kv("options", changes.restarts)});
  for (const std::string& name : kTakenWhileRunning) options.texts[name] = now.texts.at(name);
  co_return Result<void>();
}

}  // namespace

OptionChanges compare_options(const OptionTexts& before, const OptionTexts& now) {
  OptionChanges out;
  for (const std::string& name : differences(before, now)) {
    if (kOnlyToJoin.contains(name)) continue;
    append_name(kTakenWhileRunning.contains(name) ? out.taken : out.restarts, name);
  }
  return out;
}

runtime::Task<void> reload_on_hangup(runtime::Reactor& reactor, ServerOptions& options, node::Node& node,
                                     MetricsPage& page) {
  const std::unique_ptr<runtime::PacketDevice> hangups = reactor.packet_device(watch_hangups());
  Buffer count = Buffer::allocate(sizeof(u64));
  while (co_await hangups->read(count.mutable_span()).result()) {
    const Result<void> done = co_await reload(reactor.env(), options, node, page).result();
    if (!done) log::error("server", fmt::format("the options stay as they were: {}", done.error().text));
  }
}

}  // namespace claudefs::app
