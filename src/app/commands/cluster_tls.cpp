// `claudefs cluster tls`: shows or sets whether TLS is required. docs/security.md
#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "app/cli.h"
#include "app/manage/admin_access.h"
#include "app/manage/cluster_admin.h"
#include "app/reports/status_report.h"
#include "base/log.h"
#include "meta/clients.h"

namespace claudefs::app {
namespace {

struct TlsFlags {
  std::string file = kClusterFile;
  std::string wanted;  // empty: show the setting
  bool json = false;
};

runtime::Task<Result<void>> show_tls(runtime::Env& env, ClusterClient& cluster, bool json) {
  const std::string setting = tls_setting(co_await ask_status(env, *cluster.rpc, *cluster.router));
  fmt::print("{}\n", json ? nlohmann::json{{"tls", setting}}.dump() : "tls: " + setting);
  co_return Result<void>();
}

Result<void> set_tls(const TlsFlags& options) {
  if (options.wanted.empty())
    return run_as_admin(options.file, [&](runtime::Env& env, ClusterClient& cluster) {
      return show_tls(env, cluster, options.json);
    });
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_admin_file(options.file));
  const bool required = options.wanted == "required";
  TRY(check_tls_change(spec, required, options.file));
  const auto done = call_cluster(spec, meta::RequireTls{required});
  if (!done) return fail(explained(done.error(), options.file));
  if (options.json)
    fmt::print("{}\n", nlohmann::json{{"tls", options.wanted}}.dump());
  else
    fmt::print("{}\n", required ? "Nobody is spoken to without TLS any more."
                                : "Releases that do not know TLS may come without it.");
  return {};
}

}  // namespace

void add_tls_command(Cli& cli, CLI::App* group) {
  const auto options = std::make_shared<TlsFlags>();
  CLI::App* command = group->add_subcommand("tls", "show or set whether all connections must use TLS");
  command->final_callback([&cli, options] { cli.run = [options] { return set_tls(*options); }; });
  command
      ->add_option("wanted", options->wanted,
                   "offered: releases without TLS may connect (default: show the setting)")
      ->check(CLI::IsMember({"required", "offered"}));
  command->add_flag("--json", options->json, "for scripts");
  add_option(command, "cluster", options->file, "the cluster's file")->capture_default_str();
}

}  // namespace claudefs::app
