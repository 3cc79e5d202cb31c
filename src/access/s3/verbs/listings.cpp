#include <algorithm>
#include <span>

#include "access/s3/detail/directories.h"
#include "access/s3/detail/history.h"
#include "access/s3/detail/key_walk.h"
#include "access/s3/detail/text.h"
#include "access/s3/detail/uploads.h"
#include "access/s3/verbs/verbs.h"
#include "base/percent_encode.h"

namespace claudefs::access::s3 {
namespace {

constexpr u64 kMaxPageKeys = 1000;
constexpr char kSequenceSeparator = '_';  // in a version marker
constexpr runtime::Duration kListingRemembered = std::chrono::hours(24);

struct ListRow {
  std::string key;
  std::optional<Object> object;  // empty: a common prefix
  bool is_latest = true;
  u64 sequence = 0;  // older versions have lower ones
  bool is_readable = true;
};

// What the three listings have in common.
struct ListQuery {
  KeyFilter filter;
  u64 max_keys = 0;
  bool is_url_encoded = false;
  std::string marker;
  bool with_history = false;
  std::string version_marker;
  std::optional<u64> sequence_marker;  // which still works after that version has been deleted
  Freshness freshness;

  std::string encoded(std::string_view key) const {
    return is_url_encoded ? percent_encode(key, "/") : std::string(key);
  }
  // Tells a request that continues a listing from one that only begins at the same key.
  std::string cursor(const Call& call, std::string_view last) const {
    return fmt::format("{} {} {} {} {}", call.access_key.name, call.bucket_name, with_history,
                       percent_encode(filter.prefix + '\0' + filter.delimiter, "/"), last);
  }
};

struct ListPage {
  std::vector<ListRow> rows;
  bool is_truncated = false;
};

Result<ListQuery> parse_list_query(const Call& call, std::string_view max_parameter) {
  ListQuery query{.filter = {call.parameter("prefix"), call.parameter("delimiter")}};
  TRY_ASSIGN(query.max_keys, call.number(max_parameter, kMaxPageKeys));
  query.max_keys = std::min(query.max_keys, kMaxPageKeys);
  const std::string encoding = call.parameter("encoding-type");
  if (!encoding.empty() && encoding != "url") return invalid_argument("encoding-type must be url");
  query.is_url_encoded = !encoding.empty();
  query.freshness = {call.context.env.now(), call.context.env.now()};
  return query;
}

// The sequence number below which the marker's key continues.
Result<u64> marked_sequence(const ListQuery& query, const History& history,
                            const std::optional<Object>& current) {
  if (query.sequence_marker) return *query.sequence_marker;
  if (current && current->version() == query.version_marker) return history.last_sequence() + 1;
  if (const std::optional<ArchivedVersion> marked = history.find(query.version_marker))
    return marked->position;
  if (history.versions().empty()) return 0;
  // Starting over would make a job that keeps the newest versions delete them.
  return invalid_argument(
      "the marked version no longer exists; continue with a listing's NextVersionIdMarker");
}

Task<Result<void>> add_history_rows(const OpenBucket& bucket, const ListQuery& query, const Location& at,
                                    std::vector<ListRow>& rows) {
  const std::optional<Object> current = rows.empty() ? std::nullopt : rows.front().object;
  const History history = co_await History::load(bucket, at, current);
  const std::vector<ArchivedVersion>& versions = history.versions();
  if (current) {
    const u64 own = history.current_sequence().value_or(0);
    rows.front().sequence =
        own > (versions.empty() ? 0 : versions.front().position) ? own : history.last_sequence() + 1;
  }
  u64 below = UINT64_MAX;
  if (at.key == query.marker) {
    below = co_await marked_sequence(query, history, current);
    // An older version becomes current when all newer ones are deleted, and is then still to be listed.
    const bool is_older = history.current_sequence().value_or(UINT64_MAX) < below;
    if (current && (!is_older || current->version() == query.version_marker)) rows.clear();
  }
  for (auto next = versions.begin(); next != versions.end() && rows.size() <= query.max_keys; ++next) {
    if (next->position >= below) continue;
    const bool is_latest = !current && next == versions.begin() && next->is_delete_marker;
    auto version = co_await history.load_version(*next);
    rows.push_back({at.key, std::move(version), is_latest, next->position});
  }
  co_return Result<void>();
}

// An MD5 would tell about content that the caller cannot read.
Task<void> hide_unreadable_etag(const OpenBucket& bucket, ListRow& row) {
  const Result<void> readable = co_await bucket.check_access(row.object->inode, meta::kMayRead).result();
  row.is_readable = readable.has_value();
  if (!readable) row.object->record.content.etag = synthetic_etag(row.object->inode);
}

Task<Result<std::vector<ListRow>>> try_rows_of(const OpenBucket& bucket, const ListQuery& query,
                                               std::string key, const Location* directory) {
  std::vector<ListRow> rows;
  const Location at = co_await locate(bucket, key, directory);
  if (std::optional<Object> current = co_await current_object(bucket, at))
    rows.push_back({key, std::move(current)});
  if (query.with_history) co_await add_history_rows(bucket, query, at, rows);
  for (ListRow& row : rows) co_await hide_unreadable_etag(bucket, row);
  co_return rows;
}

// A directory may have lost all its keys, and stay for its permissions.
Task<Result<bool>> prefix_has_keys(const OpenBucket& bucket, const ListQuery& query, std::string prefix,
                                   const Location* directory) {
  if (!prefix.ends_with('/')) co_return true;
  const Location at = co_await locate(bucket, std::move(prefix), directory);
  if (at.has_parents() && co_await holds_keys(bucket, at.directories.back())) co_return true;
  if (!query.with_history) co_return false;
  const Mirror mirror = co_await find_mirror(bucket, at);
  co_return mirror.directories.size() > at.parents.size() && has_subdirectories(mirror.directories.back());
}

Task<Result<std::vector<ListRow>>> rows_of(const OpenBucket& bucket, const ListQuery& query, ListedKey listed,
                                           const Location* directory) {
  if (listed.is_prefix) {
    const Result<bool> has_keys = co_await prefix_has_keys(bucket, query, listed.key, directory).result();
    co_await ignoring(has_keys, Errc::access_denied, Errc::stale, Errc::not_found);
    co_return std::vector<ListRow>(has_keys.value_or(true) ? 1 : 0, ListRow{listed.key});
  }
  for (int attempt = 1;; ++attempt) {
    Result<std::vector<ListRow>> rows =
        co_await try_rows_of(bucket, query, listed.key, std::exchange(directory, nullptr)).result();
    if (failed_with(rows, Errc::access_denied)) co_return std::vector<ListRow>();
    if (!failed_with(rows, Errc::stale) || attempt == 8) co_return rows;
  }
}

// The walk has checked the rights to the file's directory.
Task<Result<std::vector<ListRow>>> rows_of_file(const OpenBucket& bucket, const ListQuery& query,
                                                std::string key, Inode file) {
  Result<Object> object = co_await load_object(bucket.files(), std::move(file)).result();
  if (!object) co_return co_await rows_of(bucket, query, {std::move(key)}, nullptr).result();
  std::vector<ListRow> rows;
  rows.push_back({std::move(key), std::move(*object)});
  co_await hide_unreadable_etag(bucket, rows.back());
  co_return rows;
}

// Files whose inodes the walk knows are fetched together. Only the other keys are looked up.
Task<Result<std::vector<ListRow>>> rows_of_keys(const OpenBucket& bucket, const ListQuery& query,
                                                std::vector<ListedKey> keys) {
  client::FileSystem& files = bucket.files();
  std::vector<InodeId> inodes(keys.size());
  if (!query.with_history) std::ranges::transform(keys, inodes.begin(), &ListedKey::file);
  std::vector<std::optional<client::LeasedFile>> leased = co_await files.leased_files(inodes);
  NearbyDirectories directories;
  std::vector<ListRow> rows;
  std::vector<Task<Result<std::vector<ListRow>>>> lookups;
  rows.reserve(keys.size());
  for (std::size_t i = 0; i < keys.size(); ++i) {
    if (inodes[i] != InodeId{}) bucket.context.note_cached(files, inodes[i]);
    std::optional<client::LeasedFile>& file = leased[i];
    if (!file || file->inode.nlink == 0) {
      const Location* directory = co_await directories.of(bucket, keys[i]);
      lookups.push_back(rows_of(bucket, query, std::move(keys[i]), directory));
    } else if (file->may_have_xattrs) {
      lookups.push_back(rows_of_file(bucket, query, std::move(keys[i].key), std::move(file->inode)));
    } else {
      rows.push_back({std::move(keys[i].key), object_of(files, std::move(file->inode), {})});
    }
  }
  const auto complete = std::ssize(rows);
  for (auto& found : co_await run_batched(bucket.context.env, std::move(lookups)))
    for (ListRow& row : co_await std::move(found)) rows.push_back(std::move(row));
  std::ranges::inplace_merge(rows, rows.begin() + complete, {}, &ListRow::key);
  co_return rows;
}

// More than a page, unless the listing ends.
Task<Result<std::vector<ListRow>>> read_rows(const OpenBucket& bucket, const ListQuery& query) {
  const bool inside_key = !query.version_marker.empty() && !query.filter.common_prefix_of(query.marker);
  std::string lowest = inside_key ? query.marker : query.filter.successor(query.marker);
  std::vector<ListRow> rows;
  for (bool more = true; more && rows.size() <= query.max_keys;) {
    // Any key may have a page of versions, so these come in small batches.
    const std::size_t count =
        std::clamp<u64>(query.max_keys + 1 - rows.size(), 4, query.with_history ? 32 : kMaxPageKeys + 1);
    const std::vector<ListedKey> keys =
        co_await walk_keys(bucket, query.filter, query.freshness, lowest, count, query.with_history);
    for (ListRow& row : co_await rows_of_keys(bucket, query, keys)) rows.push_back(std::move(row));
    more = keys.size() == count;
    if (more) lowest = query.filter.successor(keys.back().key);
  }
  co_return rows;
}

// Each key gets the rows of the user who sees more of it.
std::vector<ListRow> merge_rows(std::span<ListRow> own, std::span<ListRow> granted) {
  const auto take = [](std::span<ListRow>& rows, const std::string& key) {
    const auto count = std::ranges::upper_bound(rows, key, {}, &ListRow::key) - rows.begin();
    return std::exchange(rows, rows.subspan(count)).first(count);
  };
  const auto visible = [](std::span<ListRow> rows) {
    return std::pair(rows.size(), std::ranges::count(rows, true, &ListRow::is_readable));
  };
  std::vector<ListRow> merged;
  while (!own.empty() || !granted.empty()) {
    const bool own_is_next = granted.empty() || (!own.empty() && own.front().key < granted.front().key);
    const std::string key = (own_is_next ? own : granted).front().key;
    const std::span<ListRow> first = take(own, key), second = take(granted, key);
    std::ranges::move(visible(first) >= visible(second) ? first : second, std::back_inserter(merged));
  }
  return merged;
}

Task<Result<ListPage>> read_page(const Call& call, ListQuery query) {
  Context& context = call.context;
  if (const runtime::Instant* began = context.listings.find(query.cursor(call, query.marker));
      began != nullptr && !call.request.query.contains("list-type") &&
      context.env.now() - *began < kListingRemembered)
    query.freshness.listing = *began;
  ListPage page;
  page.rows = co_await read_rows(*call.bucket, query);
  if (call.bucket->lists_as_author) {
    const OpenBucket as_author = call.bucket->on_behalf_of(call.bucket->record.policy_author);
    Result<std::vector<ListRow>> granted = co_await read_rows(as_author, query).result();
    co_await ignoring(granted, Errc::access_denied);
    if (granted) page.rows = merge_rows(page.rows, *granted);
  }
  page.is_truncated = query.max_keys != 0 && page.rows.size() > query.max_keys;
  page.rows.resize(std::min<u64>(page.rows.size(), query.max_keys));
  context.listings.erase(query.cursor(call, query.marker));
  if (page.is_truncated && !call.request.query.contains("list-type")) {
    const std::string cursor = query.cursor(call, page.rows.back().key);
    context.listings.put(cursor, query.freshness.listing, cursor.size() + 128);
  }
  co_return page;
}

// A token is the last key, and the time when the listing began, which any gateway can use.
std::string continuation_token(runtime::Env& env, const ListQuery& query, const std::string& last) {
  return fmt::format("{}.{}", env.wall_now().ns - (env.now() - query.freshness.listing).count(),
                     to_hex(last));
}

Result<void> apply_continuation_token(runtime::Env& env, std::string_view token, ListQuery& query) {
  const std::vector<std::string_view> parts = split(token, '.');
  const std::optional<u64> began = parse_number(parts.front());
  const std::optional<std::string> last = from_hex(parts.back());
  if (parts.size() != 2 || !began || *began > INT64_MAX || !last)
    return invalid_argument("the continuation token is not one that a listing returned");
  query.marker = *last;
  const runtime::Duration age(env.wall_now().ns - static_cast<i64>(*began));
  if (age > runtime::Duration(0)) query.freshness.listing = env.now() - age;
  return {};
}

void add_rows(XmlWriter& xml, const ListQuery& query, const ListPage& page, bool with_owner) {
  xml.add("MaxKeys", query.max_keys).add_if_set("Delimiter", query.encoded(query.filter.delimiter));
  xml.add_flag("IsTruncated", page.is_truncated)
      .add_if_set("EncodingType", query.is_url_encoded ? "url" : "");
  for (const ListRow& row : page.rows) {
    if (!row.object) continue;
    const Object& object = *row.object;
    xml.open(!query.with_history ? "Contents" : object.is_delete_marker ? "DeleteMarker" : "Version");
    xml.add("Key", query.encoded(row.key));
    if (query.with_history) xml.add("VersionId", object.version()).add_flag("IsLatest", row.is_latest);
    xml.add("LastModified", iso_date(object.inode.modified.seconds));
    if (!object.is_delete_marker)
      xml.add("ETag", in_quotes(object.record.content.etag))
          .add("Size", object.size())
          .add("StorageClass", "STANDARD");
    if (with_owner) add_owner(xml, "Owner", object.inode.uid);
    xml.close();
  }
  for (const ListRow& row : page.rows)
    if (!row.object) xml.open("CommonPrefixes").add("Prefix", query.encoded(row.key)).close();
}

Reply list_objects_v2(const Call& call, ListQuery query) {
  const std::string token = call.parameter("continuation-token");
  query.marker = call.parameter("start-after");
  XmlWriter xml("ListBucketResult");
  xml.add("Name", call.bucket_name).add("Prefix", query.encoded(query.filter.prefix));
  xml.add_if_set("StartAfter", query.encoded(query.marker));
  if (call.request.query.contains("continuation-token")) xml.add("ContinuationToken", token);
  if (!token.empty()) co_await apply_continuation_token(call.context.env, token, query);
  const ListPage page = co_await read_page(call, query);
  if (page.is_truncated)
    xml.add("NextContinuationToken", continuation_token(call.context.env, query, page.rows.back().key));
  add_rows(xml.add("KeyCount", page.rows.size()), query, page, call.parameter("fetch-owner") == "true");
  co_return xml.finish();
}

// Those that the caller may see, by key and then by age.
Task<Result<std::vector<Upload>>> find_uploads(const OpenBucket& bucket, std::string prefix) {
  std::vector<Task<Result<std::optional<Upload>>>> lookups;
  for (const std::string& id : co_await upload_ids(bucket)) lookups.push_back(find_upload(bucket, id));
  std::vector<Upload> uploads;
  for (auto& found : co_await run_batched(bucket.context.env, std::move(lookups))) {
    std::optional<Upload> upload = co_await std::move(found);
    if (upload && upload->record.key.starts_with(prefix)) uploads.push_back(std::move(*upload));
  }
  std::ranges::sort(uploads, {}, [](const Upload& upload) { return std::tie(upload.record.key, upload.id); });
  co_return uploads;
}

}  // namespace

Reply list_objects(Call& call) {
  ListQuery query = co_await parse_list_query(call, "max-keys");
  if (call.parameter("list-type") == "2") co_return co_await list_objects_v2(call, std::move(query));
  query.marker = call.parameter("marker");
  const ListPage page = co_await read_page(call, query);
  XmlWriter xml("ListBucketResult");
  xml.add("Name", call.bucket_name).add("Prefix", query.filter.prefix);  // S3 does not encode it here
  xml.add("Marker", query.encoded(query.marker));
  if (page.is_truncated) xml.add("NextMarker", query.encoded(page.rows.back().key));
  add_rows(xml, query, page, true);
  co_return xml.finish();
}

Reply list_object_versions(Call& call) {
  ListQuery query = co_await parse_list_query(call, "max-keys");
  query.with_history = true;
  query.marker = call.parameter("key-marker");
  const std::string marker = call.parameter("version-id-marker");
  query.version_marker = marker.substr(0, marker.find(kSequenceSeparator));
  if (marker != query.version_marker)
    query.sequence_marker = parse_number(marker.substr(query.version_marker.size() + 1));
  const ListPage page = co_await read_page(call, query);
  XmlWriter xml("ListVersionsResult");
  xml.add("Name", call.bucket_name).add("Prefix", query.encoded(query.filter.prefix));
  xml.add("KeyMarker", query.encoded(query.marker)).add("VersionIdMarker", marker);
  if (page.is_truncated) {
    const ListRow& last = page.rows.back();
    xml.add("NextKeyMarker", query.encoded(last.key));
    const bool is_versioned = call.bucket->record.versioning != Versioning::off;
    if (last.object)
      xml.add("NextVersionIdMarker",
              last.object->version() +
                  (is_versioned ? fmt::format("{}{}", kSequenceSeparator, last.sequence) : ""));
  }
  add_rows(xml, query, page, true);
  co_return xml.finish();
}

Reply list_multipart_uploads(Call& call) {
  co_await check_bucket_readable(call);
  const ListQuery query = co_await parse_list_query(call, "max-uploads");
  std::string last_key = call.parameter("key-marker"), last_id = call.parameter("upload-id-marker");
  XmlWriter xml("ListMultipartUploadsResult");
  xml.add("Bucket", call.bucket_name)
      .add("KeyMarker", query.encoded(last_key))
      .add("UploadIdMarker", last_id);
  xml.add("Prefix", query.encoded(query.filter.prefix)).add("MaxUploads", query.max_keys);
  xml.add_if_set("Delimiter", query.encoded(query.filter.delimiter));
  xml.add_if_set("EncodingType", query.is_url_encoded ? "url" : "");
  u64 count = 0;
  for (const Upload& upload : co_await find_uploads(*call.bucket, query.filter.prefix)) {
    const std::optional<std::string> common = query.filter.common_prefix_of(upload.record.key);
    const std::string key = common.value_or(upload.record.key);
    if (key < last_key || (key == last_key && (common || last_id.empty() || upload.id <= last_id))) continue;
    if (++count > query.max_keys) break;
    last_key = key;
    last_id = common ? "" : upload.id;
    if (common) {
      xml.open("CommonPrefixes").add("Prefix", query.encoded(key)).close();
      continue;
    }
    xml.open("Upload").add("Key", query.encoded(key)).add("UploadId", upload.id);
    for (const char* role : {"Initiator", "Owner"}) add_owner(xml, role, upload.directory.uid);
    xml.add("StorageClass", "STANDARD").add("Initiated", iso_date(upload.directory.born.seconds)).close();
  }
  xml.add("NextKeyMarker", query.encoded(last_key)).add("NextUploadIdMarker", last_id);
  co_return xml.add_flag("IsTruncated", query.max_keys != 0 && count > query.max_keys).finish();
}

}  // namespace claudefs::access::s3
