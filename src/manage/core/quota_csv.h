// The CSV format of `quota import` and `quota report --csv`: docs/quotas.md#import-and-export.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "meta/quota.h"

namespace claudefs::manage {

inline constexpr std::array<const char*, 5> kLimitColumns = {"soft_bytes", "limit_bytes", "soft_inodes",
                                                             "limit_inodes", "grace_days"};
using LimitCells = std::array<i64, kLimitColumns.size()>;  // the grace period is in seconds
LimitCells cells_of(const meta::QuotaLimits& limits);
std::string limit_cell_text(std::size_t column, i64 value);  // exact, such as "100GiB"

struct QuotaCsv {
  struct Row {
    std::size_t line = 0;
    std::string volume;  // may be empty
    meta::QuotaKind kind = meta::QuotaKind::volume;
    bool is_default = false;
    std::string name;  // of a user or group, or the path of a directory
    std::optional<u32> id;
    std::array<std::optional<i64>, kLimitColumns.size()> cells;
  };
  // The subject's own limits after the import; nothing if it has none. `own`: those before.
  std::optional<meta::QuotaLimits> limits_after(const Row& row, const std::optional<meta::QuotaLimits>& own,
                                                const meta::QuotaLimits& defaults) const;

  std::array<bool, kLimitColumns.size()> has_column{};
  std::vector<std::string> unknown_columns;
  std::vector<Row> rows;
};
// Takes decoded text (base/user_text.h). Errors: invalid_argument, with the line.
Result<QuotaCsv> parse_quota_csv(std::string_view text);

// Takes the result of quota_rows(). Leaves out tenants, and directories without a path.
std::string quotas_to_csv(const nlohmann::json& rows);

}  // namespace claudefs::manage
