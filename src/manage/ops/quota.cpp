// The usage and limits of volumes, users, groups and directories. docs/quotas.md
#include <grp.h>
#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <map>

#include <fmt/chrono.h>
#include <fmt/format.h>

#include "client/directory_paths.h"
#include "client/quota.h"
#include "manage/core/cluster_access.h"
#include "manage/core/tenant_admin.h"
#include "manage/core/volume_admin.h"
#include "manage/local/mount_socket.h"
#include "manage/local/mounted_path.h"
#include "manage/local/process.h"
#include "manage/operation.h"
#include "manage/reports/quota_report.h"
#include "manage/reports/text.h"
#include "manage/with_owner_names.h"
#include "meta/hlc.h"
#include "meta/volumes.h"

namespace claudefs::manage {
namespace {

using client::QuotaTable;
using meta::QuotaKind;
using meta::QuotaSubject;

constexpr runtime::Duration kQuotaPropagation = std::chrono::seconds(1);  // to the mounts
constexpr u64 kMaxGraceSeconds = u64{3650} * 86'400;

template <class Entry>
Result<u64> id_of(const std::string& text, const char* what, Entry* (*find)(const char*),
                  u32 (*id)(const Entry&)) {
  if (const Entry* entry = find(text.c_str())) return id(*entry);
  char* end = nullptr;
  const unsigned long number = std::strtoul(text.c_str(), &end, 10);
  if (end != text.c_str() && *end == '\0' && number <= UINT32_MAX) return number;
  return fail(Errc::invalid_argument,
              fmt::format("this machine knows no {} {}; give the number", what, text));
}

// The inode numbers that a mount shows are those of the cluster.
Result<void> choose_quota_directory(const Console& console, const std::string& path, Call& call) {
  TRY_ASSIGN(const std::optional<MountedPath> mounted, PathLocator().locate(path));
  if (!mounted)
    return fail(Errc::invalid_argument, fmt::format("{} is in no ClaudeFS mount of this machine", path));
  if (!call.id.empty() && call.id != mounted->volume)
    return fail(Errc::invalid_argument,
                fmt::format("{} is in volume '{}': leave --volume out", path, mounted->volume));
  if (is_of_other_cluster(*mounted, console.cluster_file))
    return fail(Errc::invalid_argument,
                fmt::format("{} is not in the cluster of {}: name its file with --cluster", path,
                            console.cluster_file));
  if (mounted->inode == InodeId{}) return fail_errno(ENOENT, path);
  // With names=fast the servers may not know a new directory yet.
  if (mounted->is_directory) TRY(sync_directory(path));
  call.id = mounted->volume;
  call.body.update({{"kind", "directory"}, {"inode", mounted->inode.value}});
  return {};
}

Result<void> choose_quota_subject(Console& console, Call& call) {
  if (const auto path = call.text("directory")) return choose_quota_directory(console, *path, call);
  if (call.id.empty()) call.id = meta::kDefaultVolumeName;
  call.body["kind"] = "volume";
  if (const auto user = call.text("user")) {
    TRY_ASSIGN(const u64 id,
               id_of<passwd>(*user, "user", ::getpwnam, [](const passwd& e) -> u32 { return e.pw_uid; }));
    call.body.update({{"kind", "user"}, {"id", std::to_string(id)}});
  } else if (const auto name = call.text("group")) {
    TRY_ASSIGN(const u64 id, id_of<struct group>(*name, "group", ::getgrnam,
                                                 [](const struct group& e) -> u32 { return e.gr_gid; }));
    call.body.update({{"kind", "group"}, {"id", std::to_string(id)}});
  }
  return {};
}

Result<void> prepare_quota_change(Console& console, Call& call) {
  if (call.body.contains("grace_days"))
    call.body["grace_seconds"] = static_cast<u64>(call.decimal("grace_days") * 86'400);
  for (const char* field : {"limit_bytes", "limit_inodes", "soft_bytes", "soft_inodes", "grace_seconds"})
    if (call.body.contains(field)) return choose_quota_subject(console, call);
  return fail(Errc::invalid_argument,
              "say what the limit is: --bytes, --inodes, --soft-bytes, --soft-inodes");
}

Result<meta::QuotaSubject> quota_subject_of(const Call& call, VolumeId volume) {
  if (call.body.contains("inode")) return QuotaSubject{QuotaKind::directory, volume, call.body["inode"]};
  const std::string kind = *call.text("kind");
  if (kind == "volume" && call.text("id").value_or("0") == "0" && !call.text("path"))
    return meta::QuotaSubject{QuotaKind::volume, volume, 0};
  if ((kind != "user" && kind != "group") || call.text("path"))
    return fail(Errc::invalid_argument,
                "'kind' must be user or group with an 'id', directory with a 'path', or volume with neither");
  TRY_ASSIGN(const u64 id, web::parse_number("'id'", text_of(call, "id"), UINT32_MAX));
  return meta::QuotaSubject{kind == "user" ? QuotaKind::user : QuotaKind::group, volume, id};
}

runtime::Task<Result<QuotaSubject>> find_quota_subject(Context* context, Call call) {
  const meta::Volume volume = co_await context->router.call(ShardId{0}, meta::FindVolume(call.id));
  if (const std::string kind = text_of(call, "kind");
      (kind == "user" || kind == "group") && call.text("id")) {
    const OwnerKind owner = kind == "user" ? OwnerKind::user : OwnerKind::group;
    const u32 id = co_await find_owner(context->env, owner, text_of(call, "id"));
    call.body["id"] = std::to_string(id);
  }
  co_return quota_subject_of(call, volume.id);
}

Reply show_quotas(Context* context, QuotaTable table, TenantNames tenants = {}) {
  VolumeNames names;
  const meta::ListVolumesReply all = co_await context->router.call(ShardId{0}, meta::ListVolumes());
  for (const meta::Volume& volume : all.volumes) names[volume.id] = volume.name;
  context->show(format_quotas(table, names, false, tenants));
  co_return Json::parse(format_quotas(table, names, true, tenants));
}

Reply report_quotas(Context* context, Call) {
  QuotaTable table = co_await client::read_quotas(context->router);
  const TenantAdmin admin{context->router};
  TenantNames tenants;
  for (const auto& [tenant, used, limit] : co_await admin.totals()) {
    table[tenant.quota_subject()] = {used, {.hard = limit}};
    tenants[tenant.id] = tenant.name;
  }
  co_return co_await show_quotas(context, std::move(table), std::move(tenants));
}

Reply show_quota(Context* context, Call call) {
  const QuotaSubject subject = co_await find_quota_subject(context, std::move(call));
  QuotaTable table = co_await client::read_quotas(context->router);
  QuotaTable one;
  one[subject] = table[subject];
  co_return co_await show_quotas(context, std::move(one));
}

// What counts for this user at a path, as the process behind the mount says it.
Result<void> show_own(const std::string& path, QuotaQuestion question) {
  if (::access(path.c_str(), F_OK) != 0) return fail_errno(errno, path);
  TRY_ASSIGN(const std::optional<MountedPath> mounted, PathLocator().locate(path));
  if (!mounted)
    return fail(
        Errc::invalid_argument,
        fmt::format("{} is in no ClaudeFS mount of this machine: name a path in one, as `claudefs quota "
                    "report PATH`",
                    path));
  question.asked = true;
  question.path = mounted->path;
  TRY_ASSIGN(const MountAnswer answer, ask_behind_mount(mounted->mount, {.quota = question}));
  if (answer.quota.empty())
    return fail(Errc::unsupported,
                "the process that serves this mount is of an older release: unmount, and mount again");
  std::fputs(answer.quota.c_str(), stdout);
  return {};
}

Result<void> report_quotas_here(Console& console, const Call& call) {
  if (call.text("path") || !may_read_cluster_file(console.cluster_file))
    return show_own(call.text("path").value_or("."), {.json = console.json});
  TRY_ASSIGN(const Json result, perform(console, report_quotas, call, ClusterFile::any));
  console.print(result);
  return {};
}

Result<void> show_quota_here(Console& console, const Call& call) {
  if (!may_read_cluster_file(console.cluster_file)) {
    TRY_ASSIGN(const QuotaSubject one, quota_subject_of(call, VolumeId{}));
    return show_own(call.text("directory").value_or("."),
                    {.only_one = true, .kind = one.kind, .id = one.id, .json = console.json});
  }
  TRY_ASSIGN(const Json result, perform(console, show_quota, call, ClusterFile::any));
  console.print(result);
  return {};
}

// Counts what the directory already contains.
runtime::Task<Result<void>> count_quota_directory(Context* context, QuotaSubject subject, std::string path) {
  const auto show = [context](const meta::CountDirectoryReply& so_far) {
    context->progress("files and directories counted:", static_cast<u64>(so_far.counted.inodes), 0);
  };
  const meta::CountDirectoryReply done = co_await client::count_directory(context->router, subject, show);
  if (done.linked != 0)
    context->warn(fmt::format(
        "{} files in it had several names when they were counted. They are charged to it, also where another "
        "name is elsewhere: `find {} ! -type d -links +1` lists them.\n",
        done.linked, path));
  co_return Result<void>();
}

// Limits that are not given stay unchanged.
Result<meta::QuotaLimits> changed_limits(meta::QuotaLimits limits, const Call& call) {
  limits.hard.bytes = call.number("limit_bytes").value_or(limits.hard.bytes);
  limits.hard.inodes = call.number("limit_inodes").value_or(limits.hard.inodes);
  limits.soft.bytes = call.number("soft_bytes").value_or(limits.soft.bytes);
  limits.soft.inodes = call.number("soft_inodes").value_or(limits.soft.inodes);
  limits.grace_seconds = call.body.value("grace_seconds", limits.grace_seconds);
  TRY(check_soft_limits(limits));
  return limits;
}

Reply change_limits(Context* context, QuotaSubject subject, Call call) {
  if (subject.kind == QuotaKind::directory) {
    co_await changed_limits(meta::QuotaLimits(), call);  // a count cannot be undone
    // It comes first, because it ends the limits of a removed directory that had the same id.
    co_await count_quota_directory(context, subject, text_of(call, "directory"));
  }
  QuotaTable table = co_await client::read_quotas(context->router);
  const meta::QuotaLimits& old = table[subject].limits;
  if (call.flag("create_only") && (old.hard.bytes | old.hard.inodes | old.soft.bytes | old.soft.inodes) != 0)
    co_return fail(Errc::exists,
                   fmt::format("this {} has a quota already: edit that one", text_of(call, "kind")));
  const meta::QuotaLimits limits = co_await changed_limits(old, call);
  co_await client::set_quota(context->router, subject, limits);
  if (context->console == nullptr) co_return Json::object();
  co_await context->env.executor().sleep(kQuotaPropagation);
  co_return co_await show_quota(context, std::move(call));
}

Reply set_directory_quota(Context* context, Call call) {
  const Result<client::Inode> found = co_await context->files->resolve(*call.text("path")).result();
  if (!found && is_retryable(found.error().code)) co_return fail(found.error());
  if (!found || found->type != client::FileType::directory)
    co_return fail(Errc::not_found, "'path' is not a directory of this volume");
  const meta::QuotaSubject subject{QuotaKind::directory, context->files->volume().id, found->id.value};
  co_return co_await change_limits(context, subject, std::move(call));
}

Reply set_quota_limits(Context* context, Call call) {
  if (call.text("kind") == "directory" && call.text("path"))
    co_return co_await in_volume<set_directory_quota>(context, std::move(call));
  const QuotaSubject subject = co_await find_quota_subject(context, call);
  co_return co_await change_limits(context, subject, std::move(call));
}

Reply clear_quota(Context* context, Call call) {
  const QuotaSubject subject = co_await find_quota_subject(context, std::move(call));
  co_await client::set_quota(context->router, subject, meta::QuotaLimits());
  co_return Json::object();
}

constexpr std::size_t kMaxSpaceVolumes = 100;
constexpr std::size_t kMaxSpaceOwners = 30;  // of each kind in each volume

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
  if (const std::string kind = text_of(call, "kind"); !kind.empty())
    std::erase_if(items.get_ref<Json::array_t&>(),
                  [&kind](const Json& item) { return item["kind"] != kind; });
  co_return largest_first(std::move(items));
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
Reply list_directories(Context* context, Call call) {
  const meta::Volume volume = context->files->volume();
  client::QuotaTable table = co_await client::read_quotas(context->router);
  std::erase_if(table, [&volume](const auto& entry) {
    return entry.first.kind != QuotaKind::directory || entry.first.volume != volume.id;
  });
  const VolumeNames names = {{volume.id, volume.name}};
  Json page = co_await web::page_of(call, largest_first(quota_items(table, names)));
  client::DirectoryPaths paths(*context->files);
  for (Json& item : page["items"]) {
    const Result<std::string> path =
        co_await paths.path_of(InodeId{std::stoull(item["id"].get<std::string>())}).result();
    if (!path && is_retryable(path.error().code)) co_return fail(path.error());
    item["path"] = path.value_or("");
  }
  co_return page;
}

}  // namespace

void add_quota_operations(Table& table) {
  const Access reads{Role::viewer, Tenants::refused, Audit::never},
      changes{Role::operator_, Tenants::own_volume, Audit::always};
  const Arguments subject = {
      arg::text("--volume", "of this volume, or of users and groups in it (default)").as_subject(),
      arg::text("--user", "of this user: name or number").command_only(),
      arg::text("--group", "of this group: name or number").excludes("--user").command_only(),
      arg::text("--directory", "of all that is in this directory: a path in a mount")
          .excludes("--user|--group")
          .command_only(),
      arg::text("kind", "what is limited").one_of("volume|user|group|directory").required().request_only(),
      arg::text("id", "the name or number of a user or group").request_only(),
      arg::text("path", "of a directory; its first quota waits until its contents are counted")
          .request_only()};
  const Arguments limits = {
      arg::size("--bytes", "hard limit, such as 10GiB").named("limit_bytes"),
      arg::count("--inodes", "hard limit on files, directories and links").named("limit_inodes"),
      arg::size("--soft-bytes", "limit that may be exceeded for the grace period"),
      arg::count("--soft-inodes", "the same for files, directories and links"),
      arg::decimal("--grace-days", "how long a soft limit may be exceeded (7)")
          .in("days")
          .within(0, UINT32_MAX)
          .command_only(),
      arg::number("grace_seconds", "how long a soft limit may be exceeded")
          .in("seconds")
          .within(0, kMaxGraceSeconds)
          .request_only()};
  table.group("quota", "limit and show what volumes, users, groups and directories use");
  table.add(
      {.command = "quota report",
       .summary = "show all usage and limits, or those that apply to you",
       .access = reads,
       .arguments = {arg::text(
           "path",
           "show what applies to you there, in a mount; users without the cluster file see nothing else")},
       .local = report_quotas_here});
  table.add({.command = "quota show",
             .summary = "show the usage and limits of one volume, user, group or directory",
             .access = reads,
             .arguments = subject,
             .prepare = choose_quota_subject,
             .local = show_quota_here});
  table.add({.command = "quota set",
             .route = {"PATCH /volumes/{volume}/quota", "changeQuota"},
             .summary = "limit a volume, or a user, group or directory in it; 0 removes a limit",
             .access = changes,
             .arguments = subject + limits + Arguments{arg::create_only()},
             .run = set_quota_limits,
             .prepare = prepare_quota_change,
             .accepts = ClusterFile::any});
  table.add({.command = "quota clear",
             .summary = "remove all limits of one volume, user, group or directory",
             .access = {Role::operator_, Tenants::refused, Audit::always},
             .arguments = subject,
             .run = clear_quota,
             .prepare = choose_quota_subject,
             .accepts = ClusterFile::any});
  table.add({.route = {"GET /quotas", "listQuotas", "QuotaPage"},
             .summary = "usage and limits, largest first",
             .access = reads,
             .arguments = {arg::text("kind", "only this kind")},
             .run = with_owner_names<list_quotas>});
  table.add({.route = {"GET /space", "getSpace", "SpaceMap"},
             .summary = "the 100 largest volumes, each with its 30 largest users and groups",
             .access = reads,
             .run = with_owner_names<get_space>});
  table.add({.route = {"GET /volumes/{volume}/directories", "listDirectoryQuotas", "QuotaPage"},
             .summary = "directories with a quota, largest first, with their paths",
             .access = {Role::operator_, Tenants::own_volume, Audit::never},
             .run = in_volume<list_directories>});
}

}  // namespace claudefs::manage
