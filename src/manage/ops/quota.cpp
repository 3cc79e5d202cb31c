// The usage and limits of volumes, users, groups and directories. docs/quotas.md
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstdio>
#include <map>

#include <fmt/chrono.h>
#include <fmt/format.h>

#include "base/unit_warnings.h"
#include "client/quota.h"
#include "manage/core/cluster_access.h"
#include "manage/core/quota_admin.h"
#include "manage/core/quota_csv.h"
#include "manage/core/tenant_admin.h"
#include "manage/core/volume_admin.h"
#include "manage/local/mount_socket.h"
#include "manage/local/mounted_path.h"
#include "manage/local/owner_table.h"
#include "manage/local/process.h"
#include "manage/operation.h"
#include "manage/ops/quota_import.h"
#include "manage/quota_paths.h"
#include "manage/reports/quota_report.h"
#include "manage/reports/text.h"
#include "manage/with_owner_names.h"
#include "meta/hlc.h"
#include "meta/volumes.h"

namespace claudefs::manage {
namespace {

using meta::QuotaKind;
using meta::QuotaSubject;

constexpr runtime::Duration kQuotaPropagation = std::chrono::seconds(1);  // to the mounts

Result<u64> id_of(const std::string& text, OwnerKind kind) {
  if (const std::optional<u32> id = OwnerTable(kind).id_of(text)) return *id;
  char* end = nullptr;
  const unsigned long number = std::strtoul(text.c_str(), &end, 10);
  if (end != text.c_str() && *end == '\0' && number <= UINT32_MAX) return number;
  return fail(Errc::invalid_argument, fmt::format("this machine knows no {} {}; give the number",
                                                  kind == OwnerKind::user ? "user" : "group", text));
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
  call.body.update({{"kind", "directory"}, {"inode", mounted->inode.value}, {"path", mounted->path}});
  return {};
}

// Released scripts rely on `default`, so only the options for defaults follow the working directory.
Result<void> choose_quota_volume(const Console& console, Call& call, bool follows_mount) {
  if (!call.id.empty()) return {};
  call.id = meta::kDefaultVolumeName;
  const Result<std::optional<std::string>> here = volume_of_working_directory(console);
  if (follows_mount && !here) return fail(here.error().code, here.error().text + "; pass --volume");
  const std::string mounted = here.value_or(std::nullopt).value_or(call.id);
  if (follows_mount)
    call.id = mounted;
  else if (mounted != call.id && may_read_cluster_file(console.cluster_file))
    fmt::print(
        stderr,
        "claudefs: warning: this is for volume '{0}'; for '{1}', which is mounted here, pass --volume {1}\n",
        call.id, mounted);
  return {};
}

Result<void> choose_quota_subject(Console& console, Call& call) {
  if (const auto path = call.text("directory")) return choose_quota_directory(console, *path, call);
  call.body["kind"] = call.flag("default_user")    ? "default-user"
                      : call.flag("default_group") ? "default-group"
                                                   : "volume";
  TRY(choose_quota_volume(console, call, call.body["kind"] != "volume"));
  for (const auto& [option, kind] :
       {std::pair("user", OwnerKind::user), std::pair("group", OwnerKind::group)})
    if (const auto name = call.text(option)) {
      TRY_ASSIGN(const u64 id, id_of(*name, kind));
      call.body.update({{"kind", option}, {"id", std::to_string(id)}});
    }
  return {};
}

// Releases have rounded a fraction of a byte to 0.
bool rounds_to_no_limit(std::string_view text) {
  double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc() && end == text.data() + text.size() && number > 0 && number < 0.5;
}

Result<u64> parse_byte_limit(const Argument&, std::string_view text) {
  return rounds_to_no_limit(text) ? 0 : parse_size(text);
}

std::string doubt_byte_limit(std::string_view text) {
  if (!rounds_to_no_limit(text)) return fraction_warning(text);
  return fmt::format("{0} means 0 bytes, which removes the limit: add a unit, such as {0}TiB", text);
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
  if (const std::optional<QuotaSubject> sample = subject_of_kind(kind);
      sample && (kind == "volume" || meta::is_default_subject(*sample)) &&
      call.text("id").value_or("0") == "0" && !call.text("path"))
    return QuotaSubject{sample->kind, volume, sample->id};
  if ((kind != "user" && kind != "group") || call.text("path"))
    return fail(
        Errc::invalid_argument,
        "'kind' must be user or group with an 'id', directory with a 'path', or another with neither");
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

runtime::Task<Result<void>> add_tenant_quotas(Context* context, Json* rows) {
  const TenantAdmin admin{context->router};
  for (const auto& [tenant, used, limit] : co_await admin.totals()) {
    QuotaBook one;
    one.table[tenant.quota_subject()] = {used, {.hard = limit}};
    if (!limit.is_nothing()) one.own[tenant.quota_subject()] = {.hard = limit};
    rows->emplace_back(quota_rows(one, {}).front())["tenant_name"] = tenant.name;
  }
  co_return Result<void>();
}

Reply report_quotas(Context* context, Call call) {
  QuotaBook book = co_await read_quota_book(context->router);
  VolumeNames names;
  for (const meta::Volume& volume : (co_await context->router.call(ShardId{0}, meta::ListVolumes())).volumes)
    if (volume.state == meta::VolumeState::active || !call.flag("csv")) names[volume.id] = volume.name;
  std::optional<VolumeId> only;
  if (const auto name = call.text("volume"))
    only = (co_await context->router.call(ShardId{0}, meta::FindVolume(*name))).id;
  std::erase_if(book.table, [&](const auto& entry) {
    const auto& [subject, line] = entry;
    const bool is_over = line.bytes_over_since != meta::Hlc{} || line.inodes_over_since != meta::Hlc{};
    return subject.volume != only.value_or(subject.volume) || (call.flag("over") && !is_over) ||
           (call.flag("csv") && !names.contains(subject.volume));
  });
  Json rows = quota_rows(book, names);
  if (!only && !call.flag("over")) co_await add_tenant_quotas(context, &rows);
  const Result<void> named = co_await add_quota_paths(context, &rows).result();
  if (call.flag("csv")) co_await named;
  if (!named)
    context->warn(fmt::format("claudefs: warning: some paths are missing: {}\n", named.error().text));
  co_return rows;
}

Reply show_quota(Context* context, Call call) {
  const QuotaSubject subject = co_await find_quota_subject(context, call);
  Json rows = quota_rows(co_await read_one_quota(context->router, subject), {{subject.volume, call.id}});
  if (const auto path = call.text("path")) rows.front()["path"] = *path;
  co_await add_owner_names(context->env, rows);
  context->show(quotas_to_text(rows));
  co_return rows;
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

void add_all_owner_names(Json& rows) {
  OwnerTable users(OwnerKind::user), groups(OwnerKind::group);
  for (Json& row : rows) {
    const std::string kind = row["kind"];
    if (kind != "user" && kind != "group") continue;
    if (const std::string name = (kind == "user" ? users : groups).name_of(row["id"]); !name.empty())
      row[kind + "_name"] = name;
  }
}

Result<void> report_quotas_here(Console& console, const Call& call) {
  if (call.flag("csv") && console.json) return fail(Errc::invalid_argument, "choose --csv or --json");
  const bool is_of_all = call.text("volume") || call.flag("csv") || call.flag("over");
  if (is_of_all && call.text("path"))
    return fail(Errc::invalid_argument,
                "a path shows your own quotas: leave it out with --volume, --csv or --over");
  if (call.text("path") || (!is_of_all && !may_read_cluster_file(console.cluster_file)))
    return show_own(call.text("path").value_or("."), {.json = console.json});
  TRY_ASSIGN(Json rows, perform(console, report_quotas, call, ClusterFile::any));
  add_all_owner_names(rows);
  console.print(rows);
  if (console.json) return {};
  const std::string text = call.flag("csv") ? quotas_to_csv(rows) : quotas_to_text(rows);
  if (std::fputs(text.c_str(), stdout) != EOF && std::fflush(stdout) == 0) return {};
  return fail_errno(errno, "standard output");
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
  const QuotaBook book = co_await read_one_quota(context->router, subject);
  if (call.flag("create_only") && book.own.contains(subject))
    co_return fail(Errc::exists,
                   fmt::format("this {} has a quota already: edit that one", text_of(call, "kind")));
  const meta::QuotaLimits limits = co_await changed_limits(book.table.at(subject).limits, call);
  const bool exempts = !is_limited(limits) && meta::may_follow_default(subject) &&
                       book.own.contains(meta::default_subject_of(subject));
  if (exempts || meta::is_default_subject(subject))
    co_await change_quotas(context->env, context->router, std::vector(1, meta::QuotaChange(subject, limits)));
  else
    co_await client::set_quota(context->router, subject, limits);
  if (context->console == nullptr) co_return Json::object();
  co_await await_quotas_at_mounts(context);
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
  if (call.text("kind") == "directory" && call.text("path") && !call.body.contains("inode"))
    co_return co_await in_volume<set_directory_quota>(context, std::move(call));
  const QuotaSubject subject = co_await find_quota_subject(context, call);
  co_return co_await change_limits(context, subject, std::move(call));
}

Reply clear_quota(Context* context, Call call) {
  const QuotaSubject subject = co_await find_quota_subject(context, call);
  if (meta::is_default_subject(subject))
    co_await change_quotas(context->env, context->router, std::vector(1, meta::QuotaChange(subject)));
  else
    co_await client::set_quota(context->router, subject, meta::QuotaLimits());
  std::string whose = text_of(call, "kind");
  for (const char* option : {"user", "group", "path"})
    if (const auto name = call.text(option)) whose += " " + printable_path(*name);
  context->show(
      fmt::format("removed the limits of {}volume '{}'\n", whose == "volume" ? "" : whose + " in ", call.id));
  if (!meta::may_follow_default(subject)) co_return Json::object();
  if (is_limited((co_await read_one_quota(context->router, subject)).table.at(subject).limits))
    context->show("the volume's default applies now\n");
  co_return Json::object();
}

constexpr std::size_t kMaxSpaceVolumes = 100;
constexpr std::size_t kMaxSpaceOwners = 30;  // of each kind in each volume

Json largest_first(Json items, std::size_t max = SIZE_MAX) {
  std::vector<std::pair<i64, std::size_t>> order;  // ties need an order too, or pages could overlap
  for (const Json& item : items) order.emplace_back(-item["bytes"].get<i64>(), order.size());
  std::ranges::sort(order);
  order.resize(std::min(order.size(), max));
  Json sorted = Json::array();
  for (const auto& [bytes, at] : order) sorted.push_back(std::move(items[at]));
  return sorted;
}

Json quota_items(const QuotaBook& book, const VolumeNames& names) {
  Json items = quota_rows(book, names);
  for (Json& item : items)
    item["id"] = item["id"].dump();  // an inode number does not fit a JavaScript number
  return items;
}

// Only the requested page gets paths, which cost listings. Viewers see no names of files.
Reply list_quotas(Context* context, Call call) {
  const VolumeNames names = co_await admin::read_volume_names(context->router);
  QuotaBook book = co_await read_quota_book(context->router);
  if (const std::string kind = text_of(call, "kind"); !kind.empty())
    std::erase_if(book.table, [&kind](const auto& entry) { return kind_name_of(entry.first) != kind; });
  Json items = largest_first(quota_items(book, names));
  if (call.query.contains("q")) co_await add_owner_names(context->env, items);  // the filter matches names
  Json page = co_await web::page_of(call, std::move(items));
  co_await add_owner_names(context->env, page["items"]);
  if (call.user.role >= Role::operator_) (void)co_await add_quota_paths(context, &page["items"]).result();
  co_return page;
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

Reply list_directories(Context* context, Call call) {
  const meta::Volume volume = co_await context->router.call(ShardId{0}, meta::FindVolume(call.id));
  QuotaBook book = co_await read_quota_book(context->router);
  std::erase_if(book.table, [&volume](const auto& entry) {
    return entry.first.kind != QuotaKind::directory || entry.first.volume != volume.id;
  });
  const VolumeNames names = {{volume.id, volume.name}};
  Json page = co_await web::page_of(call, largest_first(quota_items(book, names)));
  co_await add_quota_paths(context, &page["items"]);
  co_return page;
}

}  // namespace

Result<std::optional<std::string>> volume_of_working_directory(const Console& console) {
  TRY_ASSIGN(const std::optional<MountedPath> mounted, PathLocator().locate("."));
  if (!mounted || is_of_other_cluster(*mounted, console.cluster_file)) return std::nullopt;
  return mounted->volume;
}

runtime::Task<void> await_quotas_at_mounts(Context* context) {
  co_await context->env.executor().sleep(kQuotaPropagation);
}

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
      arg::flag("--default-user", "of each user without limits of their own; in a mount, in its volume")
          .excludes("--user|--group|--directory")
          .command_only(),
      arg::flag("--default-group", "the same for each group")
          .excludes("--user|--group|--directory|--default-user")
          .command_only(),
      arg::text("kind", "what is limited")
          .one_of("volume|user|group|directory|default-user|default-group")
          .required()
          .request_only(),
      arg::text("id", "the name or number of a user or group").request_only(),
      arg::text("path", "of a directory; its first quota waits until its contents are counted")
          .request_only()};
  const Arguments limits = {
      arg::size("--bytes", "hard limit, such as 10GiB")
          .named("limit_bytes")
          .parsed_by(parse_byte_limit)
          .doubted_by(doubt_byte_limit),
      arg::count("--inodes", "hard limit on files, directories and links").named("limit_inodes"),
      arg::size("--soft-bytes", "limit that may be exceeded for the grace period")
          .parsed_by(parse_byte_limit)
          .doubted_by(doubt_byte_limit),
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
  table.add({.command = "quota report",
             .summary = "show all usage and limits, or those that apply to you",
             .access = reads,
             .arguments = {arg::text("path",
                                     "show what applies to you there, in a mount; users without the cluster "
                                     "file see nothing else"),
                           arg::text("--volume", "only this volume"),
                           arg::flag("--over", "only what is over a soft limit"),
                           arg::flag("--csv", "for spreadsheets and `quota import`")},
             .local = report_quotas_here});
  table.add({.command = "quota import",
             .summary = "set the limits in a CSV file, all or none",
             .access = {Role::operator_, Tenants::refused, Audit::always},
             .arguments = {arg::text("file", "as `quota report --csv` writes it").required(),
                           arg::text("--volume", "of rows that name none; default: that of this directory"),
                           arg::flag("-n,--dry-run", "only show the differences")},
             .local = import_quotas});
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
             .summary = "remove the limits of one volume, user, group or directory; a default then applies",
             .access = {Role::operator_, Tenants::refused, Audit::always},
             .arguments = subject,
             .run = clear_quota,
             .prepare = choose_quota_subject,
             .accepts = ClusterFile::any});
  table.add({.route = {"GET /quotas", "listQuotas", "QuotaPage"},
             .summary = "usage and limits, largest first",
             .access = reads,
             .arguments = {arg::text("kind", "only this kind")},
             .run = list_quotas});
  table.add({.route = {"GET /space", "getSpace", "SpaceMap"},
             .summary = "the 100 largest volumes, each with its 30 largest users and groups",
             .access = reads,
             .run = with_owner_names<get_space>});
  table.add({.route = {"GET /volumes/{volume}/directories", "listDirectoryQuotas", "QuotaPage"},
             .summary = "directories with a quota, largest first, with their paths",
             .access = {Role::operator_, Tenants::own_volume, Audit::never},
             .run = list_directories});
}

}  // namespace claudefs::manage
