#include "access/s3/detail/history.h"
#include "access/s3/detail/object_lock.h"
#include "access/s3/detail/text.h"
#include "access/s3/verbs/verbs.h"
#include "base/log.h"

namespace claudefs::access::s3 {
namespace {

Task<Result<std::optional<Object>>> find_version(const OpenBucket& bucket, std::string key,
                                                 std::string version) {
  const Location at = co_await locate(bucket, std::move(key));
  std::optional<Object> current = co_await current_object(bucket, at);
  if (current && (version.empty() || version == current->version())) co_return current;
  if (bucket.record.versioning == Versioning::off) co_return std::nullopt;
  if (bucket.reads().proxy() != nullptr) co_return client::needs_main();
  const History history = co_await History::load(bucket, at, std::move(current));
  std::optional<ArchivedVersion> found = history.find(version);
  if (version.empty() && !history.versions().empty() && history.versions().front().is_delete_marker)
    found = history.versions().front();
  if (!found) co_return std::nullopt;
  co_return co_await history.load_version(*found);
}

Result<std::optional<ByteRange>> range_of_part(Call& call, const Object& object) {
  TRY_ASSIGN(u64 number, part_number_of(call));
  if (call.request.headers.contains("range")) return invalid_request("give either Range or partNumber");
  const std::vector<PartRun>& runs = object.record.content.parts;
  if (runs.empty() && number == 1) return std::nullopt;
  u64 count = 0, offset = 0;
  for (const PartRun& run : runs) count += run.count;
  for (const PartRun& run : runs) {
    if (number <= run.count) {
      call.headers.emplace_back("x-amz-mp-parts-count", std::to_string(count));
      return ByteRange{offset + (number - 1) * run.size, run.size};
    }
    number -= run.count;
    offset += run.count * run.size;
  }
  return refuse(400, "InvalidPart", "the object has no such part");
}

Result<std::optional<ByteRange>> requested_range(Call& call, const Object& object) {
  if (call.request.query.contains("partNumber")) return range_of_part(call, object);
  const std::string_view only_if = call.request.header("if-range");
  if (!only_if.empty() && only_if != in_quotes(object.record.content.etag) &&
      parse_http_date(only_if) != object.inode.modified.seconds)
    return std::nullopt;
  auto range = parse_range(call.request.header("range"), object.size());
  if (!range) call.headers.emplace_back("Content-Range", fmt::format("bytes */{}", object.size()));
  return range;
}

Headers object_headers(const Call& call, const Object& object) {
  Pairs stored = object.record.headers;
  stored.emplace("content-type",
                 object.is_directory() ? "application/x-directory" : "application/octet-stream");
  for (const std::string_view name : kStoredHeaders)
    if (const std::string wanted = call.parameter(fmt::format("response-{}", name)); !wanted.empty())
      stored[std::string(name)] = wanted;
  Headers out(stored.begin(), stored.end());
  out.emplace_back("ETag", in_quotes(object.record.content.etag));
  out.emplace_back("Last-Modified", http_date(object.inode.modified.seconds));
  out.emplace_back("Accept-Ranges", "bytes");
  if (!object.record.tags.empty())
    out.emplace_back("x-amz-tagging-count", std::to_string(object.record.tags.size()));
  return out;
}

struct Download {
  Context& context;
  std::string resource;
  FilePtr file;
  ByteRange rest;
};

Task<Result<Buffer>> next_download_block(std::shared_ptr<Download> download) {
  ByteRange& rest = download->rest;
  const Result<Buffer> block =
      co_await read_content(download->context.env, download->file, rest.offset, rest.length).result();
  if (!block) {
    log::warn("s3", "download aborted",
              {log::kv("object", download->resource), log::kv("error", block.error().to_string())});
    co_return block;
  }
  rest = {rest.offset + block->size(), rest.length - block->size()};
  download->context.sent_bytes += block->size();
  co_return block;
}

}  // namespace

Task<Result<Object>> find_readable(const OpenBucket& bucket, std::string key, std::string version,
                                   Headers& headers) {
  const bool is_key = check_key(key).has_value();
  std::optional<Object> object;
  if (is_key) object = co_await find_version(bucket, key, version);
  // It may have moved from the history to its key, between our looks at the two.
  if (is_key && !object && !version.empty()) object = co_await find_version(bucket, key, version);
  // Only whoever may list the bucket learns that a key is missing.
  if (bucket.guest != OpenBucket::Guest::none &&
      !bucket.admits_guest(object ? readers_of(bucket.record, *object) : bucket.record.acl))
    co_return guest_refused();
  if (!is_key) co_return no_such_key();
  if (!object && version.empty()) headers.emplace_back("x-amz-delete-marker", "false");
  if (!object)
    co_return version.empty() ? no_such_key() : refuse(404, "NoSuchVersion", "there is no such version");
  if (object->is_delete_marker) {
    headers.emplace_back("x-amz-delete-marker", "true");
    headers.emplace_back("x-amz-version-id", object->version());
    co_return version.empty() ? no_such_key()
                              : refuse(405, "MethodNotAllowed", "the version is a delete marker");
  }
  co_await bucket.check_access(object->inode, meta::kMayRead);
  co_return std::move(*object);
}

Reply get_object(Call& call) {
  const Object object =
      co_await find_readable(*call.bucket, call.key, call.parameter("versionId"), call.headers);
  call.add_object_headers(object);
  http::Response response{.headers = object_headers(call, object)};
  if (meta::is_retained(object.inode)) {
    if (call.bucket->reads().proxy() != nullptr) co_return client::needs_main();
    co_await add_lock_headers(call.bucket->files(), object.inode, response.headers);
  }
  if (!co_await check_read_conditions(call.request, "", object)) {
    response.status = 304;
    co_return response;
  }
  const std::optional<ByteRange> range = co_await requested_range(call, object);
  const ByteRange wanted = range.value_or(ByteRange{0, object.size()});
  if (range && wanted.length != 0) {
    response.status = 206;
    response.headers.emplace_back(
        "Content-Range",
        fmt::format("bytes {}-{}/{}", wanted.offset, wanted.offset + wanted.length - 1, object.size()));
  }
  if (!range && call.request.header("x-amz-checksum-mode") == "ENABLED")
    add_checksum_headers(response.headers, object.record.content.checksum);
  const auto download =
      std::make_shared<Download>(Download{call.context, call.request.path, nullptr, wanted});
  if (!call.request.is_head && wanted.length != 0) {
    download->file = co_await open_content(*call.bucket, object);
    if (wanted.length <= 1_MiB) {  // one write to the socket, and a proper error if the read fails
      response.body =
          co_await read_content(download->context.env, download->file, wanted.offset, wanted.length);
      call.context.sent_bytes += wanted.length;
      co_return response;
    }
  }
  response.stream = [download] { return next_download_block(download); };
  response.stream_length = wanted.length;
  co_return response;
}

}  // namespace claudefs::access::s3
