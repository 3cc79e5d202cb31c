// The results of queries on the index, for terminals, scripts and the REST API.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "search/query.h"

namespace claudefs::manage {

// By column name. Numbers and booleans keep their type, and all else is text.
nlohmann::json search_row_json(const std::vector<search::Column>& columns, const search::Row& row);

// Prints page by page, so a result may be larger than memory.
struct SearchOutput {
  enum class Format : u8 { table, json, csv, paths, paths0 };
  Result<void> print(const search::ResultPage& page);

  Format format = Format::table;
  bool readable = false;  // the columns are ours, so tables may show sizes with units and users by name
  std::string in_volume, prefix;  // paths begin with the first, and are shown with the second in its place
  std::string title;
  u64 printed_rows = 0;
};

}  // namespace claudefs::manage
