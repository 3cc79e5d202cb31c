// `claudefs web` runs the management gateway. docs/web.md
#include <fmt/format.h>

#include "app/cli.h"
#include "app/gateways/web_gateway.h"
#include "app/process/process.h"
#include "manage/core/cluster_access.h"
#include "manage/reports/text.h"

namespace claudefs::app {
namespace {

struct WebFlags {
  WebOptions web;
  std::string cluster = kClusterFile;
  std::string log_file;
  std::string log_level = "info";
  bool reset_admin = false;
};

runtime::Task<Result<void>> print_new_admin_password(runtime::Env& env, std::string state) {
  const std::string password = co_await reset_web_admin(env, std::move(state));
  fmt::print("{}\n", password);
  co_return Result<void>();
}

Result<void> run_web(const WebFlags& flags) {
  WebOptions options = flags.web;
  options.state = absolute_path(options.state);
  if (flags.reset_admin)
    return run_on_reactor(
        [&](runtime::Reactor& reactor) { return print_new_admin_password(reactor.env(), options.state); });
  TRY(prepare_process(flags.log_file, flags.log_level));
  TRY(cluster::check_address(options.listen));
  TRY_ASSIGN(options.spec, load_cluster_file(flags.cluster));
  if (options.spec.enrolled)
    return fail(Errc::not_configured, "an enrolled client cannot administer the cluster: run this on a node");
  return run_on_reactor([&](runtime::Reactor& reactor) { return serve_web(reactor, options); });
}

void add_oidc_options(CLI::App* command, WebOptions& web) {
  web::OidcOptions& oidc = web.oidc;
  add_option(command, "public-url", oidc.public_url,
             "URL at which browsers reach the UI; for single sign-on");
  add_option(command, "oidc-issuer", oidc.issuer, "URL of the OpenID Connect provider for single sign-on");
  add_option(command, "oidc-client-id", oidc.client_id, "this gateway's client ID at the provider");
  add_option(command, "oidc-secret-file", web.oidc_secret_file,
             "file with the client secret (default: a public client)");
  add_option(command, "oidc-ca-file", web.oidc_ca_file,
             "PEM file with the certificates to trust for the provider");
  add_option(command, "oidc-scopes", oidc.scopes, "scopes to request")->capture_default_str();
  add_option(command, "oidc-role-claim", oidc.role_claim, "claim that lists a user's groups or roles")
      ->capture_default_str();
  add_option(command, "oidc-admins", oidc.admins, "values of that claim that grant the role admin")
      ->delimiter(',');
  add_option(command, "oidc-operators", oidc.operators, "values that grant the role operator")
      ->delimiter(',');
  add_option(command, "oidc-viewers", oidc.viewers, "values that grant the role viewer")->delimiter(',');
}

}  // namespace

void add_web(Cli& cli) {
  const auto flags = std::make_shared<WebFlags>();
  WebOptions& web = flags->web;
  CLI::App* command =
      add_command(cli, "web", "serve the web UI, the REST API and the cluster's metrics", [&cli, flags] {
        const Run run = [&] { return run_web(*flags); };
        return flags->reset_admin ? run_recorded(*cli.root.get_subcommand("web"), flags->cluster, run)
                                  : run();
      });
  add_option(command, "cluster", flags->cluster, "the cluster's file")->capture_default_str();
  add_option(command, "listen", web.listen, "HOST:PORT for HTTPS")->capture_default_str();
  add_option(command, "state", web.state, "directory for users and the audit log")->capture_default_str();
  add_option(command, "certificate", web.certificate,
             "PEM file with the certificate chain (default: self-signed)");
  add_option(command, "key", web.key, "PEM file with the certificate's key");
  add_option(command, "metrics", web.metrics.address, "HOST:PORT of the Prometheus page, or off")
      ->capture_default_str();
  add_metrics_access(command, web.metrics);
  add_oidc_options(command, web);
  add_option(command, "log-file", flags->log_file, "append the log to this file instead of standard error");
  add_option(command, "log-level", flags->log_level, "debug, info, warn or error")
      ->check(CLI::IsMember({"debug", "info", "warn", "error"}))
      ->capture_default_str();
  command->add_flag("--reset-admin", flags->reset_admin, "print a new password for the user admin, and exit");
}

}  // namespace claudefs::app
