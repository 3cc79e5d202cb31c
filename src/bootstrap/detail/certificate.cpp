#include "bootstrap/certificate.h"

#include "base/log.h"
#include "bootstrap/cluster_file.h"
#include "bootstrap/host.h"
#include "cluster/enrolment.h"
#include "meta/expiries.h"

namespace claudefs::bootstrap {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kAskWithin = 30s;
constexpr runtime::Duration kReportWithin = 5s;
constexpr runtime::Duration kLookAtCertificateEvery = std::chrono::seconds(meta::kExpiryReportSeconds);
constexpr runtime::Duration kLookAtFileEvery = 5s;

using TakeCredentials = std::function<Result<void>(const net::Credentials&)>;

// Tells the cluster of the certificate in the file, for `claudefs status`. The node that issues a certificate
// cannot know whether it was saved.
runtime::Task<Result<void>> report_expiry(runtime::Env& env, const std::string& file) {
  const cluster::ClusterSpec spec = co_await load_cluster_file(file);
  if (!spec.enrolled) co_return Result<void>();
  const net::Validity valid = (co_await net::read_certificate(spec.enrolled->certificate)).validity;
  meta::ReportExpiries report;
  report.expiries.push_back({.from = static_cast<u64>(valid.from.ns / 1'000'000'000),
                             .until = static_cast<u64>(valid.until.ns / 1'000'000'000)});
  const ClusterClient cluster = connect_cluster(env, spec, {}, kReportWithin);
  const auto reported = co_await cluster.router->call(ShardId{0}, report).result();
  co_await cluster.rpc->stop();
  if (!reported) co_return fail(reported.error());
  co_return Result<void>();
}

// It fails in an outage and until an upgrade is finished. The next report makes up for it.
runtime::Task<void> try_to_report_expiry(runtime::Env& env, const std::string& file) {
  if (const Result<void> done = co_await report_expiry(env, file).result(); !done)
    log::debug("cluster", "the certificate's expiry was not reported", {log::kv("error", done.error().text)});
}

// Unless the certificate `is_due`, it changes only if the cluster has another authority.
runtime::Task<Result<net::Credentials>> renew(runtime::Env& env, const std::string& file,
                                              cluster::ClusterSpec spec, bool is_due) {
  const ClusterClient cluster = connect_cluster(env, spec, {}, kAskWithin);
  net::Credentials own = *spec.enrolled;
  const std::string public_key = co_await net::public_key_of(own.key);
  Result<net::TypedReply<cluster::RenewCertificate::Reply>> answer =
      fail(Errc::unavailable, "no node answers");
  for (const std::string& address : addresses_of(spec)) {
    answer = co_await net::call(*cluster.rpc, address, cluster::RenewCertificate{public_key}, 5s).result();
    if (answer) break;
  }
  co_await cluster.rpc->stop();
  if (!answer) co_return fail(answer.error());
  // A node that lacks the next authority must not take it away again.
  if (!is_due && own.authority.starts_with(answer->message.authority)) co_return own;
  if (!answer->message.authority.empty()) own.authority = std::move(answer->message.authority);
  own.certificate = std::move(answer->message.certificate);
  spec.enrolled = std::make_shared<const net::Credentials>(own);
  co_await write_file(file, cluster::format_spec(spec), 0600);
  co_return own;
}

// Renews it when half of its time is over. Another mount of this machine may have done that.
runtime::Task<Result<void>> renew_in_time(runtime::Env& env, const std::string& file, TakeCredentials take,
                                          bool asks) {
  const cluster::ClusterSpec spec = co_await load_cluster_file(file);
  if (!spec.enrolled) co_return Result<void>();
  const net::CertificateFacts facts = co_await net::read_certificate(spec.enrolled->certificate);
  const std::int64_t half = facts.validity.from.ns / 2 + facts.validity.until.ns / 2;
  const bool is_due = env.wall_now().ns >= half;
  co_await take(*spec.enrolled);
  if (!is_due && !asks) co_return Result<void>();
  const net::Credentials renewed = co_await renew(env, file, spec, is_due);
  if (renewed.certificate == spec.enrolled->certificate) co_return Result<void>();
  log::info("cluster", "this client's certificate was renewed", {log::kv("file", file)});
  co_await take(renewed);
  co_await try_to_report_expiry(env, file);
  co_return Result<void>();
}

}  // namespace

runtime::Task<Result<void>> renew_now(runtime::Env& env, std::string file) {
  const cluster::ClusterSpec spec = co_await load_cluster_file(file);
  if (!spec.enrolled) co_return fail(Errc::invalid_argument, file + " is not the file of an enrolled client");
  co_await renew(env, file, spec, true);
  co_await try_to_report_expiry(env, file);
  co_return Result<void>();
}

runtime::Task<void> keep_certificate(runtime::Env& env, std::string cluster_file, TakeCredentials take) {
  for (bool asks = false;;) {
    const Result<void> done = co_await renew_in_time(env, cluster_file, take, asks).result();
    const std::string seen = read_file(cluster_file).value_or("");
    if (!done)
      log::warn("cluster", "this client's certificate could not be renewed; it is tried again every hour",
                {log::kv("file", cluster_file), log::kv("error", done.error().to_string())});
    const runtime::Instant next = env.now() + kLookAtCertificateEvery;
    bool is_reported = false;  // only after a pause, which spares short-lived programs
    do {
      co_await env.executor().sleep(kLookAtFileEvery);
      if (!std::exchange(is_reported, true)) co_await try_to_report_expiry(env, cluster_file);
      asks = env.now() >= next;
    } while (!asks && read_file(cluster_file).value_or("") == seen);
  }
}

}  // namespace claudefs::bootstrap
