// `claudefs cluster upgrade`: says how far an upgrade is, and finishes it.
#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "app/cli.h"
#include "app/manage/admin_access.h"
#include "app/manage/cluster_admin.h"
#include "app/reports/upgrade_report.h"
#include "base/log.h"

namespace claudefs::app {
using namespace std::chrono_literals;
namespace {

struct UpgradeFlags {
  std::string file = kClusterFile;
  bool finish = false;
  bool json = false;
};

runtime::Task<Result<void>> show_upgrade(runtime::Reactor& reactor, cluster::ClusterSpec spec,
                                         UpgradeFlags options) {
  ClusterClient cluster = connect_cluster(reactor.env(), spec, {}, 30s);
  Result<cluster::Formats> formats = co_await ask_level(admin_of(reactor.env(), cluster)).result();
  Result<void> done = formats ? Result<void>() : fail(formats.error());
  const bool is_newest = formats && formats->level == formats->newest;
  if (formats && options.finish && !is_newest)
    done = co_await finish_upgrade(admin_of(reactor.env(), cluster), *formats).result();
  co_await cluster.rpc->stop();
  if (formats && options.json) fmt::print("{}\n", level_json(*formats).dump(2));
  if (!done) co_return fail(done.error().code, "the upgrade is not finished: " + done.error().text);
  if (options.json) co_return done;
  if (options.finish)
    fmt::print("The cluster is at level {}{}. Older releases refuse to start on its nodes.\n", formats->level,
               is_newest ? " already" : " now");
  else
    fmt::print("level: {}\n", level_text(*formats));
  co_return done;
}

}  // namespace

void add_upgrade_command(Cli& cli, CLI::App* group) {
  auto options = std::make_shared<UpgradeFlags>();
  CLI::App* command =
      group->add_subcommand("upgrade", "say how far an upgrade to a newer release is, or finish it");
  command->final_callback([&cli, options] {
    cli.run = [options]() -> Result<void> {
      log::set_level(log::Level::error);
      TRY_ASSIGN(const cluster::ClusterSpec spec,
                 options->finish ? load_admin_file(options->file) : load_cluster_file(options->file));
      const Result<void> done =
          run_on_reactor([&](runtime::Reactor& reactor) { return show_upgrade(reactor, spec, *options); });
      if (!done) return fail(explained(done.error(), options->file));
      return done;
    };
  });
  command->add_flag(
      "--finish", options->finish,
      "use what is new now, instead of a day after the last node was upgraded; then there is no way "
      "back to the older release");
  command->add_flag("--json", options->json, "for scripts");
  add_option(command, "cluster", options->file, "the cluster's file")->capture_default_str();
}

}  // namespace claudefs::app
