// Runs one query with the caller's permissions: docs/architecture/search.md#confinement.
#include "meta/acl.h"
#include "search/detail/database.h"
#include "search/detail/job.h"
#include "search/detail/statements.h"

namespace claudefs::search {
namespace {

struct Tables {
  std::vector<std::string> entries;
  std::string directories, history;
};

constexpr const char* kViewsSql = R"(
  SET max_temp_directory_size = '4GiB';
  CREATE MACRO has_history(owner) AS {3} IN (0, owner);
  CREATE VIEW entries AS FROM {0};
  CREATE VIEW directories AS FROM {1};
  CREATE VIEW history AS FROM {2} WHERE has_history(uid);
  CREATE VIEW files AS
    SELECT d.path || '/' || e.name AS path, if(d.path = '', '/', d.path) AS directory, e.name,
           regexp_extract(e.name, '.\.([^.]+)$', 1) AS extension, e.* EXCLUDE (name, name_bytes, acl),
           d.path_bytes || '/'::BLOB || coalesce(e.name_bytes, encode(e.name)) AS path_bytes
    FROM entries e JOIN directories d ON e.parent = d.inode)";

// A directory that may be searched but not listed hides its names, except those that the caller owns.
constexpr const char* kListableSql = R"(
  CREATE TABLE listable AS
    WITH RECURSIVE searchable AS MATERIALIZED (
      SELECT d.inode, d.parent, d.uid, r.readable FROM directories d JOIN rights r
        ON d.uid = r.uid AND d.gid = r.gid AND d.mode = r.mode AND coalesce(d.acl, ''::BLOB) = r.acl),
    reached AS (FROM searchable WHERE parent = 0
                UNION ALL SELECT s.* FROM searchable s JOIN reached r ON s.parent = r.inode
                          WHERE r.readable OR s.uid = {})
    FROM directories WHERE inode IN (SELECT inode FROM reached WHERE readable);
  CREATE OR REPLACE VIEW directories AS FROM listable;
  CREATE OR REPLACE VIEW entries AS FROM {} WHERE parent IN (SELECT inode FROM listable))";

Result<void> open_views(Database& database, const std::string& spill, const Tables& tables, u32 uid) {
  TRY(database.open(spill));
  TRY(database.run(fmt::format(kViewsSql, parquet_table(tables.entries), parquet_table({tables.directories}),
                               parquet_table({tables.history}), uid)));
  return {};
}

// The file system's own check decides, once for each distinct owner, mode and ACL.
Result<void> restrict_views(Database& database, const Tables& tables, const meta::Caller& caller) {
  TRY_ASSIGN(const Database::Rows kinds,
             database.run("SELECT DISTINCT uid, gid, mode, acl::TEXT FROM directories"));
  std::string values = "(NULL, NULL, NULL, NULL, NULL)";  // matches nothing
  for (const std::vector<std::string>& kind : kinds) {
    const std::optional<std::string> acl =
        kind[3].empty() ? std::nullopt : std::optional(blob_bytes(kind[3]));
    const meta::Inode inode{.type = meta::FileType::directory,
                            .mode = static_cast<u16>(std::stoul(kind[2])),
                            .uid = static_cast<u32>(std::stoul(kind[0])),
                            .gid = static_cast<u32>(std::stoul(kind[1])),
                            .flags = acl ? u32{meta::kHasAccessAcl} : 0};
    if (meta::allows(inode, acl, caller, meta::kMayExecute))
      values += fmt::format(", ({}, {}, {}, {}, {})", inode.uid, inode.gid, inode.mode,
                            sql_blob(acl.value_or("")), meta::allows(inode, acl, caller, meta::kMayRead));
  }
  TRY(database.run("CREATE TABLE rights (uid BIGINT, gid BIGINT, mode INTEGER, acl BLOB, readable BOOLEAN)"));
  TRY(database.run("INSERT INTO rights VALUES " + values));
  TRY(database.run(fmt::format(kListableSql, caller.uid, parquet_table(tables.entries))));
  return {};
}

// SQL can read the files behind a view, so a user's SQL gets files that hold nothing else.
Result<Tables> copy_visible(const std::string& directory, const Tables& all, const meta::Caller& caller) {
  Database database;
  TRY(open_views(database, directory + "/filter", all, caller.uid));
  TRY(restrict_views(database, all, caller));
  Tables visible{{directory + "/entries.parquet"}, directory + kDirectoriesFile, directory + kHistoryFile};
  TRY(database.write_parquet("FROM entries", visible.entries[0]));
  TRY(database.write_parquet("FROM directories", visible.directories));
  TRY(database.write_parquet("FROM history", visible.history));
  return visible;
}

Result<std::string> prepare_builtin(Database& database, const Tables& tables, const Job& job) {
  if (job.caller.uid != 0) TRY(restrict_views(database, tables, job.caller));
  const std::string top = directory_key(job.query.path);
  // A path may come back as an earlier answer spelled it, with \xNN. The exact name has priority.
  TRY_ASSIGN(const Database::Rows found,
             database.run(fmt::format("SELECT path_bytes::TEXT FROM directories WHERE path_bytes = {0} OR "
                                      "encode(path) = {0} ORDER BY path_bytes <> {0} LIMIT 1",
                                      sql_blob(top))));
  if (!found.empty()) {
    Query query = job.query;
    query.path = blob_bytes(found[0][0]);
    return statement_for(query);
  }
  return fail(Errc::not_found,
              fmt::format("the index has no directory {}/ that you may list; for a new one, add --fresh",
                          escape_invalid_utf8(top)));
}

}  // namespace

Result<std::vector<Column>> execute_query(const std::string& directory, const Job& job) {
  Tables tables{{}, job.generation() + kDirectoriesFile, job.generation() + kHistoryFile};
  for (u32 bucket = 0; bucket < job.manifest.buckets; ++bucket)
    tables.entries.push_back(bucket_file(job.generation(), bucket));
  if (job.query.kind == QueryKind::sql && job.caller.uid != 0) {
    TRY_ASSIGN(tables, copy_visible(directory, tables, job.caller));
  }
  Database database;
  if (const Result<void> opened = open_views(database, directory + "/spill", tables, job.caller.uid); !opened)
    return fail(Errc::io_error,
                opened.error().text + "; index=off and then index=on rebuilds a damaged index");
  std::string sql = job.query.sql;
  if (job.query.kind != QueryKind::sql) {
    TRY_ASSIGN(sql, prepare_builtin(database, tables, job));
  }
  std::vector<std::string> allowed = tables.entries;
  allowed.insert(allowed.end(), {tables.directories, tables.history, directory + kResultRows});
  TRY(database.run(
      fmt::format("SET allowed_paths = {}; SET enable_external_access = false; SET lock_configuration = true",
                  sql_list(allowed))));
  // query() accepts nothing but one SELECT.
  const std::string from = fmt::format("FROM query({}) {}", sql_text(sql),
                                       job.query.limit == 0 ? "" : fmt::format("LIMIT {}", job.query.limit));
  TRY_ASSIGN(const Database::Rows described, database.run("DESCRIBE " + from));
  std::vector<Column> columns;
  std::string cells;
  for (const std::vector<std::string>& column : described) {
    columns.push_back({column[0], column[1]});
    cells += fmt::format("#{}::TEXT, ", columns.size());
  }
  TRY(database.run(fmt::format("COPY (SELECT [{}] AS r {}) TO {} (FORMAT json)", cells, from,
                               sql_text(directory + kResultRows))));
  return columns;
}

}  // namespace claudefs::search
