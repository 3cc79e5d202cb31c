#include "manage/audit/gateway.h"

namespace claudefs::manage::audit {
namespace {

constexpr std::size_t kMaxUnsentRecords = 10'000;  // further ones are only in the gateway's file
constexpr u64 kRecentRecords = 2000;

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

web::Reply GatewayLog::recent() {
  web::Json records = web::Json::array();
  const Log::Visit collect = [&records](const std::string& text) -> Result<void> {
    TRY_ASSIGN(Line line, parse_line(text));
    records.push_back(std::move(line.record));
    return {};
  };
  co_await log_.read_last(kRecentRecords, collect);
  co_return records;
}

}  // namespace claudefs::manage::audit
