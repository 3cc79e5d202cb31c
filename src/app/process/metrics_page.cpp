#include "app/process/metrics_page.h"

#include <fmt/format.h>

#include "app/process/process.h"
#include "bootstrap/host.h"
#include "bootstrap/user_file.h"

namespace claudefs::app {
namespace {

Result<std::string> read_token(const std::string& path) {
  TRY_ASSIGN(std::string text, bootstrap::read_user_file(path));
  while (!text.empty() && std::isspace(static_cast<unsigned char>(text.back()))) text.pop_back();
  if (!text.empty() && text.find_first_of("\r\n") == std::string::npos) return text;
  return fail(Errc::invalid_argument,
              fmt::format("metrics-token-file {}: it must hold one line, which is the token", path));
}

Result<net::Credentials> read_credentials(const MetricsOptions& options) {
  net::Credentials out;
  TRY_ASSIGN(out.certificate, bootstrap::read_user_file(options.certificate));
  TRY_ASSIGN(out.key, bootstrap::read_user_file(options.key));
  return out;
}

Result<admin::MetricsAccess> access_of(const MetricsOptions& options,
                                       const std::function<Result<net::Credentials>()>& issue,
                                       std::string& certificate) {
  admin::MetricsAccess out;
  if (!options.token_file.empty()) {
    TRY_ASSIGN(out.token, read_token(options.token_file));
  }
  if (options.certificate.empty() != options.key.empty())
    return fail(Errc::invalid_argument, "metrics-certificate and metrics-key belong together: give both");
  if (!options.tls && !options.certificate.empty())
    return fail(Errc::invalid_argument, "metrics-certificate has no effect without metrics-tls = true");
  if (!options.tls) return out;
  const bool own = options.certificate.empty();
  TRY_ASSIGN(const net::Credentials shown, own ? issue() : read_credentials(options));
  Result<std::shared_ptr<const net::TlsServer>> tls = net::TlsServer::create(shown.certificate, shown.key);
  if (!tls)
    return fail(tls.error().code, fmt::format("metrics-certificate {}, metrics-key {}: {}",
                                              options.certificate, options.key, tls.error().text));
  out.tls = std::move(*tls);
  if (!own) certificate = shown.certificate;
  return out;
}

}  // namespace

Result<net::Credentials> issue_for_page(const cluster::ClusterSpec& spec, const MetricsOptions& options) {
  if (spec.enrolled)
    return fail(Errc::invalid_argument,
                "metrics-tls: only nodes can make a certificate for the page; give metrics-certificate and "
                "metrics-key");
  return net::Authority::of(spec.id, spec.secret)
      .issue_for_hosts({options.address.substr(0, options.address.rfind(':')), host_name(), "localhost"});
}

runtime::Task<Result<void>> MetricsPage::apply(MetricsOptions options) {
  if (options.address.empty()) options.address = parts_.default_address;
  if (options.address == "off") {
    co_await stop();
    co_return Result<void>();
  }
  std::string certificate;
  admin::MetricsAccess access = co_await access_of(options, parts_.issue, certificate);
  if (server_ && asked_ == options.address) {
    server_->set_access(std::move(access));
    certificate_ = std::move(certificate);
    co_return Result<void>();
  }
  Result<std::unique_ptr<admin::MetricsServer>> moved =
      admin::MetricsServer::start(parts_.env, options.address, parts_.collect, access, parts_.refresh);
  if (!moved && parts_.takes_other_port)
    moved = admin::MetricsServer::start(parts_.env, "127.0.0.1:0", parts_.collect, access, parts_.refresh);
  if (!moved) co_return fail(moved.error());
  co_await stop();
  server_ = std::move(*moved);
  asked_ = options.address;
  certificate_ = std::move(certificate);
  co_return Result<void>();
}

runtime::Task<void> MetricsPage::stop() {
  if (server_) co_await server_->stop();
  server_.reset();
  certificate_.clear();
}

}  // namespace claudefs::app
