#include <algorithm>

#include "admin/directory_paths.h"
#include "app/api/api.h"
#include "app/reports/quota_report.h"

namespace claudefs::app::api {
using meta::QuotaKind;
using web::Call;
using web::Field;
using web::Json;
using web::Reply;
namespace {

constexpr std::size_t kMaxSpaceVolumes = 100;
constexpr std::size_t kMaxSpaceOwners = 30;  // of each kind in each volume
constexpr u64 kMaxGraceSeconds = u64{3650} * 86'400;

Json largest_first(Json items, std::size_t max = SIZE_MAX) {
  auto& array = items.get_ref<Json::array_t&>();
  // Ties need an order too, or pages could overlap.
  std::ranges::sort(array, [](const Json& a, const Json& b) {
    return a["bytes"] != b["bytes"] ? a["bytes"] > b["bytes"] : a < b;
  });
  array.resize(std::min(array.size(), max));
  return items;
}

Json quota_items(const client::QuotaTable& table, const VolumeNames& names) {
  Json items = Json::parse(format_quotas(table, names, true));
  for (Json& item : items)
    item["id"] = item["id"].dump();  // an inode number does not fit a JavaScript number
  return items;
}

Reply list_quotas(Context* context, Call call) {
  const VolumeNames names = co_await admin::read_volume_names(context->router);
  const client::QuotaTable table = co_await client::read_quotas(context->router);
  Json items = quota_items(table, names);
  if (const std::string kind = call.query["kind"]; !kind.empty())
    std::erase_if(items.get_ref<Json::array_t&>(),
                  [&kind](const Json& item) { return item["kind"] != kind; });
  co_return web::page_of(call, largest_first(std::move(items)));
}

Reply get_space(Context* context, Call) {
  const VolumeNames names = co_await admin::read_volume_names(context->router);
  const client::QuotaTable table = co_await client::read_quotas(context->router);
  std::map<VolumeId, Json> volumes;
  for (const auto& [id, name] : names)
    volumes[id] = {
        {"name", name}, {"bytes", 0}, {"inodes", 0}, {"users", Json::array()}, {"groups", Json::array()}};
  for (const auto& [subject, line] : table) {
    if (subject.kind == QuotaKind::directory || !volumes.contains(subject.volume)) continue;
    Json* item = &volumes[subject.volume];
    if (subject.kind != QuotaKind::volume) {
      item = &(*item)[subject.kind == QuotaKind::user ? "users" : "groups"].emplace_back();
      (*item)["name"] = std::to_string(subject.id);
    }
    (*item)["bytes"] = line.use.bytes;
    (*item)["inodes"] = line.use.inodes;
  }
  Json items = Json::array();
  i64 total = 0;
  for (auto& [id, volume] : volumes) {
    total += volume["bytes"].get<i64>();
    for (const char* kind : {"users", "groups"})
      volume[kind] = largest_first(std::move(volume[kind]), kMaxSpaceOwners);
    items.push_back(std::move(volume));
  }
  co_return Json{{"bytes", total}, {"volumes", largest_first(std::move(items), kMaxSpaceVolumes)}};
}

// Only the requested page gets paths, which cost listings.
Reply list_directories(VolumeAdmin admin, Call call) {
  const meta::Volume volume = admin.files.volume();
  client::QuotaTable table = co_await client::read_quotas(admin.router);
  std::erase_if(table, [&volume](const auto& entry) {
    return entry.first.kind != QuotaKind::directory || entry.first.volume != volume.id;
  });
  const VolumeNames names = {{volume.id, volume.name}};
  Json page = co_await web::page_of(call, largest_first(quota_items(table, names)));
  admin::DirectoryPaths paths(admin.files);
  for (Json& item : page["items"]) {
    const Result<std::string> path =
        co_await paths.path_of(InodeId{std::stoull(item["id"].get<std::string>())}).result();
    if (!path && is_retryable(path.error().code)) co_return fail(path.error());
    item["path"] = path.value_or("");
  }
  co_return page;
}

Result<meta::QuotaSubject> quota_subject_of(const Call& call, VolumeId volume) {
  const std::string kind = *call.text("kind");
  if (kind == "volume" && call.text("id").value_or("0") == "0" && !call.text("path"))
    return meta::QuotaSubject{QuotaKind::volume, volume, 0};
  if ((kind != "user" && kind != "group") || call.text("path"))
    return fail(Errc::invalid_argument,
                "'kind' must be user or group with an 'id', directory with a 'path', or volume with neither");
  TRY_ASSIGN(const u64 id, web::parse_number("'id'", call.text("id").value_or(""), UINT32_MAX));
  return meta::QuotaSubject{kind == "user" ? QuotaKind::user : QuotaKind::group, volume, id};
}

Reply change_limits(cluster::Router& router, meta::QuotaSubject subject, Call call) {
  client::QuotaTable table = co_await client::read_quotas(router);
  meta::QuotaLimits limits = table[subject].limits;
  limits.hard.bytes = call.number("limit_bytes").value_or(limits.hard.bytes);
  limits.hard.inodes = call.number("limit_inodes").value_or(limits.hard.inodes);
  limits.soft.bytes = call.number("soft_bytes").value_or(limits.soft.bytes);
  limits.soft.inodes = call.number("soft_inodes").value_or(limits.soft.inodes);
  if (call.number("grace_seconds"))
    limits.grace_seconds = co_await call.number_in("grace_seconds", 0, kMaxGraceSeconds, 0);
  co_await check_soft_limits(limits);
  if (subject.kind == QuotaKind::directory)
    co_await client::count_directory(router, subject, [](const meta::CountDirectoryReply&) {});
  co_await client::set_quota(router, subject, limits);
  co_return Json::object();
}

Reply patch_directory_quota(VolumeAdmin admin, Call call) {
  const Result<client::Inode> found = co_await admin.files.resolve(*call.text("path")).result();
  if (!found && is_retryable(found.error().code)) co_return fail(found.error());
  if (!found || found->type != client::FileType::directory)
    co_return fail(Errc::not_found, "'path' is not a directory of this volume");
  const meta::QuotaSubject subject{QuotaKind::directory, admin.files.volume().id, found->id.value};
  co_return co_await change_limits(admin.router, subject, std::move(call));
}

Reply patch_quota(Context* context, Call call) {
  if (call.text("kind") == "directory" && call.text("path"))
    co_return co_await in_volume(context, patch_directory_quota, std::move(call));
  const meta::Volume volume = co_await context->router.call(ShardId{0}, meta::FindVolume(call.id));
  const meta::QuotaSubject subject = co_await quota_subject_of(call, volume.id);
  co_return co_await change_limits(context->router, subject, std::move(call));
}

}  // namespace

std::vector<web::Route> quota_routes(Context* context) {
  using std::bind_front;
  using web::Role;
  std::vector<Field> quota = {{"kind", Field::text, true}, {"id"}, {"path"}};
  for (const char* name : {"limit_bytes", "limit_inodes", "soft_bytes", "soft_inodes", "grace_seconds"})
    quota.push_back({name, Field::number});
  return {
      {"GET", "/space", Role::viewer, bind_front(get_space, context)},
      {"GET", "/quotas", Role::viewer, bind_front(list_quotas, context)},
      {"GET", "/volumes/{}/directories", Role::operator_, bind_front(in_volume, context, list_directories)},
      {"PATCH", "/volumes/{}/quota", Role::operator_, bind_front(patch_quota, context), quota},
  };
}

}  // namespace claudefs::app::api
