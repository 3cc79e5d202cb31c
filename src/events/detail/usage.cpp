#include "events/usage.h"

#include <algorithm>
#include <chrono>

#include "base/mutant.h"
#include "meta/ops/propose_if_known.h"

namespace claudefs::events {
namespace {

constexpr char kUsageTable = 0x79;
constexpr i64 kLastUsageTime = 253'402'300'799;  // the end of the year 9999

struct UsageNumber {
  u64 value = 0;
  static auto fields(auto& self) { return field_list(self.value); }
};

std::string usage_table_key(char letter, std::initializer_list<u64> numbers) {
  std::string key{kUsageTable, letter};
  for (const u64 number : numbers)
    for (int shift = 56; shift >= 0; shift -= 8) key.push_back(static_cast<char>(number >> shift));
  return key;
}
std::string usage_through_key() { return usage_table_key('t', {}); }
std::string usage_covered_key(u32 month) { return usage_table_key('c', {month}); }
std::string monthly_usage_key(u32 month, const meta::QuotaSubject& subject) {
  return usage_table_key('u', {month, std::to_underlying(subject.kind), subject.volume.value, subject.id});
}

u64 load_usage_number(const meta::ReadContext& state, const std::string& key) {
  return state.load<UsageNumber>(key).value_or(UsageNumber()).value;
}

u64 seconds_after(i64 through, const RecordUsage& op) {
  if (CFS_MUTANT(usage_charged_twice)) through = 0;
  return static_cast<u64>(op.to - std::clamp(through, op.from, op.to));
}

void charge_reading(meta::ApplyContext& context, const RecordUsage& op, const UsageReading& reading) {
  const std::string key = monthly_usage_key(month_at(op.from), reading.subject);
  MonthlyUsage row = context.load<MonthlyUsage>(key).value_or(MonthlyUsage{reading.subject, reading.names});
  const u64 seconds = seconds_after(row.through, op);
  if (seconds == 0) return;
  if (!reading.names.path.empty()) row.names.path = reading.names.path;
  row.through = op.to;
  row.total.add(reading.bytes, seconds);
  if (reading.is_sampled) row.sampled.add(reading.bytes, seconds);
  row.flash.add(reading.flash, seconds);
  row.bucket.add(reading.bucket, seconds);
  context.store(key, row);
}

Result<meta::Nothing> apply_record_usage(meta::ApplyContext& context, const RecordUsage& op) {
  if (context.shard() != ShardId{0} || op.from <= 0 || op.from > op.to || op.to > kLastUsageTime ||
      op.to > month_begin(month_at(op.from) + 1))
    return fail(Errc::invalid_argument, "usage is recorded in shard 0, for a period within one month");
  for (const UsageReading& reading : op.readings) charge_reading(context, op, reading);
  const auto through = static_cast<i64>(load_usage_number(context, usage_through_key()));
  if (!op.is_last || op.to <= through) return meta::Nothing{};
  const std::string covered = usage_covered_key(month_at(op.from));
  context.store(covered, UsageNumber{load_usage_number(context, covered) + seconds_after(through, op)});
  context.store(usage_through_key(), UsageNumber{static_cast<u64>(op.to)});
  return meta::Nothing{};
}

Result<ReadUsage::Reply> read_monthly_usage(const meta::ReadContext& state, const ReadUsage& op) {
  if (meta::level_of(state) < meta::kUsageLevel) return fail(Errc::unsupported, meta::kNeedsLevel);
  ReadUsage::Reply reply{static_cast<i64>(load_usage_number(state, usage_through_key())),
                         load_usage_number(state, usage_covered_key(op.month))};
  state.scan(usage_table_key('u', {op.month}), monthly_usage_key(op.month, op.after) + '\0',
             [&](std::string_view, std::string_view value) {
               Result<MonthlyUsage> row = wire::decode<MonthlyUsage>(as_bytes(value));
               CFS_CHECK(row.has_value());
               reply.rows.push_back(std::move(*row));
               return reply.rows.size() < kMaxUsageRows;
             });
  return reply;
}

}  // namespace

u32 month_at(i64 time) {
  using namespace std::chrono;
  const year_month_day date(floor<days>(sys_seconds(seconds(std::clamp<i64>(time, 0, kLastUsageTime)))));
  return static_cast<u32>(static_cast<int>(date.year()) - 1970) * 12 + static_cast<unsigned>(date.month()) -
         1;
}

i64 month_begin(u32 month) {
  const auto first =
      std::chrono::year(1970 + static_cast<int>(month / 12)) / std::chrono::month(month % 12 + 1) / 1;
  return std::chrono::sys_seconds(std::chrono::sys_days(first)).time_since_epoch().count();
}

void ByteSeconds::add(u64 bytes, u64 seconds) {
  const __uint128_t sum = (__uint128_t{high} << 64 | low) + __uint128_t{bytes} * seconds;
  high = static_cast<u64>(sum >> 64);
  low = static_cast<u64>(sum);
}

void register_usage_history(meta::OperationTable& table) {
  table.command<RecordUsage>(apply_record_usage, meta::claims_nothing,
                             {.procedure = meta::propose_if_known<RecordUsage, meta::kUsageLevel>});
  table.query<ReadUsage>(read_monthly_usage);
}

}  // namespace claudefs::events
