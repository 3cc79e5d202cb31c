#include "admin/metrics.h"
#include "base/log.h"
#include "http/server.h"

namespace claudefs::admin {
namespace {

constexpr http::Limits kScrapeLimits{
    .connections = 32, .header_bytes = 8192, .header_timeout = std::chrono::seconds(5)};

// Names the mend of what whoever runs a scraper has to set. Others come and go without a word.
void log_refused(const std::string& peer, const Error& error) {
  if (error.code == Errc::unsupported)
    log::warn("metrics", "a reader of the metrics speaks no TLS: its address must begin with https://",
              {log::kv("peer", peer)});
  else if (error.code == Errc::access_denied)
    log::warn("metrics", "a reader of the metrics does not trust this page's certificate: see its ca_file",
              {log::kv("peer", peer)});
}

class Impl final : public MetricsServer {
 public:
  Impl(std::function<void(MetricSet&)> collect, Refresh refresh)
      : collect_(std::move(collect)), refresh_(std::move(refresh)) {}

  Result<void> listen(runtime::Env& env, std::string address, MetricsAccess access) {
    token_ = std::move(access.token);
    TRY_ASSIGN(server_,
               http::Server::start(env, {std::move(address), access.tls, kScrapeLimits, log_refused},
                                   [this](http::Request request) { return answer(std::move(request)); }));
    return {};
  }
  void set_access(MetricsAccess access) override {
    token_ = std::move(access.token);
    server_->set_tls(std::move(access.tls));
  }
  std::string address() const override { return server_->address(); }
  runtime::Task<void> stop() override { return server_->stop(); }

 private:
  runtime::Task<http::Response> answer(http::Request request) {
    if (request.method != "GET") co_return http::make_response(405, "only GET\n");
    if (request.path == "/healthz") co_return http::make_response(200, "ok\n");
    if (request.path != "/metrics") co_return http::make_response(404, "try /metrics\n");
    if (!token_.empty() && !http::is_same_secret(request.bearer_token(), token_)) {
      http::Response refusal = http::make_response(401, "send the token: Authorization: Bearer TOKEN\n");
      refusal.headers.emplace_back("WWW-Authenticate", "Bearer");
      co_return refusal;
    }
    if (refresh_) co_await refresh_();
    MetricSet set;
    collect_(set);
    co_return http::make_response(200, set.to_text(), "text/plain; version=0.0.4; charset=utf-8");
  }

  std::function<void(MetricSet&)> collect_;
  Refresh refresh_;
  std::string token_;
  std::unique_ptr<http::Server> server_;
};
}  // namespace

Result<std::unique_ptr<MetricsServer>> MetricsServer::start(runtime::Env& env, std::string address,
                                                            std::function<void(MetricSet&)> collect,
                                                            MetricsAccess access, Refresh refresh) {
  auto server = std::make_unique<Impl>(std::move(collect), std::move(refresh));
  TRY(server->listen(env, std::move(address), std::move(access)));
  return std::unique_ptr<MetricsServer>(std::move(server));
}

}  // namespace claudefs::admin
