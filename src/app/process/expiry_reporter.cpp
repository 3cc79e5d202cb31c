#include "app/process/expiry_reporter.h"

#include <fmt/format.h>

#include "bootstrap/host.h"
#include "net/ip_network.h"
#include "net/validity.h"
#include "runtime/periodic.h"

namespace claudefs::app {
namespace {

constexpr runtime::Duration kCollectExpiriesEvery = std::chrono::seconds(10);

u64 expiry_seconds(runtime::WallTime time) {
  return static_cast<u64>(std::max<i64>(time.ns, 0) / 1'000'000'000);
}

}  // namespace

std::string gateway_name(std::string_view kind, const std::string& listen) {
  return fmt::format("the {} gateway on {}:{}", kind, bootstrap::host_name(),
                     net::split_address(listen).port);
}

void add_certificate_expiry(Expiries& expiries, const std::string& certificate, std::string name) {
  constexpr u64 kNeverExpires = 4'102'444'800;  // the year 2100
  const Result<net::Validity> valid = net::read_validity(certificate);
  if (!valid || expiry_seconds(valid->until) >= kNeverExpires) return;
  const u64 until = expiry_seconds(valid->until);
  expiries.push_back({meta::Credential::server_certificate, std::move(name),
                      std::min(expiry_seconds(valid->from), until), until});
}

runtime::Task<void> report_expiries(runtime::Env* env, cluster::Router* router, std::string holder,
                                    std::function<runtime::Task<Result<Expiries>>()> collect) {
  Expiries reported;
  for (runtime::Instant repeat_at = env->now();; co_await env->executor().sleep(kCollectExpiriesEvery)) {
    Result<Expiries> current = co_await collect().result();
    runtime::report_outcome("expiry_report", current ? Result<void>() : fail(current.error()));
    if (!current) continue;
    meta::keep_earliest(*current, expiry_seconds(env->wall_now()));
    if (*current == reported && env->now() < repeat_at) continue;
    // It fails in an outage and until an upgrade is finished, which have their own reports.
    const meta::ReportExpiries report{0, holder, *current};
    if (!co_await router->call(ShardId{0}, report).result()) continue;
    reported = std::move(*current);
    repeat_at = env->now() + std::chrono::seconds(meta::kExpiryReportSeconds);
  }
}

}  // namespace claudefs::app
