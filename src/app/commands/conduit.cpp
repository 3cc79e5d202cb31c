// `claudefs conduit`: docs/sites.md#conduit.
#include "site/conduit.h"

#include "app/cli.h"
#include "app/process/log_output.h"
#include "app/process/metrics_page.h"
#include "manage/core/cluster_access.h"

namespace claudefs::app {
namespace {

struct ConduitFlags {
  std::string listen;
  MetricsOptions metrics{"off"};
};

runtime::Task<Result<void>> serve_conduit(ConduitFlags flags, runtime::Reactor& reactor) {
  runtime::Env& env = reactor.env();
  site::ConduitStats stats;
  const auto collect = [&stats](admin::MetricSet& set) {
    using enum admin::MetricKind;
    set.add(gauge, "claudefs_conduit_links", "Pairs that are connected.", static_cast<double>(stats.links));
    set.add(gauge, "claudefs_conduit_waiting", "Connections that wait for the other site.",
            static_cast<double>(stats.waiting));
    set.add(counter, "claudefs_conduit_bytes_total", "Bytes relayed.", static_cast<double>(stats.bytes));
  };
  MetricsPage page({env, collect});
  const std::unique_ptr<runtime::Listener> listener = co_await env.network().listen(flags.listen);
  co_await page.apply(flags.metrics);
  reactor.on_signal([&listener](int) { listener->close(); });
  log::info("conduit", "serving", {log::kv("address", listener->address())});
  co_await site::run_conduit(&env, listener.get(), &stats);
  reactor.on_signal(nullptr);
  co_await page.stop();
  co_return Result<void>();
}

}  // namespace

void add_conduit(Cli& cli) {
  const auto flags = std::make_shared<ConduitFlags>();
  CLI::App* command = add_command(cli, "conduit", "relay between sites that cannot reach each other",
                                  [flags]() -> Result<void> {
                                    TRY(open_log("", "info"));
                                    return run_on_reactor(std::bind_front(serve_conduit, *flags));
                                  });
  add_option(command, "listen", flags->listen, "HOST:PORT that both sites dial")->required();
  add_option(command, "metrics", flags->metrics.address, "HOST:PORT of the metrics page")
      ->capture_default_str();
}

}  // namespace claudefs::app
