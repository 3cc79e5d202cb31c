#include <algorithm>

#include "access/s3/detail/directories.h"
#include "access/s3/detail/fencing.h"
#include "access/s3/detail/object_lock.h"
#include "access/s3/detail/text.h"
#include "access/s3/detail/uploads.h"
#include "access/s3/verbs/verbs.h"

namespace claudefs::access::s3 {
namespace {

// False also if the bucket's directory is gone.
Task<Result<bool>> may_see_bucket(const Call& call, std::string name) {
  const Result<OpenBucket> bucket = co_await open_bucket(call.context, name, call.access_key).result();
  if (!bucket && fault_of(bucket.error()).status < 500) co_return false;
  if (!bucket) co_return fail(bucket.error());
  co_return co_await bucket->may(co_await bucket->root(), meta::kMayRead);
}

Reply answer_existing_bucket(const Call& call) {
  const Result<OpenBucket> bucket =
      co_await open_bucket(call.context, call.bucket_name, call.access_key).result();
  if (bucket && (co_await bucket->root()).uid == bucket->caller.uid)
    co_return http::Response();  // as S3 does in the region us-east-1
  // Tools such as rclone create the bucket before they write, and go on only after this answer.
  if (bucket && co_await bucket->check_access(co_await bucket->root(), meta::kMayExecute).result())
    co_return refuse(409, "BucketAlreadyOwnedByYou", "the bucket exists, and you have access to it");
  co_return refuse(409, "BucketAlreadyExists", "another bucket has this name");
}

Task<Result<bool>> holds_keys_or_versions(const OpenBucket& bucket) {
  if (co_await holds_keys(bucket, co_await bucket.root())) co_return true;
  const std::optional<Inode> versions = co_await bucket.private_directory("versions", false);
  co_return versions && versions->size != 0;
}

// An interrupted CreateBucket leaves an empty directory, and DeleteBucket in a paired volume one without
// keys.
Task<Result<bool>> is_reusable(const Call& call, client::FileSystem& files, Bucket bucket, Inode directory) {
  const Caller& caller = call.access_key.caller;
  if (directory.type != FileType::directory || directory.uid != caller.uid) co_return false;
  if (directory.size == 0) co_return true;
  if (!co_await call.context.volumes.is_paired(files)) co_return false;
  path::Tree tree(files, directory.id);
  const OpenBucket former{call.context, std::move(bucket), tree, caller};
  co_return !co_await holds_keys_or_versions(former);
}

Task<Result<DirectoryIdentity>> make_bucket_directory(const Call& call, const Bucket& bucket) {
  const Place& home = call.access_key.new_buckets;
  const Caller& caller = call.access_key.caller;
  client::FileSystem& files = *co_await call.context.volumes.open(home.volume, home.volume_id);
  path::Tree tree(files, (co_await find_place(files, home)).id, {.follow_symlinks = false});
  if (bucket.object_lock) co_await check_lock_allowed(files, tree.root(), 0);
  Result<Inode> directory = co_await tree.make_directory(call.bucket_name, caller, 0700).result();
  // The adoption of a directory needs the same right, since DeleteBucket will remove it.
  if (failed_with(directory, Errc::exists)) {
    const Inode parent = co_await files.get_attributes(tree.root());
    const Result<void> allowed = co_await path::check_access(files, parent, caller, meta::kMayWrite).result();
    if (!allowed && !failed_with(allowed, Errc::access_denied)) co_return fail(allowed.error());
    if (!allowed)
      co_return refuse(409, "BucketAlreadyExists",
                       fmt::format("{} has a file of this name", home.to_string()));
  }
  if (failed_with(directory, Errc::access_denied))
    co_return access_denied(
        fmt::format("user {} cannot create directories in {}; use `claudefs s3 bucket add`, "
                    "or a key with --new-buckets",
                    call.access_key.user, home.to_string()));
  if (failed_with(directory, Errc::exists))
    directory = co_await tree.stat(call.bucket_name, caller, path::Follow::no).result();
  if (!directory) co_return fail(directory.error());
  if (!co_await is_reusable(call, files, bucket, *directory))
    co_return refuse(409, "BucketAlreadyExists", fmt::format("{} has a file of this name", home.to_string()));
  co_return co_await claim_directory(files, bucket.place).result();
}

std::unexpected<Error> bucket_not_empty() {
  return refuse(409, "BucketNotEmpty", "the bucket still has objects, versions or directories");
}

Task<Result<void>> remove_private_subdirectories(const OpenBucket& bucket, InodeId top) {
  client::FileSystem& files = bucket.files();
  for (const char* name : {"versions", "uploads"})
    co_await ignoring(co_await files.remove_directory(top, name, Caller()).result(), Errc::not_found);
  co_return co_await files.remove_directory(bucket.tree.root(), meta::kS3StateDirectory, Caller()).result();
}

// Whether another bucket, or another site, may need the bucket's directory or one below it.
Task<Result<bool>> shares_directories(const OpenBucket& bucket) {
  if (co_await bucket.context.volumes.is_paired(bucket.files())) co_return true;
  const Bucket& own = bucket.record;
  if (!own.owns_directory) co_return false;
  const std::vector<Bucket> all = co_await bucket.context.catalog.list_buckets();
  co_return std::ranges::any_of(all, [&own](const Bucket& each) {
    return each.name != own.name && each.place.volume_id == own.place.volume_id &&
           (each.place.directory + "/").starts_with(own.place.directory + "/");
  });
}

// Errors: not_empty.
Task<Result<void>> clear_bucket(const OpenBucket& bucket) {
  if (co_await holds_keys_or_versions(bucket)) co_return fail(Errc::not_empty);
  for (const std::string& id : co_await upload_ids(bucket)) co_await remove_upload(bucket, id);
  const bool is_shared = co_await shares_directories(bucket);
  if (const std::optional<Inode> top = co_await bucket.lookup(bucket.tree.root(), meta::kS3StateDirectory)) {
    co_await bucket.protect_private_directory(top->id, false);
    if (is_shared) co_return Result<void>();
    const Result<void> removed = co_await remove_private_subdirectories(bucket, top->id).result();
    if (!removed) co_await bucket.protect_private_directory(top->id, true);
    co_await removed;
  }
  if (is_shared || !bucket.record.owns_directory) co_return Result<void>();
  co_await remove_hidden_directories(bucket, co_await bucket.root());
  const Inode root = co_await bucket.root();
  if (root.quota_directory == root.id) co_return Result<void>();  // a new bucket of this name gets the quota
  co_return busy_if_overtaken(co_await bucket.files()
                                  .remove_directory(root.parent, bucket.record.name, Caller(), root.changed)
                                  .result());
}

}  // namespace

Task<Result<void>> check_bucket_readable(const Call& call) {
  co_return co_await call.bucket->check_access(co_await call.bucket->root(), meta::kMayExecute).result();
}

Task<Result<void>> check_bucket_owner(const Call& call) {
  const u32 uid = call.access_key.caller.uid;
  if (uid == 0 || uid == (co_await call.bucket->root()).uid) co_return Result<void>();
  co_return access_denied("only root and the owner of the bucket's directory may do this");
}

Task<Result<void>> configure_bucket(const Call& call, std::function<void(Bucket&)> change) {
  co_await check_bucket_owner(call);
  const DirectoryIdentity identity = identity_of(call.bucket->files(), co_await call.bucket->root());
  const Bucket& checked = call.bucket->record;
  bool is_same = false;
  co_await call.context.catalog.update_bucket(call.bucket_name, [&](Bucket& bucket) {
    is_same = bucket.place.to_string() == checked.place.to_string() &&
              (!bucket.is_bound() || bucket.directory.value_or(identity) == identity);
    if (!is_same) return;
    bucket.directory = identity;
    change(bucket);
  });
  if (!is_same) co_return fail(Errc::busy, "the bucket was added again meanwhile; try again");
  co_return Result<void>();
}

Reply list_buckets(Call& call) {
  const u64 max_buckets = co_await call.number("max-buckets", UINT64_MAX);
  const std::string prefix = call.parameter("prefix");
  std::string last = call.parameter("continuation-token");
  XmlWriter xml("ListAllMyBucketsResult");
  add_owner(xml, "Owner", call.access_key.caller.uid);
  xml.add_if_set("Prefix", prefix).open("Buckets");
  u64 count = 0;
  for (const Bucket& bucket : co_await call.context.catalog.list_buckets()) {
    if (bucket.name <= last || !bucket.name.starts_with(prefix) ||
        !co_await may_see_bucket(call, bucket.name))
      continue;
    if (count++ == max_buckets) co_return xml.close().add("ContinuationToken", last).finish();
    xml.open("Bucket").add("Name", bucket.name).add("CreationDate", iso_date(bucket.created)).close();
    last = bucket.name;
  }
  co_return xml.finish();
}

Reply create_bucket(Call& call) {
  if (const Result<void> valid = check_bucket_name(call.bucket_name); !valid)
    co_return refuse(400, "InvalidBucketName", valid.error().text);
  co_await check_key_allows(call.access_key, call.bucket_name);
  if (!call.document.empty()) co_await parse_xml(call.document, "CreateBucketConfiguration");
  Catalog& catalog = call.context.catalog;
  const Catalog::Lock lock = co_await catalog.lock("lifetime of " + call.bucket_name);
  if (co_await catalog.find_bucket(call.bucket_name)) co_return co_await answer_existing_bucket(call);
  Bucket bucket{.name = call.bucket_name, .place = call.access_key.new_buckets, .owns_directory = true};
  if (bucket.place.volume.empty()) co_return access_denied("this access key cannot create buckets");
  bucket.object_lock = lower_case(call.request.header("x-amz-bucket-object-lock-enabled")) == "true";
  if (bucket.object_lock) bucket.versioning = Versioning::enabled;
  if (!call.context.blocks_public_access) bucket.public_access_block.reset();
  bucket.acl = co_await parse_canned_acl(call.request);
  if (!check_acl_allowed(bucket, bucket.acl))
    co_return refuse(400, "InvalidBucketAclWithBlockPublicAccessError",
                     "a new bucket blocks public ACLs; call DeletePublicAccessBlock, and then PutBucketAcl");
  bucket.place.directory += (bucket.place.directory.empty() ? "" : "/") + bucket.name;
  bucket.directory = co_await make_bucket_directory(call, bucket);
  co_await catalog.withdraw_former_keys(bucket.name, bucket.place, call.access_key);
  co_await catalog.add_bucket(std::move(bucket));
  call.headers.emplace_back("Location", "/" + call.bucket_name);
  co_return http::Response();
}

Reply head_bucket(Call& call) {
  co_await check_bucket_readable(call);
  co_return http::Response();
}

Reply delete_bucket(Call& call) {
  co_await check_bucket_owner(call);
  const OpenBucket& bucket = *call.bucket;
  Catalog& catalog = call.context.catalog;
  const Catalog::Lock lock = co_await catalog.lock("lifetime of " + call.bucket_name);
  if (!co_await catalog.find_bucket(call.bucket_name)) co_return no_such_bucket();
  co_await catalog.record_former_keys(call.bucket_name, bucket.record.place, call.access_key.caller.uid);
  Result<void> removed = co_await clear_bucket(bucket).result();
  if (failed_with(removed, Errc::not_empty)) co_return bucket_not_empty();
  co_await std::move(removed);
  co_await catalog.remove_bucket(call.bucket_name, bucket.record.created);
  co_return no_content();
}

Reply get_bucket_location(Call&) { co_return XmlWriter("LocationConstraint").finish(); }

Reply get_bucket_versioning(Call& call) {
  co_await check_bucket_readable(call);
  const Versioning state = call.bucket->record.versioning;
  XmlWriter xml("VersioningConfiguration");
  if (state != Versioning::off) xml.add("Status", state == Versioning::enabled ? "Enabled" : "Suspended");
  co_return xml.finish();
}

Reply put_bucket_versioning(Call& call) {
  const XmlElement root = co_await parse_xml(call.document, "VersioningConfiguration");
  const std::string status = root.text_of("Status");
  if (root.text_of("MfaDelete") == "Enabled") co_return not_implemented("MFA delete");
  if (status != "Enabled" && status != "Suspended")
    co_return malformed_xml("Status must be Enabled or Suspended");
  const Versioning state = status == "Enabled" ? Versioning::enabled : Versioning::suspended;
  bool is_refused = false;
  co_await configure_bucket(call, [&](Bucket& bucket) {
    is_refused = bucket.object_lock && state != Versioning::enabled;
    if (!is_refused) bucket.versioning = state;
  });
  if (is_refused)
    co_return refuse(409, "InvalidBucketState", "a bucket with Object Lock keeps its versioning");
  co_return http::Response();
}

}  // namespace claudefs::access::s3
