// Merges staged changes into a new generation of Parquet files. Unchanged files are hard links.
#include <fcntl.h>
#include <unistd.h>

#include <filesystem>

#include "bootstrap/host.h"
#include "search/detail/database.h"
#include "search/detail/job.h"
#include "search/detail/statements.h"

namespace claudefs::search {
namespace {

namespace fs = std::filesystem;

constexpr u64 kEntriesPerBucket = 250'000;
constexpr u64 kMaxBuckets = 256;
constexpr i64 kDayNs = 86'400'000'000'000;

// A file is created in its directory's shard, so work in one directory changes one bucket.
constexpr const char* kStagingSql = R"(
  SET preserve_insertion_order = false;
  CREATE MACRO bucket_of(inode, buckets) AS (inode >> 44) % buckets;
  CREATE TABLE names AS
    SELECT parent, inode, decode(unhex(coalesce(text, ''))) AS name, unhex(bytes) AS name_bytes,
           arg_max(present, sequence) AS present
    FROM read_csv({}, header = false, auto_detect = false, hive_partitioning = false, columns = {{
      sequence: 'BIGINT', present: 'BOOLEAN', parent: 'UBIGINT', inode: 'UBIGINT', text: 'TEXT',
      bytes: 'TEXT'}})
    GROUP BY parent, inode, text, bytes;
  CREATE TABLE inodes AS
    SELECT * REPLACE (make_timestamp(atime) AS atime, make_timestamp(mtime) AS mtime,
                      make_timestamp(ctime) AS ctime, make_timestamp(btime) AS btime, unhex(acl) AS acl)
    FROM read_csv({}, header = false, auto_detect = false, hive_partitioning = false, columns = {{
      sequence: 'BIGINT', inode: 'UBIGINT', type: 'TEXT', size: 'BIGINT', allocated: 'BIGINT', uid: 'BIGINT',
      gid: 'BIGINT', mode: 'INTEGER', links: 'BIGINT', atime: 'BIGINT', mtime: 'BIGINT', ctime: 'BIGINT',
      btime: 'BIGINT', acl: 'TEXT'}});
  CREATE VIEW no_entries AS
    SELECT * EXCLUDE (present, sequence) FROM names JOIN inodes USING (inode) LIMIT 0)";

// A new name without attributes is left out: its inode is gone already. In order of creation, neighbours
// have similar names and times, so the files are smaller and faster to decompress.
constexpr const char* kMergeSql = R"(
  WITH changed AS (FROM names WHERE {1}),
       latest AS (SELECT * EXCLUDE (sequence) FROM inodes
                  WHERE sequence IN (SELECT max(sequence) FROM inodes WHERE {1} GROUP BY inode)),
       kept AS NOT MATERIALIZED (
         FROM (FROM {0} WHERE {1}) o ANTI JOIN changed c ON o.inode = c.inode AND o.parent = c.parent
           AND o.name = c.name AND o.name_bytes IS NOT DISTINCT FROM c.name_bytes)
  FROM kept ANTI JOIN latest USING (inode)
  UNION ALL
  FROM (SELECT parent, inode, name, name_bytes FROM kept
        UNION ALL SELECT parent, inode, name, name_bytes FROM changed WHERE present)
    JOIN latest USING (inode)
  ORDER BY parent, inode)";

// With one row per inode, not even damaged metadata can make the recursion endless.
constexpr const char* kPathsSql = R"(
  WITH RECURSIVE named AS MATERIALIZED (
    SELECT DISTINCT ON (inode) inode, parent, name, name_bytes, uid, gid, mode, acl
    FROM entries WHERE type = 'directory'),
  tree AS (
    SELECT inode, parent, '' AS path, ''::BLOB AS path_bytes, uid, gid, mode, acl FROM named WHERE parent = 0
    UNION ALL
    SELECT n.inode, n.parent, t.path || '/' || n.name,
           t.path_bytes || '/'::BLOB || coalesce(n.name_bytes, encode(n.name)), n.uid, n.gid, n.mode, n.acl
    FROM named n JOIN tree t ON n.parent = t.inode)
  FROM tree)";

