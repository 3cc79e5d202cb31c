#include "search/detail/statements.h"

#include <ranges>

#include <fmt/format.h>

#include "search/detail/database.h"
#include "search/detail/glob.h"

namespace claudefs::search {
namespace {

constexpr const char* kSums = "count(*) AS files, sum(size) AS size, sum(allocated) AS allocated";

std::string days_ago(u32 days) {
  days = std::min<u32>(days, 1'000'000);  // before any file's time, and far from an overflow
  return fmt::format("make_timestamp(epoch_us(now()) - {}::BIGINT * 86400000000)", days);
}

// Text that every match contains. Looking for it first is several times faster than the regex alone.
std::string_view longest_literal(std::string_view glob) {
  glob = glob.substr(0, glob.find_first_of("[\\"));
  std::string_view longest;
  while (!glob.empty()) {
    const std::string_view literal = glob.substr(0, glob.find_first_of("*?"));
    if (literal.size() > longest.size()) longest = literal;
    glob.remove_prefix(std::min(glob.size(), literal.size() + 1));
  }
  return longest;
}

Result<std::string> find_statement(const Query& query) {
  std::string sql =
      "SELECT path, type, size, uid, mtime, path_bytes FROM files WHERE parent IN (SELECT inode FROM "
      "subtree)";
  if (!query.name.empty()) {
    TRY_ASSIGN(const std::string regex, glob_to_regex(query.name));
    sql += fmt::format(" AND contains(name, {}) AND regexp_full_match(name, {})",
                       sql_text(longest_literal(query.name)), sql_text(regex));
  }
  if (!query.type.empty()) sql += " AND type = " + sql_text(query.type);
  if (query.uid) sql += fmt::format(" AND uid = {}", *query.uid);
  if (query.gid) sql += fmt::format(" AND gid = {}", *query.gid);
  if (query.min_size) sql += fmt::format(" AND size >= {}", *query.min_size);
  if (query.days) sql += " AND mtime < " + days_ago(*query.days);
  return sql;
}

// The index's times are never later than the files', so this misses none. The S3 gateway expires its own
// files: versions, and parts of uploads.
std::string unused_statement(const Query& query) {
  return fmt::format(R"(
    SELECT inode, parent, links, path_bytes FROM files
    WHERE type = 'file' AND greatest(atime, mtime, ctime) < make_timestamp(epoch_us(now()) - {}::BIGINT * 1000000)
      AND parent IN (SELECT inode FROM subtree WHERE NOT contains(path || '/', '/.claudefs-s3/')) {})",
                     std::min<u64>(query.unused_seconds, UINT32_MAX),
                     query.uid ? fmt::format("AND uid = {}", *query.uid) : "");
}

// Each directory's own sums count for all its ancestors between the two levels.
std::string du_statement(u64 top_level, u64 bottom_level) {
  return fmt::format(R"(
    SELECT '/' || coalesce(array_to_string(parts[2:level], '/'), '') AS path,
           coalesce(sum(files), 0) AS files, coalesce(sum(size), 0) AS size,
           coalesce(sum(allocated), 0) AS allocated
    FROM (SELECT *, unnest(generate_series({}, least({}, len(parts)))) AS level
          FROM (SELECT inode, string_split(path, '/') AS parts FROM subtree) d
          LEFT JOIN (SELECT parent, {} FROM counted GROUP BY parent) s ON s.parent = d.inode)
    GROUP BY 1 ORDER BY 4 DESC, 1)",
                     top_level, bottom_level, kSums);
}

std::string by_directory(const std::string& condition) {
  return fmt::format(R"(
    SELECT if(path = '', '/', path) AS path, files, size, allocated
    FROM (SELECT parent, {} FROM counted WHERE {} GROUP BY parent) s JOIN subtree d ON s.parent = d.inode
    ORDER BY allocated DESC, path)",
                     kSums, condition);
}

// A day without changes has no sample, so the base is the last one before the period, or else the first.
std::string growth_statement(u32 days) {
  return fmt::format(R"(
    , base AS (SELECT coalesce(max(day) FILTER (day <= {}), min(day)) AS day FROM history)
    SELECT uid, (FROM base) AS since, coalesce(n.files, 0) - coalesce(h.files, 0) AS files,
           coalesce(n.allocated, 0) - coalesce(h.allocated, 0) AS allocated
    FROM (SELECT uid, {} FROM counted GROUP BY uid) n
    FULL JOIN (FROM history WHERE day = (FROM base)) h USING (uid)
    WHERE has_history(uid) ORDER BY 4 DESC, uid)",
                     days_ago(days), kSums);
}

}  // namespace

std::string parquet_table(const std::vector<std::string>& files) {
  return fmt::format("read_parquet({}, hive_partitioning = false)", sql_list(files));
}

std::string each_inode_once(std::string_view table) {
  return fmt::format(R"(
    FROM {0} WHERE links <= 1
    UNION ALL (FROM {0} WHERE links > 1 QUALIFY row_number() OVER (PARTITION BY inode ORDER BY parent) = 1))",
                     table);
}

std::string directory_key(std::string_view path) {
  std::string key;
  for (const auto part : std::views::split(path, '/')) {
    const std::string name(part.begin(), part.end());
    if (name == "..")
      key.resize(key.empty() ? 0 : key.rfind('/'));
    else if (!name.empty() && name != ".")
      key += '/' + name;
  }
  return key;
}

Result<std::string> statement_for(const Query& query) {
  if (std::ranges::count(kTypeNames, query.type) == 0)
    return fail(Errc::invalid_argument,
                "the type is one of file, directory, symlink, fifo, socket, character and block");
  const std::string top = directory_key(query.path);
  const std::string with = fmt::format(R"(
    WITH subtree AS (FROM directories WHERE path_bytes = {} OR (path_bytes > {} AND path_bytes < {})),
         below AS NOT MATERIALIZED (
           FROM entries WHERE type <> 'directory' AND parent IN (SELECT inode FROM subtree)),
         counted AS ({}) )",
                                       sql_blob(top), sql_blob(top + '/'),
                                       sql_blob(top + static_cast<char>('/' + 1)), each_inode_once("below"));
  const auto level = static_cast<u64>(std::ranges::count(top, '/')) + 1;
  switch (query.kind) {
    case QueryKind::find_in_group:
      if (!query.gid)
        return fail(
            Errc::unsupported,
            "the mount's release cannot search by group: run `claudefs mount --replace`, or give --volume");
      [[fallthrough]];
    case QueryKind::find: {
      TRY_ASSIGN(const std::string select, find_statement(query));
      return with + select;
    }
    case QueryKind::du:
      return with + du_statement(level, level + query.depth);
    case QueryKind::users:
      return with + fmt::format("SELECT uid, {} FROM counted GROUP BY uid ORDER BY 4 DESC, uid", kSums);
    case QueryKind::groups:
      return with + fmt::format("SELECT gid, {} FROM counted GROUP BY gid ORDER BY 4 DESC, gid", kSums);
    case QueryKind::unused:
      return with + unused_statement(query);
    case QueryKind::directories:
      return with + by_directory("true");
    case QueryKind::stale:
      return with + by_directory("greatest(atime, mtime) < " + days_ago(query.days.value_or(180)));
    case QueryKind::growth:
      if (!top.empty())
        return fail(Errc::invalid_argument, "growth is recorded for whole volumes: give the volume's root");
      return with + growth_statement(query.days.value_or(30));
    default:
      return fail(Errc::invalid_argument, "this node does not know that kind of query; upgrade it");
  }
}

}  // namespace claudefs::search
