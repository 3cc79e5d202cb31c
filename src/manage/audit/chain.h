// Checks the lines of an audit log: docs/formats/audit.md.
#pragma once

#include <nlohmann/json.hpp>

#include "meta/audit_log.h"

namespace claudefs::manage::audit {

inline constexpr const char* kExportAction = "audit export";

// One line of JSON that fits into a record. Long values are cut.
std::string encode_record(nlohmann::json record);

struct Line {
  u64 seq = 0;
  i64 time = 0;
  std::string prev, hash;
  nlohmann::json record;
};
// Errors: corrupt, also if the hash does not match.
Result<Line> parse_line(std::string_view text);

class Chain {
 public:
  // Errors: corrupt, naming the edit or gap.
  Result<void> add(std::string_view text);
  // An export ends with a record that says where it begins. Returns the log's name. Errors: corrupt.
  Result<std::string> check_is_whole_export() const;
  u64 first() const { return first_; }  // 0: no line yet
  const Line& last() const { return last_; }

 private:
  u64 first_ = 0;
  Line last_;
};

}  // namespace claudefs::manage::audit
