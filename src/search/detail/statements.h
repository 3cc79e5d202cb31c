// The SQL behind find, du and the reports. It reads the views `entries`, `directories`, `files` and
// `history`.
#pragma once

#include "search/query.h"

namespace claudefs::search {

inline constexpr const char* kDirectoriesFile = "/directories.parquet";
inline constexpr const char* kHistoryFile = "/history.parquet";

std::string parquet_table(const std::vector<std::string>& files);
// Keeps one name of each file with hard links.
std::string each_inode_once(std::string_view table);
// Returns "" for the root, else a path like "/a/b".
std::string directory_key(std::string_view path);
// Not for QueryKind::sql. Errors: invalid_argument.
Result<std::string> statement_for(const Query& query);

}  // namespace claudefs::search
