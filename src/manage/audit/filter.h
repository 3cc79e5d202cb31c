// Selects records of an audit log, for `claudefs audit show`.
#pragma once

#include "manage/audit/log.h"

namespace claudefs::manage::audit {

struct Filter {              // what is not set matches all
  std::optional<i64> since;  // when the record was appended, in seconds since 1970
  std::string user;          // a name or a uid
  std::optional<u32> uid;    // of that name on this machine
  std::string path;
  std::string outcome;
  u64 first = 0;  // the lowest sequence number to search
  bool matches(const Line& line) const;
};

// An age such as "12h", a day in UTC, or a time in ISO 8601. Errors: invalid_argument.
Result<i64> parse_since(std::string_view text, i64 now);

// Visits the last `count` matching lines, oldest first.
Task<Result<void>> read_matching(Log log, Filter filter, u64 count, Log::Visit visit);

}  // namespace claudefs::manage::audit
