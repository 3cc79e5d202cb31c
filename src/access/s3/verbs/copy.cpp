#include "access/path/replacement.h"
#include "access/s3/detail/object_lock.h"
#include "access/s3/detail/permissions.h"
#include "access/s3/detail/text.h"
#include "access/s3/detail/uploads.h"
#include "access/s3/verbs/verbs.h"

namespace claudefs::access::s3 {
namespace {

struct CopySource {
  OpenBucket bucket;
  std::string key, version;
  Object object;
};

Task<Result<CopySource>> find_copy_source(Call& call) {
  constexpr std::string_view kVersion = "?versionId=";
  std::string_view header = call.request.header("x-amz-copy-source");
  const std::size_t query = std::min(header.find(kVersion), header.size());
  const std::string version(header.substr(std::min(query + kVersion.size(), header.size())));
  std::string name = http::percent_decode(header.substr(0, query), false).value_or("");
  if (name.starts_with('/')) name.erase(0, 1);
  const std::size_t slash = name.find('/');
  if (slash == name.npos || slash + 1 == name.size())
    co_return invalid_argument("x-amz-copy-source must be BUCKET/KEY, URL-encoded");
  const Wanted wanted{"GetObject", name.substr(slash + 1), version};
  OpenBucket opened = co_await open_bucket(call.context, name.substr(0, slash), call.access_key);
  OpenBucket bucket = co_await authorize(call, std::move(opened), wanted);
  CopySource source{std::move(bucket), wanted.key, version};
  Headers unused;
  source.object = co_await find_readable(source.bucket, source.key, version, unused);
  if (!co_await check_read_conditions(call.request, "x-amz-copy-source-", source.object))
    co_return precondition_failed();
  if (source.bucket.record.versioning != Versioning::off)
    call.headers.emplace_back("x-amz-copy-source-version-id", source.object.version());
  co_return source;
}

bool is_in_same_bucket(const Call& call, const CopySource& source) {
  return &source.bucket.files() == &call.bucket->files() &&
         source.bucket.tree.root() == call.bucket->tree.root();
}

// Returns the checksum, if one is asked for. Only that, another volume, or a source that may be
// unencrypted makes the bytes move.
Task<Result<Checksum>> copy_content(const Call& call, const CopySource& source, ByteRange range, FilePtr to,
                                    Algorithm algorithm, bool must_encrypt) {
  Hasher hasher(call.context.env, {algorithm});
  FilePtr from;
  if (range.length != 0) from = co_await open_content(source.bucket, source.object);
  if (from && algorithm == Algorithm::none && &source.bucket.files() == &call.bucket->files() &&
      (!must_encrypt || source.object.record.is_encrypted)) {
    co_await clone_content(from, range, to, 0);
    co_return Checksum();
  }
  for (u64 done = 0; done < range.length;) {
    const Buffer block =
        co_await read_content(call.context.env, from, range.offset + done, range.length - done);
    co_await hasher.add(block);
    co_await to->write(done, block);
    done += block.size();
  }
  auto digests = co_await hasher.finish();
  co_return Checksum{algorithm, digests[algorithm]};
}

Result<bool> is_replaced(const Call& call, const std::string& header) {
  const std::string_view directive = call.request.header(header);
  if (directive.empty() || directive == "COPY" || directive == "REPLACE") return directive == "REPLACE";
  return invalid_argument(header + " must be COPY or REPLACE");
}

Result<ObjectRecord> record_of_copy(const Call& call, const CopySource& source) {
  TRY_ASSIGN(ObjectRecord record, record_from_headers(call.request));
  TRY_ASSIGN(const bool new_headers, is_replaced(call, "x-amz-metadata-directive"));
  TRY_ASSIGN(const bool new_tags, is_replaced(call, "x-amz-tagging-directive"));
  if (source.bucket.record.name == call.bucket_name && source.key == call.key && source.version.empty() &&
      !new_headers && !new_tags && !call.request.headers.contains("x-amz-checksum-algorithm") &&
      !call.request.headers.contains(kEncryptionHeader))
    return invalid_request("copying an object onto itself needs x-amz-metadata-directive: REPLACE");
  if (!new_headers) record.headers = source.object.record.headers;
  if (!new_tags) record.tags = source.object.record.tags;
  record.content = source.object.record.content;
  record.content.upload_id.clear();
  return record;
}

Result<ByteRange> copied_range(const Call& call, u64 size) {
  const std::string_view header = call.request.header("x-amz-copy-source-range");
  if (header.empty()) return ByteRange{0, size};
  TRY_ASSIGN(const std::optional<ByteRange> range, parse_range(header, UINT64_MAX));
  if (!range || header.contains("=-") || header.ends_with('-'))
    return invalid_argument("x-amz-copy-source-range must be bytes=FIRST-LAST");
  if (range->offset + range->length > size)
    return refuse(400, "InvalidRange", fmt::format("the range exceeds the source's {} bytes", size));
  return *range;
}

http::Response copy_response(std::string root, const Object& copy) {
  XmlWriter xml(std::move(root));
  xml.add("LastModified", iso_date(copy.inode.modified.seconds))
      .add("ETag", in_quotes(copy.record.content.etag));
  add_checksum_element(xml, copy.record.content.checksum);
  return xml.finish();
}

}  // namespace

Task<Result<void>> clone_content(FilePtr from, ByteRange range, FilePtr to, u64 offset) {
  u64 done = 0, copied = 1;
  for (; done < range.length && copied != 0; done += copied)
    copied = co_await to->copy_from(*from, range.offset + done, offset + done,
                                    std::min(range.length - done, 1_GiB));
  if (copied == 0 || (co_await from->stat()).data_version != from->inode().data_version)
    co_return fail(Errc::stale, "the source was written through a mount during the copy");
  co_return Result<void>();
}

Reply copy_object(Call& call) {
  const CopySource source = co_await find_copy_source(call);
  ObjectRecord record = co_await record_of_copy(call, source);
  record.acl = co_await acl_of_new_object(call);
  record.is_encrypted = co_await demands_encryption(call);
  Algorithm algorithm = co_await parse_algorithm(call.request.header("x-amz-checksum-algorithm"));
  if (algorithm == record.content.checksum.algorithm) algorithm = Algorithm::none;
  const ObjectLock lock = co_await lock_from_headers(call.request, call.bucket->record);
  WriteConditions conditions = WriteConditions::of(call.request);
  const FilePtr file = co_await stage_object(*call.bucket, call.key, conditions);
  const ByteRange whole{0, source.object.size()};
  if (!file && whole.length != 0)
    co_return invalid_argument("a key that ends with a slash cannot have content");
  const bool is_in_place = file && is_in_same_bucket(call, source) && source.key == call.key;
  // Tools change metadata by a copy in place, and rename by a copy and a delete. Neither must expose the
  // object.
  Origin origin{.is_in_place = is_in_place};
  if (is_in_place)
    co_await path::inherit_permissions(call.bucket->files(), source.object.inode, *file, call.bucket->caller);
  else if (is_in_same_bucket(call, source))
    origin.sources.push_back(source.object.inode);
  const Checksum checksum = co_await copy_content(call, source, whole, file, algorithm, record.is_encrypted);
  if (algorithm != Algorithm::none) record.content.checksum = checksum;
  // Tools copy an object onto itself to change its metadata. That must not bring back older content.
  const bool expects_source =
      is_in_place && source.version.empty() && (conditions.if_match.empty() || conditions.if_match == "*");
  if (expects_source) conditions.if_match = source.object.record.content.etag;
  Result<Object> committed = co_await commit_object(*call.bucket, call.key, file, std::move(record),
                                                    conditions, lock, std::move(origin))
                                 .result();
  if (expects_source && !committed && fault_of(committed.error()).status == 412)
    co_return fail(Errc::busy, "the object was written during the copy; try again");
  const Object copy = co_await std::move(committed);
  call.add_object_headers(copy);
  co_return copy_response("CopyObjectResult", copy);
}

Reply upload_part_copy(Call& call) {
  const u64 number = co_await part_number_of(call);
  const Upload upload = co_await open_upload(*call.bucket, call.parameter("uploadId"), call.key);
  if (upload.record.is_encrypted) co_await check_encrypts(*call.bucket);
  call.add_encryption_header(upload.record.is_encrypted);
  const CopySource source = co_await find_copy_source(call);
  const ByteRange range = co_await copied_range(call, source.object.size());
  const FilePtr file = co_await stage_part(*call.bucket, upload);
  // The MD5 would need the bytes. The dash of the whole object's ETag tells clients that it is none.
  ObjectRecord record{.content = {.etag = random_hex(call.context.env, 16)}};
  record.is_copied_in_place = is_in_same_bucket(call, source) && source.key == call.key;
  const bool is_private = is_in_same_bucket(call, source) && !is_readable_by_all(source.object.inode);
  if (record.is_copied_in_place || is_private)  // completing the upload passes them on
    co_await path::inherit_permissions(call.bucket->files(), source.object.inode, *file, call.bucket->caller);
  record.content.checksum =
      co_await copy_content(call, source, range, file, upload.record.algorithm, upload.record.is_encrypted);
  co_return copy_response("CopyPartResult",
                          co_await commit_part(*call.bucket, upload, number, file, std::move(record)));
}

}  // namespace claudefs::access::s3
