// An S3 ACL has its owner, and perhaps one group that may read. authorize() and find_readable() apply it.
#include <algorithm>

#include "access/s3/verbs/verbs.h"

namespace claudefs::access::s3 {
namespace {

std::string_view group_uri(CannedAcl acl) {
  return acl == CannedAcl::public_read ? "http://acs.amazonaws.com/groups/global/AllUsers"
                                       : "http://acs.amazonaws.com/groups/global/AuthenticatedUsers";
}

std::unexpected<Error> acl_not_supported() {
  return refuse(501, "NotImplemented",
                "an S3 ACL can only be private, public-read or authenticated-read; use a bucket policy or "
                "file permissions");
}

http::Response acl_response(u32 uid, CannedAcl acl) {
  XmlWriter xml("AccessControlPolicy");
  add_owner(xml, "Owner", uid);
  const auto open_grant = [&xml](const char* type) -> XmlWriter& {
    return xml.open("Grant").open(
        "Grantee",
        fmt::format(R"( xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="{}")", type));
  };
  xml.open("AccessControlList");
  if (acl != CannedAcl::owner_only)
    open_grant("Group").add("URI", group_uri(acl)).close().add("Permission", "READ").close();
  open_grant("CanonicalUser").add("ID", uid).add("DisplayName", uid).close();
  return xml.add("Permission", "FULL_CONTROL").finish();
}

// Accepts only what acl_response() can return.
Result<CannedAcl> requested_acl(const Call& call, u32 uid) {
  if (!call.request.header("x-amz-acl").empty()) {
    if (!call.document.empty()) return invalid_request("give either a canned ACL or grants");
    return parse_canned_acl(call.request);
  }
  TRY_ASSIGN(const XmlElement root, parse_xml(call.document, "AccessControlPolicy"));
  const XmlElement* list = root.find("AccessControlList");
  const XmlElement* owner = root.find("Owner");
  if (list == nullptr || (owner != nullptr && owner->text_of("ID") != std::to_string(uid)))
    return acl_not_supported();
  const auto has_grant = [list](const char* field, std::string_view grantee, const char* permission) {
    return std::ranges::any_of(list->children, [&](const XmlElement& grant) {
      const XmlElement* named = grant.find("Grantee");
      return named != nullptr && named->text_of(field) == grantee &&
             grant.text_of("Permission") == permission;
    });
  };
  if (!has_grant("ID", std::to_string(uid), "FULL_CONTROL")) return acl_not_supported();
  if (list->children.size() == 1) return CannedAcl::owner_only;
  for (const CannedAcl acl : {CannedAcl::public_read, CannedAcl::authenticated_read})
    if (list->children.size() == 2 && has_grant("URI", group_uri(acl), "READ")) return acl;
  return acl_not_supported();
}

// A bucket is bound to its directory before its public access block can be lifted.
ObjectAcl acl_in(const Bucket& bucket, CannedAcl readers) {
  if (readers == CannedAcl::owner_only || !bucket.directory) return {};
  return {.readers = readers, .bucket = *bucket.directory};
}

}  // namespace

Result<CannedAcl> parse_canned_acl(const http::Request& request) {
  constexpr std::string_view kOwnerAcls[] = {"", "private", "bucket-owner-full-control", "bucket-owner-read"};
  const std::string_view name = request.header("x-amz-acl");
  if (name == "public-read") return CannedAcl::public_read;
  if (name == "authenticated-read") return CannedAcl::authenticated_read;
  if (std::ranges::count(kOwnerAcls, name) != 0) return CannedAcl::owner_only;
  return acl_not_supported();
}

Result<void> check_acl_allowed(const Bucket& bucket, CannedAcl acl) {
  if (acl == CannedAcl::owner_only || !bucket.public_access_block || !bucket.public_access_block->block_acls)
    return {};
  return access_denied("the bucket blocks public ACLs; allow them with DeletePublicAccessBlock");
}

Result<ObjectAcl> acl_of_new_object(const Call& call) {
  TRY_ASSIGN(const CannedAcl readers, parse_canned_acl(call.request));
  TRY(check_acl_allowed(call.bucket->record, readers));
  return acl_in(call.bucket->record, readers);
}

CannedAcl readers_of(const Bucket& bucket, const Object& object) {
  const ObjectAcl& acl = object.record.acl;
  return acl.inode == object.inode.id && acl.bucket == bucket.directory ? acl.readers : CannedAcl::owner_only;
}

Reply get_bucket_acl(Call& call) {
  co_await check_bucket_readable(call);
  co_return acl_response((co_await call.bucket->root()).uid, call.bucket->record.acl);
}

Reply put_bucket_acl(Call& call) {
  co_await check_bucket_owner(call);
  const CannedAcl acl = co_await requested_acl(call, (co_await call.bucket->root()).uid);
  Result<void> allowed;
  co_await configure_bucket(call, [&](Bucket& bucket) {
    allowed = check_acl_allowed(bucket, acl);
    if (allowed) bucket.acl = acl;
  });
  co_await std::move(allowed);
  co_return http::Response();
}

Reply get_object_acl(Call& call) {
  const Object object =
      co_await find_readable(*call.bucket, call.key, call.parameter("versionId"), call.headers);
  call.add_version_header(object);
  co_return acl_response(object.inode.uid, readers_of(call.bucket->record, object));
}

Reply put_object_acl(Call& call) {
  const OpenBucket& bucket = *call.bucket;
  const Catalog::Lock lock = co_await bucket.lock(call.key);
  const Object object = co_await find_readable(bucket, call.key, call.parameter("versionId"), call.headers);
  const bool is_owner = bucket.caller.uid == 0 || bucket.caller.uid == object.inode.uid;
  if (!is_owner) co_await bucket.check_access(object.inode, meta::kMayWrite);
  const CannedAcl readers = co_await requested_acl(call, object.inode.uid);
  co_await check_acl_allowed(bucket.record, readers);
  // The object may be public in another bucket that has it too.
  if (readers == readers_of(bucket.record, object) && readers == object.record.acl.readers)
    co_return http::Response();
  if (!is_owner) co_return access_denied("only root and the owner of an object may change its ACL");
  if (readers != CannedAcl::owner_only) {
    const OpenBucket strict = bucket.on_behalf_of(bucket.caller);
    const Result<Object> direct =
        co_await find_readable(strict, call.key, call.parameter("versionId"), call.headers).result();
    if (!direct && fault_of(direct.error()).status != 404) co_return fail(direct.error());
    if (!direct)
      co_return invalid_request("the key leads through a symbolic link; publish its target by its own key");
  }
  ObjectRecord record = object.stored_record();
  record.acl = acl_in(bucket.record, readers);
  record.acl.inode = object.inode.id;
  co_await replace_record(bucket.files(), object, std::move(record));
  co_return http::Response();
}

}  // namespace claudefs::access::s3
