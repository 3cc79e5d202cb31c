// An in-memory DuckDB database. Only worker processes load the library.
#pragma once

#include <string>
#include <vector>

#include "base/ids.h"
#include "base/result.h"

namespace claudefs::search {

Result<std::string> find_duckdb();  // Errors: not_configured

// SQL literals.
std::string sql_text(std::string_view text);
std::string sql_blob(std::string_view bytes);
std::string sql_list(const std::vector<std::string>& texts);

class Database {
 public:
  using Rows = std::vector<std::vector<std::string>>;
  Database() = default;
  Database(const Database&) = delete;
  ~Database();

  Result<void> open(const std::string& spill_directory);
  // Returns the rows of the last statement, with NULL as an empty string. Errors: invalid_argument.
  Result<Rows> run(const std::string& sql);
  Result<u64> number(const std::string& sql);
  Result<void> write_parquet(const std::string& select, const std::string& path);

 private:
  template <class R, class... Arguments>
  R call(const char* function, Arguments... arguments);

  void* library_ = nullptr;
  void* database_ = nullptr;
  void* connection_ = nullptr;
};

}  // namespace claudefs::search
