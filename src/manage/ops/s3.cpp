// The buckets and access keys of the S3 gateways. docs/s3.md
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "access/s3/gateway.h"
#include "manage/core/admin_access.h"
#include "manage/core/s3_admin.h"
#include "manage/operation.h"
#include "manage/ops/nouns.h"
#include "manage/reports/text.h"
#include "manage/with_owner_names.h"

namespace claudefs::manage {
namespace {

using access::s3::Bucket;
using access::s3::Catalog;
using S3Work = Reply (*)(Context*, Catalog*, Call);

// Other gateways must see these changes at once.
Reply in_s3_session(Context* context, std::string volume, Work work, Call call = {}) {
  return in_session(context, std::move(volume), std::move(work), std::move(call), client::NameSync::sync);
}

Reply run_s3_work(S3Work work, Context* context, Call call) {
  Catalog catalog(context->env, *context->files, context->spec.secret);
  const Result<void> started = co_await catalog.start().result();
  Result<Json> reply;
  if (started) reply = co_await work(context, &catalog, std::move(call)).result();
  co_await catalog.stop();
  co_await started;
  co_return reply;
}

Reply make_catalog(Context* context, Call) {
  co_await create_catalog_volume(context->env, *context->files);
  co_return Json();
}

template <S3Work kWork, bool kOnlyLists = false>
Reply on_catalog(Context* context, Call call) {
  const auto found =
      co_await context->router.call(ShardId{0}, meta::FindVolume(access::s3::kCatalogVolume)).result();
  if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
  if (!found && kOnlyLists) co_return Json::array();
  if (!found) co_await in_no_volume<make_catalog>(context, call);
  co_return co_await in_s3_session(context, access::s3::kCatalogVolume, std::bind_front(run_s3_work, kWork),
                                   std::move(call));
}

runtime::Task<Result<client::Caller>> resolve_s3_user(Context* context, std::string text) {
  Result<client::Caller> user;
  co_await context->env.offload().run([&] { user = parse_s3_user(text); });
  co_return user;
}

Reply make_place(access::s3::Place* place, Context* context, Call) {
  co_await prepare_s3_directory(*context->files, place, {});
  co_return Json();
}

Reply make_bucket_place(access::s3::Bucket* bucket, std::optional<client::Caller> owner, Context* context,
                        Call) {
  co_await prepare_s3_bucket(*context->files, bucket, std::move(owner));
  co_return Json();
}

runtime::Task<Result<access::s3::Place>> prepared_place(Context* context, std::string text) {
  access::s3::Place place = co_await parse_s3_place(text);
  co_await in_s3_session(context, place.volume, std::bind_front(make_place, &place));
  co_return place;
}

Reply post_bucket(Context* context, Catalog* catalog, Call call) {
  access::s3::Bucket bucket{.name = *call.text("name")};
  co_await access::s3::check_bucket_name(bucket.name);
  co_await refuse_taken_bucket(*catalog, bucket.name);
  std::optional<client::Caller> owner;
  if (call.text("owner")) owner = co_await resolve_s3_user(context, *call.text("owner"));
  bucket.place = co_await parse_s3_place(*call.text("place"));
  co_await in_s3_session(context, bucket.place.volume, std::bind_front(make_bucket_place, &bucket, owner));
  co_await catalog->withdraw_former_keys(bucket.name, bucket.place, {.caller = {0, 0, {}}});
  co_await catalog->add_bucket(bucket);
  context->show(fmt::format("s3://{} is {}\n", bucket.name, bucket.place.to_string()));
  // The catalog may restore the settings of a removed bucket.
  co_return json_of_bucket((co_await catalog->find_bucket(bucket.name)).value_or(bucket));
}

Reply release_place(const access::s3::Bucket* bucket, Context* context, Call) {
  co_await access::s3::release_private_directory(*context->files, *bucket);
  co_return Json();
}

Reply get_access_keys(Context*, Catalog* catalog, Call) {
  Json items = Json::array();
  for (const auto& key : co_await catalog->list_keys()) items.push_back(json_of_key(key));
  co_return items;
}

Reply post_access_key(Context* context, Catalog* catalog, Call call) {
  access::s3::AccessKey key{
      .user = *call.text("user"), .read_only = call.flag("read_only"), .buckets = call.texts("buckets")};
  key.caller = co_await resolve_s3_user(context, key.user);
  for (const std::string& bucket : key.buckets) co_await access::s3::check_bucket_name(bucket);
  if (const std::string place = text_of(call, "new_buckets"); place != "off")
    key.new_buckets = co_await prepared_place(context, place);
  key = co_await catalog->add_key(key);
  Json out = json_of_key(key);
  out["secret_key"] = key.secret;
  context->show(fmt::format("AWS_ACCESS_KEY_ID={}\nAWS_SECRET_ACCESS_KEY={}\n", key.name, key.secret));
  co_return out;
}

Result<void> check_bucket_place(Console&, Call& call) {
  if (!text_of(call, "place").starts_with('/')) return {};
  return fail(Errc::invalid_argument,
              "give VOLUME/DIRECTORY, such as default/datasets, not a path in a mount");
}

// Leaves the buckets whose directory is gone.
Reply keep_orphaned_buckets(std::vector<Bucket>* buckets, Context* context, Call) {
  const std::vector<Bucket> all = std::exchange(*buckets, {});
  for (const Bucket& bucket : all) {
    const Result<client::Inode> found =
        co_await access::s3::find_bucket_directory(*context->files, bucket).result();
    if (!found && is_retryable(found.error().code)) co_return fail(found.error());
    if (!found || bucket.place.volume_id != context->files->volume().id) buckets->push_back(bucket);
  }
  co_return Json();
}

Reply list_buckets(Context* context, Catalog* catalog, Call) {
  Json items = Json::array();
  std::map<std::string, std::vector<Bucket>> by_volume;  // costs a session for each, and pages poll
  for (const Bucket& bucket : co_await catalog->list_buckets()) {
    items.push_back(json_of_bucket(bucket));
    if (items.back()["public"] == "yes")
      context->warn(fmt::format("warning: the bucket {} is public\n", bucket.name));
    if (context->console != nullptr) by_volume[bucket.place.volume].push_back(bucket);
  }
  for (auto& [volume, buckets] : by_volume) {
    const Result<Json> checked =
        co_await in_s3_session(context, volume, std::bind_front(keep_orphaned_buckets, &buckets)).result();
    if (!checked && checked.error().code != Errc::not_found) {
      context->warn(fmt::format("warning: cannot check the volume {}: {}\n", volume, checked.error().text));
      continue;
    }
    for (const Bucket& bucket : buckets)
      context->warn(fmt::format("warning: the directory of the bucket {} is gone\n", bucket.name));
  }
  co_return items;
}

std::string buckets_table(const Json& buckets, const Call&) {
  if (buckets.empty()) return "There is no bucket. `claudefs s3 bucket add NAME VOLUME` adds one.\n";
  std::vector<std::vector<std::string>> rows = {{"BUCKET", "DIRECTORY", "VERSIONING"}};
  for (const Json& each : buckets) {
    const std::string directory = each["directory"];
    rows.push_back({each["name"],
                    each["volume"].get<std::string>() + (directory.empty() ? "" : "/" + directory),
                    each["versioning"]});
  }
  return format_table(rows);
}

std::string access_keys_table(const Json& keys, const Call&) {
  if (keys.empty()) return "There is no access key. `claudefs s3 key create --user USER` creates one.\n";
  std::vector<std::vector<std::string>> rows = {{"ACCESS KEY", "USER", "UID", "ACCESS", "BUCKETS"}};
  for (const Json& each : keys) {
    const std::vector<std::string> buckets = each["buckets"];
    rows.push_back({each["access_key"], each["user"], each["uid"].dump(),
                    each["read_only"] ? "read" : "read, write",
                    buckets.empty() ? "all" : fmt::format("{}", fmt::join(buckets, ", "))});
  }
  return format_table(rows);
}

Result<void> explain_removal(Result<void> removed, std::string_view kind, const std::string& name) {
  if (removed || removed.error().code != Errc::not_found) return removed;
  return fail(Errc::not_found,
              fmt::format("there is no {0} {1}: `claudefs s3 {0} list` shows them", kind, name));
}

Reply delete_bucket(Context* context, Catalog* catalog, Call call) {
  const Result<std::optional<Bucket>> found = co_await catalog->find_bucket(call.id).result();
  if (!found && is_retryable(found.error().code)) co_return fail(found.error());
  const std::optional<Bucket> bucket = found.value_or(std::nullopt);  // it may be damaged
  if (bucket || !found) co_await catalog->record_former_keys(call.id, bucket.value_or(Bucket()).place, 0);
  co_await explain_removal(co_await catalog->remove_bucket(call.id).result(), "bucket", call.id);
  if (!bucket) co_return Json::object();
  const Result<Json> released =
      co_await in_s3_session(context, bucket->place.volume, std::bind_front(release_place, &*bucket))
          .result();
  if (!released && released.error().code != Errc::not_found)
    context->warn(fmt::format("warning: {} needs `chattr -a` before you can delete it: {}\n",
                              meta::kS3StateDirectory, released.error().text));
  co_return Json::object();
}

Reply delete_access_key(Context*, Catalog* catalog, Call call) {
  co_await explain_removal(co_await catalog->remove_key(call.id).result(), "key", call.id);
  co_return Json::object();
}

}  // namespace

Result<void> prepare_s3_catalog(const std::string& cluster_file) {
  TRY(load_admin_file(cluster_file));
  return run_on_files(cluster_file, {.volume = ""}, create_catalog_volume);
}

void add_s3_operations(Table& table) {
  const Access changes{Role::admin, Tenants::refused, Audit::always};
  table.group("s3 bucket", "which directories are buckets");
  table.add({.command = "s3 bucket add",
             .route = {"POST /s3/buckets", "addBucket", "Bucket"},
             .summary = "serve a volume or a directory as a bucket",
             .access = changes,
             .arguments =
                 {arg::text("name", "the bucket's name").required(),
                  arg::text("place", "VOLUME or VOLUME/DIRECTORY; a missing directory is created").required(),
                  arg::text("--owner", "make a new directory private to this user: NAME, UID or UID:GID")},
             .run = on_catalog<post_bucket>,
             .prepare = check_bucket_place});
  table.add({.command = "s3 bucket list",
             .route = {"GET /s3/buckets", "listBuckets", "BucketPage"},
             .summary = "list the buckets",
             .access = {Role::viewer, Tenants::refused, Audit::never},
             .run = on_catalog<list_buckets, true>,
             .text = buckets_table});
  table.add({.command = "s3 bucket remove",
             .route = {"DELETE /s3/buckets/{bucket}", "removeBucket"},
             .summary = "stop serving a bucket; its files stay",
             .access = changes,
             .arguments = {arg::subject("name", "the bucket's name")},
             .run = on_catalog<delete_bucket>});
  table.group("s3 key", "access keys, which act as POSIX users");
  table.add(
      {.command = "s3 key create",
       .route = {"POST /s3/keys", "createAccessKey", "AccessKey"},
       .summary = "create an access key, and show its secret once",
       .access = changes,
       .arguments =
           {arg::text("--user", "whom it acts as: NAME, UID or UID:GID").required(),
            arg::texts("--bucket", "restrict it to this bucket; repeatable").named("buckets").restricts(),
            arg::flag("--read-only", "forbid all changes").restricts(),
            arg::text("--new-buckets",
                      "VOLUME[/DIRECTORY] for buckets that it creates, if the user may write there; or off")
                .by_default(meta::kDefaultVolumeName)},
       .run = on_catalog<post_access_key>});
  table.add({.command = "s3 key list",
             .route = {"GET /s3/keys", "listAccessKeys", "AccessKeyPage"},
             .summary = "list the access keys, without secrets",
             .access = {Role::admin, Tenants::refused, Audit::never},
             .run = with_owner_names<on_catalog<get_access_keys, true>>,
             .text = access_keys_table});
  table.add({.command = "s3 key remove",
             .route = {"DELETE /s3/keys/{key}", "revokeAccessKey"},
             .summary = "revoke an access key, at once and on all gateways",
             .access = changes,
             .arguments = {arg::subject("access-key", "the access key")},
             .warning = "A revoked key cannot be restored.",
             .run = on_catalog<delete_access_key>});
}

}  // namespace claudefs::manage