Result<void> write_buckets(Database& database, const Job& job, u32 buckets, const std::string& target) {
  std::vector<std::string> files;
  for (u32 bucket = 0; bucket < buckets; ++bucket) {
    const std::string& file = files.emplace_back(bucket_file(target, bucket));
    fs::create_directories(fs::path(file).parent_path());
    const std::string in_bucket = fmt::format("bucket_of(inode, {}) = {}", buckets, bucket);
    if (job.update->from_scratch) {
      TRY(database.write_parquet(fmt::format(kMergeSql, "no_entries", in_bucket), file));
      continue;
    }
    const std::string old = bucket_file(job.generation(), bucket % job.manifest.buckets);
    TRY_ASSIGN(
        const u64 changes,
        database.number(
            "SELECT count(*) FROM (SELECT inode FROM names UNION ALL SELECT inode FROM inodes) WHERE " +
            in_bucket));
    if (changes == 0 && buckets == job.manifest.buckets) {
      fs::create_hard_link(old, file);
    } else {
      TRY(database.write_parquet(fmt::format(kMergeSql, parquet_table({old}), in_bucket), file));
    }
  }
  TRY(database.run("DROP TABLE names; DROP TABLE inodes; CREATE VIEW entries AS FROM " +
                   parquet_table(files)));
  return {};
}

// One sample a day, which also outlives a rebuild.
Result<void> write_history(Database& database, const Job& job, const std::string& target) {
  const std::string old = job.generation() + kHistoryFile;
  const i64 day = job.update->next.as_of_ns / kDayNs;
  const bool has_old = database.run("SELECT max(COLUMNS(*)) FROM " + parquet_table({old})).has_value();
  if (has_old && day == job.manifest.as_of_ns / kDayNs) {
    fs::create_hard_link(old, target + kHistoryFile);
    return {};
  }
  std::string select = fmt::format(R"(
    SELECT DATE '1970-01-01' + {} AS day, uid, count(*) FILTER (type <> 'directory') AS files,
           sum(allocated)::BIGINT AS allocated
    FROM ({}) GROUP BY uid)",
                                   day, each_inode_once("entries"));
  if (has_old)
    select += fmt::format(" UNION ALL FROM {} WHERE day < DATE '1970-01-01' + {}", parquet_table({old}), day);
  return database.write_parquet(select, target + kHistoryFile);
}

Result<void> publish(const std::string& index, const std::string& target, const Manifest& manifest) {
  for (const fs::directory_entry& entry : fs::recursive_directory_iterator(target)) {
    const int file = ::open(entry.path().c_str(), O_RDONLY);
    if (file < 0 || ::fsync(file) != 0) return fail_errno(errno, entry.path().string());
    ::close(file);
  }
  const Buffer bytes = wire::encode(manifest);
  TRY(bootstrap::write_file(target + "/_manifest",
                            {reinterpret_cast<const char*>(bytes.data()), bytes.size()}));
  fs::remove(index + "/next");
  fs::create_directory_symlink(fs::path(target).filename(), index + "/next");
  fs::rename(index + "/next", index + "/current");
  return bootstrap::sync_directory(index);
}

}  // namespace

Result<Manifest> apply_update(const std::string& directory, const Job& job) {
  const Update& update = *job.update;
  Manifest next = update.next;
  const std::string target = fmt::format("{}/{}", job.index, next.generation);
  fs::remove_all(target);
  Database database;
  TRY(database.open(directory + "/spill"));
  TRY(database.run(
      fmt::format(kStagingSql, sql_text(directory + kStagedNames), sql_text(directory + kStagedInodes))));
  TRY_ASSIGN(const u64 added, database.number("SELECT count(*) FROM names WHERE present"));
  const Manifest old = update.from_scratch ? Manifest() : job.manifest;
  next.buckets = static_cast<u32>(
      std::clamp<u64>(std::bit_ceil((old.entries + added) / kEntriesPerBucket), old.buckets, kMaxBuckets));
  TRY(write_buckets(database, job, next.buckets, target));
  if (update.from_scratch || update.directories_changed) {
    TRY(database.write_parquet(kPathsSql, target + kDirectoriesFile));
  } else {
    fs::create_hard_link(job.generation() + kDirectoriesFile, target + kDirectoriesFile);
  }
  TRY(write_history(database, job, target));
  TRY_ASSIGN(next.entries, database.number("SELECT count(*) FROM entries"));
  TRY(publish(job.index, target, next));
  return next;
}

}  // namespace claudefs::search
