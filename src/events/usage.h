// The space that volumes, groups and project directories have used in each month, in shard 0:
// docs/formats/events.md. Below meta::kUsageLevel these fail with `unsupported`. Kinds are on the wire: never
// renumber.
#pragma once

#include "meta/levels.h"
#include "meta/quota.h"

namespace claudefs::meta {
class OperationTable;
}

namespace claudefs::events {

inline constexpr std::size_t kMaxUsageRows = 1024;  // in one message

void register_usage_history(meta::OperationTable& table);

// Months are in UTC, and numbered from January 1970. Times are seconds since then.
u32 month_at(i64 time);
i64 month_begin(u32 month);

// A petabyte for a month needs more than 64 bits.
struct ByteSeconds {
  u64 high = 0, low = 0;
  void add(u64 bytes, u64 seconds);
  double value() const { return static_cast<double>(high) * 0x1p64 + static_cast<double>(low); }
  static auto fields(auto& self) { return field_list(self.high, self.low); }
};

// They are stored with the usage, which outlives what they name.
struct UsageNames {
  std::string tenant, volume;
  std::string path;  // of a directory; empty: it has been removed
  static auto fields(auto& self) { return field_list(self.tenant, self.volume, self.path); }
};

struct UsageReading {
  meta::QuotaSubject subject;
  UsageNames names;
  u64 bytes = 0;
  // If its volume was sampled: the bytes that its part of the sample stands for, which may be none.
  bool is_sampled = false;
  u64 flash = 0, bucket = 0;
  static auto fields(auto& self) {
    return field_list(self.subject, self.names, self.bytes, self.is_sampled, self.flash, self.bucket);
  }
};

struct MonthlyUsage {
  meta::QuotaSubject subject;
  UsageNames names;
  i64 through = 0;
  ByteSeconds total;
  ByteSeconds sampled;  // the part of `total` that divides as `flash` to `bucket`
  ByteSeconds flash, bucket;
  static auto fields(auto& self) {
    return field_list(self.subject, self.names, self.through, self.total, self.sampled, self.flash,
                      self.bucket);
  }
};

// Charges the readings for a period within one month. No subject is charged twice for any second, so this may
// be repeated, and senders may race.
struct RecordUsage {
  static constexpr u16 kKind = 0x04a8;
  using Reply = meta::Nothing;
  i64 from = 0, to = 0;
  std::vector<UsageReading> readings;
  bool is_last = false;  // of this period
  static auto fields(auto& self) { return field_list(self.from, self.to, self.readings, self.is_last); }
};

struct ReadUsage {  // query
  static constexpr u16 kKind = 0x04a9;
  struct Reply {
    i64 through = 0;                 // the end of the last complete period; 0: there is none
    u64 covered_seconds = 0;         // of the month
    std::vector<MonthlyUsage> rows;  // ordered by subject; none at the end
    static auto fields(auto& self) { return field_list(self.through, self.covered_seconds, self.rows); }
  };
  u32 month = 0;
  meta::QuotaSubject after{meta::QuotaKind{}, {}, 0};
  static auto fields(auto& self) { return field_list(self.month, self.after); }
};

}  // namespace claudefs::events
