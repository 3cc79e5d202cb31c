// Queries on a volume's index: docs/search.md. The messages are in docs/formats/index.md.
#pragma once

#include "cluster/shard_call.h"
#include "meta/operations.h"

namespace claudefs::search {

using runtime::Task;

// On the wire: never renumber.
enum class QueryKind : u8 {
  sql,
  find,
  du,
  users,
  directories,
  stale,
  growth,
  groups,
  find_in_group,  // a kind of its own, because older nodes and mounts would drop the condition
  unused,         // candidates for a purge
};
// Of those that users name.
inline constexpr std::array<std::string_view, 8> kQueryKinds{"sql",         "find",  "du",     "users",
                                                             "directories", "stale", "growth", "groups"};
// By meta::FileType.
inline constexpr std::array<std::string_view, 8> kTypeNames{"",     "file",   "directory", "symlink",
                                                            "fifo", "socket", "character", "block"};

struct Query {
  QueryKind kind = QueryKind::sql;
  std::string sql;
  std::string path;        // of a directory, from the volume's root
  std::string name, type;  // a glob, and one of kTypeNames; empty: any
  std::optional<u32> uid;
  std::optional<u64> min_size;
  std::optional<u32> days;
  u32 depth = 1;
  u64 limit = 0;       // of rows; 0: none
  bool fresh = false;  // first wait until the index has all that is committed
  std::optional<u32> gid;
  u64 unused_seconds = 0;
  static auto fields(auto& self) {
    return field_list(self.kind, self.sql, self.path, self.name, self.type, self.uid, self.min_size,
                      self.days, self.depth, self.limit, self.fresh, self.gid, self.unused_seconds);
  }
};

struct Column {
  std::string name, type;  // DuckDB's
  bool is_numeric() const;
  static auto fields(auto& self) { return field_list(self.name, self.type); }
};

// Where the next page is. Initially zero.
struct Position {
  NodeId node{};
  u64 job = 0;  // secret
  u64 offset = 0;
  static auto fields(auto& self) { return field_list(self.node, self.job, self.offset); }
};

struct ResultPage {
  Position next;
  bool end = false;
  std::vector<Column> columns;  // none while the query waits or runs
  std::string rows;             // for parse_rows()
  u64 age_ms = 0;               // older changes are all in the index
  u64 scanned = 0;              // entries so far, while the query waits for a scan
  static auto fields(auto& self) {
    return field_list(self.next, self.end, self.columns, self.rows, self.age_ms, self.scanned);
  }
};

struct QueryRequest {
  static constexpr u16 kMethod = 0x0263;
  using Reply = ResultPage;
  VolumeId volume{};
  meta::Caller caller;
  Position position;
  Query query;
  static auto fields(auto& self) { return field_list(self.volume, self.caller, self.position, self.query); }
};

// Returns within seconds. Repeat it with the page's position until the end.
// Errors: not_configured (the volume has no index), invalid_argument, not_found, overloaded, unavailable.
Task<Result<ResultPage>> fetch_page(net::Client& rpc, cluster::Router& router, QueryRequest request);

using Row = std::vector<std::optional<std::string>>;
Result<std::vector<Row>> parse_rows(const ResultPage& page);
std::string blob_bytes(std::string_view cell);
// Writes each byte that is not valid UTF-8 as \xNN.
std::string escape_invalid_utf8(std::string_view bytes);
// Text that a spreadsheet would run as a formula gets a leading apostrophe.
std::string csv_field(std::string_view text);

// The node that keeps the volume's index: of those that are up, or of all. nullptr: there is none.
const cluster::NodeView* index_node(const cluster::ClusterMap& map, VolumeId volume, bool only_up = true);

}  // namespace claudefs::search
