#include "manage/audit/gateway.h"

#include "manage/audit/filter.h"

namespace claudefs::manage::audit {
namespace {

constexpr std::size_t kMaxUnsentRecords = 10'000;  // further ones are only in the gateway's file
constexpr u64 kRecentRecords = 2000;

Result<Filter> filter_of_query(http::Fields query, runtime::WallTime now) {
  Filter filter{.user = query["user"], .outcome = query["outcome"]};
  if (!query["since"].empty()) {
    TRY_ASSIGN(filter.since, parse_since(query["since"], now.ns / 1'000'000'000));
  }
  if (!query["path"].empty())
    return fail(Errc::invalid_argument, "'path' selects file changes: use /volumes/VOLUME/audit");
  constexpr std::string_view kOutcomes[] = {"", "started", "done", "failed", "denied"};
  if (std::ranges::count(kOutcomes, filter.outcome) == 0)
    return fail(Errc::invalid_argument, "'outcome' must be started, done, failed or denied");
  return filter;
}

}  // namespace

void GatewayLog::send(web::Json record) {
  if (unsent_.size() == kMaxUnsentRecords) return;
  unsent_.push_back(std::move(record));
  if (unsent_.size() == 1) scope_.spawn(drain());
}

runtime::Task<void> GatewayLog::drain() {
  while (!unsent_.empty()) {
    const Result<meta::AuditHead> sent = co_await log_.append(unsent_.front());
    if (sent || sent.error().code == Errc::invalid_argument)
      unsent_.pop_front();
    else
      co_await env_.executor().sleep(std::chrono::seconds(5));
  }
}

bool GatewayLog::selects(const http::Fields& query, const web::Json& record) const {
  const Result<Filter> filter = filter_of_query(query, env_.wall_now());
  const web::Json time = record.value("time", web::Json());
  return filter &&
         filter->matches({.time = time.is_number() ? time.get<i64>() : INT64_MAX, .record = record});
}

web::Reply GatewayLog::recent(http::Fields query) {
  Filter filter = co_await filter_of_query(std::move(query), env_.wall_now());
  if (filter.outcome == "started") filter.outcome.clear();  // later records supersede most of these
  web::Json records = web::Json::array();
  const Log::Visit collect = [&records](const std::string& text) -> Result<void> {
    TRY_ASSIGN(Line line, parse_line(text));
    records.push_back(std::move(line.record));
    return {};
  };
  co_await read_matching(log_, filter, kRecentRecords, collect);
  co_return records;
}

}  // namespace claudefs::manage::audit
