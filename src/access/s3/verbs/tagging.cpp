#include "access/s3/verbs/verbs.h"

namespace claudefs::access::s3 {

Reply get_bucket_tagging(Call& call) {
  co_await check_bucket_readable(call);
  if (call.bucket->record.tags.empty()) co_return refuse(404, "NoSuchTagSet", "the bucket has no tags");
  co_return tags_response(call.bucket->record.tags);
}

Reply put_bucket_tagging(Call& call) {
  Pairs tags;
  if (call.request.method == "PUT") tags = co_await tags_from_xml(call.document, kMaxBucketTags);
  co_await configure_bucket(call, [&tags](Bucket& bucket) { bucket.tags = tags; });
  co_return no_content();
}

Reply get_object_tagging(Call& call) {
  const Object object =
      co_await find_readable(*call.bucket, call.key, call.parameter("versionId"), call.headers);
  call.add_version_header(object);
  co_return tags_response(object.record.tags);
}

Reply put_object_tagging(Call& call) {
  const bool is_put = call.request.method == "PUT";
  const OpenBucket& bucket = *call.bucket;
  Pairs tags;
  if (is_put) tags = co_await tags_from_xml(call.document, kMaxObjectTags);
  const Catalog::Lock lock = co_await bucket.lock(call.key);
  const Object object = co_await find_readable(bucket, call.key, call.parameter("versionId"), call.headers);
  co_await bucket.check_access(object.inode, meta::kMayWrite);
  ObjectRecord record = object.stored_record();
  record.tags = std::move(tags);
  co_await replace_record(bucket.files(), object, std::move(record));
  call.add_version_header(object);
  co_return is_put ? http::Response() : no_content();
}

}  // namespace claudefs::access::s3
