// DuckDB's binary packages have no header, so this states the signatures of the few C functions that it
// calls.
#include <dlfcn.h>

#include <filesystem>

#include <fmt/format.h>

#include "base/hex.h"
#include "search/detail/database.h"
#include "search/query.h"

namespace claudefs::search {

Result<std::string> find_duckdb() {
  std::error_code error;
  const auto path = std::filesystem::read_symlink("/proc/self/exe", error).parent_path().parent_path() /
                    "lib/claudefs/libduckdb.so";
  if (std::filesystem::exists(path, error)) return path.string();
  return fail(Errc::not_configured,
              fmt::format("{} is missing: reinstall the package, or run tools/setup in a source tree",
                          path.string()));
}

std::string sql_text(std::string_view text) {
  std::string out = "'";
  for (const char c : escape_invalid_utf8(text)) out.append(c == '\'' ? 2 : 1, c);
  return out + "'";
}

std::string sql_blob(std::string_view bytes) { return "unhex('" + hex_text(as_bytes(bytes)) + "')"; }

std::string sql_list(const std::vector<std::string>& texts) {
  std::string out;
  for (const std::string& text : texts) out += (out.empty() ? "" : ", ") + sql_text(text);
  return "[" + out + "]";
}

template <class R, class... Arguments>
R Database::call(const char* function, Arguments... arguments) {
  void* const address = ::dlsym(library_, function);
  CFS_CHECK(address != nullptr);
  return reinterpret_cast<R (*)(Arguments...)>(address)(arguments...);
}

Database::~Database() {
  if (connection_ != nullptr) call<void>("duckdb_disconnect", &connection_);
  if (database_ != nullptr) call<void>("duckdb_close", &database_);
}

Result<void> Database::open(const std::string& spill_directory) {
  TRY_ASSIGN(const std::string path, find_duckdb());
  library_ = ::dlopen(path.c_str(), RTLD_LAZY | RTLD_LOCAL);
  if (library_ == nullptr) return fail(Errc::not_configured, ::dlerror());
  const std::pair<const char*, const char*> settings[] = {{"threads", "2"},
                                                          {"memory_limit", "512MiB"},
                                                          {"temp_directory", spill_directory.c_str()},
                                                          {"autoinstall_known_extensions", "false"},
                                                          {"autoload_known_extensions", "false"}};
  void* config = nullptr;
  bool failed = call<int>("duckdb_create_config", &config) != 0;
  for (const auto& [name, value] : settings)
    failed = failed || call<int>("duckdb_set_config", config, name, value) != 0;
  failed = failed ||
           call<int>("duckdb_open_ext", ":memory:", &database_, config, static_cast<char**>(nullptr)) != 0 ||
           call<int>("duckdb_connect", database_, &connection_) != 0;
  call<void>("duckdb_destroy_config", &config);
  if (failed) return fail(Errc::io_error, "DuckDB does not start");
  return {};
}

Result<Database::Rows> Database::run(const std::string& sql) {
  if (sql.contains('\0')) return fail(Errc::invalid_argument, "a query cannot contain a NUL byte");
  std::array<u64, 6> result{};  // duckdb_result
  Result<Rows> rows;
  if (call<int>("duckdb_query", connection_, sql.c_str(), &result) != 0) {
    const std::string error = call<const char*>("duckdb_result_error", &result);
    // The rest quotes our statement around the user's.
    rows =
        fail(Errc::invalid_argument, error.substr(0, std::min<std::size_t>(error.find("\n\nLINE "), 2000)));
  } else {
    rows->resize(call<u64>("duckdb_row_count", &result));
    const u64 columns = call<u64>("duckdb_column_count", &result);
    for (u64 row = 0; row < rows->size(); ++row)
      for (u64 column = 0; column < columns; ++column) {
        char* const cell = call<char*>("duckdb_value_varchar", &result, column, row);
        (*rows)[row].emplace_back(cell == nullptr ? "" : cell);
        call<void>("duckdb_free", cell);
      }
  }
  call<void>("duckdb_destroy_result", &result);
  return rows;
}

Result<u64> Database::number(const std::string& sql) {
  TRY_ASSIGN(const Rows rows, run(sql));
  return std::stoull(rows.at(0).at(0));
}

Result<void> Database::write_parquet(const std::string& select, const std::string& path) {
  TRY(run(fmt::format("COPY ({}) TO {} (FORMAT parquet, COMPRESSION zstd)", select, sql_text(path))));
  return {};
}

}  // namespace claudefs::search
