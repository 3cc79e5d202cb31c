#include "app/gateways/web_gateway.h"

#include <sys/stat.h>
#include <unistd.h>

#include <fmt/format.h>

#include "app/operation_routes.h"
#include "app/process/expiry_reporter.h"
#include "app/process/process.h"
#include "app/server/cluster_metrics.h"
#include "base/log.h"
#include "bootstrap/user_file.h"
#include "http/server.h"
#include "manage/audit/gateway.h"
#include "manage/cluster_monitor.h"
#include "manage/core/enrolment.h"
#include "manage/tenancy.h"
#include "net/self_signed.h"
#include "web/site.h"

namespace claudefs::app {
namespace {

// Files that root wrote there would be unreadable for the service.
Result<void> prepare_web_state(const std::string& state) {
  TRY(make_writable_directory(state));
  struct stat about{};
  if (::stat(state.c_str(), &about) != 0 || about.st_uid == ::geteuid()) return {};
  return fail(Errc::access_denied,
              fmt::format("{} belongs to another user: run this with sudo -u '#{}'", state, about.st_uid));
}

std::vector<std::string> certificate_hosts(const std::string& address) {
  return {address.substr(0, address.rfind(':')), host_name(), "localhost"};
}

Result<std::shared_ptr<const net::TlsServer>> load_web_tls(WebOptions options, std::string& certificate) {
  if (options.certificate.empty() != options.key.empty())
    return fail(Errc::invalid_argument, "--certificate and --key belong together: give both");
  if (options.certificate.empty()) {
    options.certificate = options.state + "/certificate.pem";
    options.key = options.state + "/key.pem";
    if (::access(options.certificate.c_str(), F_OK) != 0) {
      const net::Credentials made = net::make_self_signed(certificate_hosts(options.listen));
      TRY(write_file(options.key, made.key, 0600));
      TRY(write_file(options.certificate, made.certificate));
    }
  }
  TRY_ASSIGN(certificate, bootstrap::read_user_file(options.certificate));
  TRY_ASSIGN(const std::string key, bootstrap::read_user_file(options.key));
  auto tls = net::TlsServer::create(certificate, key);
  if (!tls) tls.error().text = fmt::format("{}, {}: {}", options.certificate, options.key, tls.error().text);
  return tls;
}

// Returns nullptr without --oidc-issuer. The provider may be down: it is first asked at a sign-in.
Result<std::unique_ptr<web::OidcClient>> make_oidc_client(runtime::Env& env, const WebOptions& options) {
  web::OidcOptions oidc = options.oidc;
  if (oidc.issuer.empty() && oidc.client_id.empty()) return nullptr;
  TRY(web::check_options(oidc));
  if (!options.oidc_secret_file.empty()) {
    TRY_ASSIGN(const std::string text, bootstrap::read_user_file(options.oidc_secret_file));
    oidc.client_secret = text.substr(0, text.find_first_of("\r\n"));
    if (oidc.client_secret.empty())
      return fail(Errc::invalid_argument, options.oidc_secret_file + " has no secret on its first line");
  }
  runtime::HttpOptions http_options{.silent_for = std::chrono::seconds(10)};
  if (!options.oidc_ca_file.empty()) {
    TRY_ASSIGN(http_options.authorities, bootstrap::read_user_file(options.oidc_ca_file));
  }
  TRY_ASSIGN(std::unique_ptr<runtime::Http> http, runtime::Http::create(env, std::move(http_options)));
  return std::make_unique<web::OidcClient>(env, std::move(http), std::move(oidc));
}

runtime::Task<Result<Expiries>> web_expiries(web::Site* site, Expiries certificates) {
  const std::vector<web::Site::ExpiringToken> tokens = co_await site->expiring_tokens();
  for (const web::Site::ExpiringToken& token : tokens)
    certificates.push_back({meta::Credential::api_token, fmt::format("{} of {}", token.id, token.user),
                            static_cast<u64>(token.created), static_cast<u64>(token.expires)});
  co_return certificates;
}

runtime::Task<Result<void>> serve_site(runtime::Reactor& reactor, const WebOptions& options, Context& context,
                                       MetricsPage& metrics) {
  runtime::Env& env = reactor.env();
  http::ServerOptions http_options{.address = options.listen};
  std::string certificate;
  http_options.tls = co_await load_web_tls(options, certificate);
  web::Users users(env, options.state);
  users.set_tenant_lookup(std::bind_front(find_tenant_id, &context));
  if ((co_await users.list()).empty()) {
    co_await reset_web_admin(env, options.state);
    log::info("web", "sign in as admin", {log::kv("password_file", options.state + kInitialPasswordFile)});
  }
  std::unique_ptr<web::OidcClient> oidc = co_await make_oidc_client(env, options);
  audit::GatewayLog audit_log(env, context.router);
  const auto site =
      web::Site::create(env, users, options.state, operation_routes(&context), std::move(oidc), &audit_log);
  co_await metrics.apply(options.metrics);
  const auto server =
      co_await http::Server::start(env, http_options, std::bind_front(&web::Site::handle, site.get()));
  const std::string holder = gateway_name("management", options.listen);
  Expiries certificates;
  add_certificate_expiry(certificates, certificate, holder);
  add_certificate_expiry(certificates, metrics.certificate(), "the metrics page of " + holder);
  runtime::Scope background(env.executor());
  background.spawn(report_expiries(&env, &context.router, holder,
                                   std::bind_front(web_expiries, site.get(), certificates)));
  runtime::Event stopping(env.executor());
  reactor.on_signal([&stopping](int) { stopping.set(); });
  log::info("web", "serving",
            {log::kv("url", "https://" + server->address()), log::kv("metrics", metrics.address())});
  co_await stopping.wait();
  reactor.on_signal(nullptr);
  co_await server->stop();
  co_return Result<void>();
}

}  // namespace

runtime::Task<Result<std::string>> reset_web_admin(runtime::Env& env, std::string state) {
  co_await prepare_web_state(state);
  const std::string password = web::random_secret(env, 12);
  co_await write_file(state + kInitialPasswordFile, password + "\n", 0600);
  web::Users users(env, state);
  co_await users.save("admin", web::Role::admin, password);
  co_return password;
}

runtime::Task<Result<void>> serve_web(runtime::Reactor& reactor, WebOptions options) {
  runtime::Env& env = reactor.env();
  co_await prepare_web_state(options.state);
  ClusterMonitor monitor(env, options.spec);
  const ClusterClient cluster = connect_cluster(env, options.spec, {}, std::chrono::seconds(10));
  runtime::Scope jobs(env.executor());
  Gateway gateway{monitor.view(), jobs};
  Context context{env, options.spec, *cluster.rpc, *cluster.router, &gateway};
  const auto issue = [&options] {
    return net::Authority::of(options.spec.id, options.spec.secret)
        .issue_for_hosts(certificate_hosts(options.metrics.address));
  };
  MetricsPage metrics(
      {env, [&monitor](admin::MetricSet& set) { collect_cluster(monitor.view(), set); }, "", issue});
  const Result<void> outcome = co_await serve_site(reactor, options, context, metrics).result();
  co_await metrics.stop();
  co_await cluster.rpc->stop();
  co_await jobs.join();
  co_await monitor.stop();
  co_return outcome;
}

}  // namespace claudefs::app
