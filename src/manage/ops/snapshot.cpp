// Snapshots and clones. docs/snapshots.md
#include <cstdio>

#include <fmt/chrono.h>

#include "manage/core/admin_access.h"
#include "manage/core/volume_admin.h"
#include "manage/local/mounted_path.h"
#include "manage/local/process.h"
#include "manage/operation.h"
#include "manage/ops/nouns.h"
#include "manage/reports/snapshot_report.h"
#include "manage/reports/text.h"
#include "manage/tenancy.h"
#include "meta/recovery_points.h"

namespace claudefs::manage {
namespace {

using client::SnapshotAdmin;

SnapshotAdmin snapshot_admin_of(const Context* context) {
  if (context->console != nullptr) context->router.set_give_up_after(std::chrono::seconds(60));
  return {context->env, context->router, *context->files, std::bind_front(&Context::progress, context)};
}

struct Target {  // VOLUME[/PATH][@NAME]
  std::string volume, path, name;
};

// A path may contain '@', but a name has neither that nor '/'.
Target split_target(std::string text) {
  Target target;
  if (const std::size_t at = text.find_last_of("@/"); at != text.npos && text[at] == '@') {
    target.name = text.substr(at + 1);
    text.resize(at);
  }
  target.volume = text.substr(0, text.find('/'));
  target.path = text.substr(target.volume.size());
  return target;
}

// A further snapshot of the same volume, as NAME, @NAME or VOLUME@NAME.
Result<std::string> sibling_name(const Target& first, const std::string& text) {
  if (!text.contains('@')) return text;
  const Target other = split_target(text);
  if (other.volume.empty() || other.volume == first.volume) return other.name;
  return fail(Errc::invalid_argument, "the snapshots must be of one volume");
}

// No volume's name begins like "/a" or "./a", so such a target is a path in a mount.
Result<Target> locate_target(const Console& console, const std::string& text) {
  Target target = split_target(text);
  if (!text.starts_with('/') && target.volume != "." && target.volume != "..") return target;
  const std::string path = target.volume + target.path;
  TRY_ASSIGN(std::optional<MountedPath> mounted, PathLocator().locate(path, LastLink::keep));
  // A link stands for itself, so that it can be restored, unless it leads to a directory of another volume.
  const std::optional<MountedPath> behind = PathLocator().locate(path).value_or(std::nullopt);
  if (!mounted || (behind && behind->is_directory && behind->volume != mounted->volume)) mounted = behind;
  if (!mounted) return Target{};
  if (is_of_other_cluster(*mounted, console.cluster_file))
    return fail(Errc::invalid_argument,
                fmt::format("{} is not in the cluster of {}: name its file with --cluster", path,
                            console.cluster_file));
  return Target{mounted->volume, mounted->path, target.name};
}

// Turns a command's operands into the fields of a request.
Result<void> take_snapshot_target(Console& console, Call& call) {
  TRY_ASSIGN(const Target target, locate_target(console, text_of(call, "target")));
  if (call.text("target") && (target.volume.empty() || target.volume.contains('@')))
    return fail(
        Errc::invalid_argument,
        "write VOLUME[/PATH][@NAME], such as default/projects@monday, or a path in a mount before the @");
  // With an unset variable, VOLUME@$NAME would stand for the present state.
  if (text_of(call, "target").ends_with('@') || text_of(call, "to").ends_with('@'))
    return fail(Errc::invalid_argument, "name the snapshot, as in VOLUME@NAME, or leave the @ out");
  call.id = target.volume;
  std::vector<std::string> names{target.name};
  for (const std::string& text : call.texts("more")) {
    TRY_ASSIGN(std::string name, sibling_name(target, text));
    names.push_back(std::move(name));
  }
  TRY_ASSIGN(const std::string to, sibling_name(target, text_of(call, "to")));
  call.body.update({{"name", target.name}, {"path", target.path}, {"names", names}, {"to", to}});
  return {};
}

Result<void> take_clone_source(Console& console, Call& call) {
  const std::string name = text_of(call, "name");
  TRY(take_snapshot_target(console, call));
  call.body.update({{"snapshot", text_of(call, "name")}, {"name", name}});
  return {};
}

Reply in_target_volume(Context* context, Run work, Call call) {
  const bool may_lack_volume = call.text("target") && split_target(text_of(call, "target")).name.empty();
  Result<Json> result = co_await in_session(context, call.id, work, call).result();
  if (!result && result.error().code == Errc::not_found && may_lack_volume)
    result.error().text += ". A snapshot is written VOLUME@NAME";
  co_return result;
}

template <Run kWork>
Reply on_snapshots(Context* context, Call call) {
  return in_target_volume(context, kWork, std::move(call));
}

// These act on a whole snapshot, so a path must not suggest that only a part is meant.
runtime::Task<Result<void>> check_whole(SnapshotAdmin admin, std::string name, std::string given_path) {
  const std::string path = co_await client::normalize_volume_path(given_path);
  if (path.empty()) co_return Result<void>();
  if (!name.empty() && (co_await admin.find(name)).path == path) co_return Result<void>();
  co_return fail(Errc::invalid_argument, "this acts on a whole snapshot; write VOLUME@NAME without a path");
}

Reply create_snapshot(Context* context, Call call) {
  const SnapshotAdmin admin = snapshot_admin_of(context);
  co_return snapshot_json(call.id, co_await admin.create(text_of(call, "name"), text_of(call, "path")));
}

std::string new_snapshot_text(const Json& made, const Call& call) {
  return fmt::format("created {0}@{1}; its files are in .snapshots/{1} of each directory\n", call.id,
                     made["name"].get<std::string>());
}

std::string snapshots_table(const Json& snapshots, const Call&) {
  if (snapshots.empty()) return "no snapshots; `claudefs snapshot create VOLUME@NAME` takes one\n";
  std::vector<std::vector<std::string>> rows{{"snapshot", "path", "created (UTC)", "unique", "state"}};
  for (const Json& each : snapshots) {
    std::string state = each["state"];
    if (each["held"]) state += ", held";
    if (each["retained"]) state += ", retained";
    if (each["clones"] != 0) state += ", flattening a clone";
    rows.push_back({each["volume"].get<std::string>() + "@" + each["name"].get<std::string>(),
                    printable_path(each["path"].get<std::string>()),
                    fmt::format("{:%F %T}", fmt::gmtime(each["created"].get<std::time_t>())),
                    each.contains("unique_bytes") ? format_size(each["unique_bytes"]) : "-", state});
  }
  return format_table(rows);
}

// Those that cover the target's path.
Reply list_target_snapshots(Context* context, Call call) {
  const SnapshotAdmin admin = snapshot_admin_of(context);
  const std::string name = text_of(call, "name");
  if (!name.empty()) co_await admin.find(name);
  const std::string path = "/" + co_await client::normalize_volume_path(text_of(call, "path"));
  Json shown = Json::array();
  for (const Json& each : co_await list_snapshots_json(admin, !call.flag("no_space"))) {
    const std::string top = each["path"];
    const bool covers = path == "/" || top == "/" || (path + "/").starts_with(top + "/");
    if (covers && (name.empty() || each["name"] == name)) shown.push_back(each);
  }
  co_return shown;
}

Reply list_snapshots_of_volumes(Context* context, Call call) {
  if (!call.id.empty()) co_return co_await on_snapshots<list_target_snapshots>(context, std::move(call));
  Json all = Json::array();
  const meta::ListVolumesReply listed = co_await context->router.call(ShardId{0}, meta::ListVolumes());
  for (const meta::Volume& volume : listed.volumes) {
    if (volume.state != meta::VolumeState::active) continue;
    const Json one = co_await in_session(context, volume.name, list_target_snapshots, call);
    all.insert(all.end(), one.begin(), one.end());
  }
  co_return all;
}

Reply list_newest_snapshots(Context* context, Call call) {
  Json items = co_await list_snapshots_json(snapshot_admin_of(context), call.flag("space"));
  std::ranges::reverse(items.get_ref<Json::array_t&>());
  co_return items;
}

// With an empty `name`, all of the volume's.
runtime::Task<Result<std::vector<meta::Snapshot>>> read_catalog(Context* context, VolumeId volume,
                                                                std::string name) {
  std::vector<meta::Snapshot> all;
  if (!name.empty()) {
    const meta::FindSnapshot request{{volume, {}}, std::move(name)};
    const Result<meta::Snapshot> found = co_await context->router.call(ShardId{0}, request).result();
    if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
    if (found) all.push_back(*found);
    co_return all;
  }
  for (meta::ListSnapshots request{{volume, {}}};; request.ref = all.back().ref) {
    const meta::ListSnapshots::Reply page = co_await context->router.call(ShardId{0}, request);
    all.insert(all.end(), page.snapshots.begin(), page.snapshots.end());
    if (page.end) co_return all;
  }
}

// Needs no session for each volume.
Reply get_all_snapshots(Context* context, Call call) {
  Json items = Json::array();
  const std::string only = call.query["volume"];
  for (const VolumeInfo& info : co_await describe_volumes(context->router)) {
    const meta::Volume& volume = info.volume;
    if (volume.state != meta::VolumeState::active || !call.user.may_see(info.owner.tenant)) continue;
    if (!only.empty() && only != volume.name) continue;
    for (const meta::Snapshot& snapshot : co_await read_catalog(context, volume.id, call.query["name"]))
      items.emplace_back(snapshot_json(volume.name, snapshot))["volume_id"] = volume.id.value;
  }
  co_return items;
}

Reply remove_snapshots(Context* context, Call call) {
  const SnapshotAdmin admin = snapshot_admin_of(context);
  co_await check_whole(admin, text_of(call, "name"), text_of(call, "path"));
  co_return co_await delete_snapshots(admin, call.texts("names"), call.flag("dry_run"));
}

std::string removed_snapshots_text(const Json& done, const Call& call) {
  const bool dry_run = call.flag("dry_run");
  std::string out;
  for (const Json& name : done["snapshots"])
    out += fmt::format("{} {}@{}\n", dry_run ? "would delete" : "deleted", call.id, name.get<std::string>());
  if (!dry_run) return out + "space is freed in the background\n";
  return out + fmt::format("would free {} of file content, not counting what the trash still has\n",
                           format_size(done["freed_bytes"]));
}

Reply hold_snapshot(Context* context, Call call) {
  const SnapshotAdmin admin = snapshot_admin_of(context);
  co_await check_whole(admin, text_of(call, "name"), text_of(call, "path"));
  co_return snapshot_json(call.id, co_await admin.hold(text_of(call, "name"), !call.flag("release")));
}

std::string held_snapshot_text(const Json& snapshot, const Call& call) {
  return fmt::format("{}@{} is {}\n", call.id, text_of(call, "name"), snapshot["held"] ? "held" : "released");
}

Reply diff_snapshot(Context* context, Call call) {
  const SnapshotAdmin admin = snapshot_admin_of(context);
  const bool as_text = context->console != nullptr && !context->console->json;  // there may be millions
  Json items = Json::array();
  std::string text;
  for (const client::SnapshotChange& change :
       co_await admin.diff(text_of(call, "name"), text_of(call, "to"), text_of(call, "path"))) {
    const char* const slash = change.type == client::FileType::directory && !change.path.empty() ? "/" : "";
    const std::string from = change.old_path.empty() ? "" : fmt::format("/{}{} -> ", change.old_path, slash);
    if (as_text)
      text +=
          printable_path(fmt::format("{} {}/{}{}", name_of(change.kind), from, change.path, slash)) + "\n";
    else
      items.push_back(change_json(change));
  }
  context->show(text);
  co_return items;
}

Reply clone_snapshot(Context* context, Call call) {
  co_await check_quota_left(context, call.user, true);
  const SnapshotAdmin admin = snapshot_admin_of(context);
  co_await check_whole(admin, text_of(call, "snapshot"), text_of(call, "path"));
  const meta::Volume made = co_await clone_volume(admin, text_of(call, "snapshot"), text_of(call, "name"));
  if (call.flag("wait")) co_await admin.wait_until_flattened(made.id);
  co_return Json{{"name", made.name}, {"id", made.id.value}};
}

std::string clone_text(const Json&, const Call& call) {
  return fmt::format("created the volume '{0}'; `claudefs mount HOST:PORT/{0} DIRECTORY` mounts it\n",
                     text_of(call, "name"));
}

Argument snapshot_target(std::string_view form) {
  return arg::text("target", form).required().command_only();
}

}  // namespace

Reply check_snapshot_restore(Context* context, Call call) {
  const SnapshotAdmin admin = snapshot_admin_of(context);
  co_await admin.check_restore(text_of(call, "name"));
  co_return Json();
}

Reply restore_snapshot(Context* context, Call call) {
  const SnapshotAdmin admin = snapshot_admin_of(context);
  const bool is_point = meta::is_recovery_point((co_await admin.find(text_of(call, "name"))).ref.id);
  const client::SnapshotRestored done = co_await admin.restore(text_of(call, "name"), text_of(call, "path"));
  for (const std::string& failure : done.failures) context->show("failed: " + printable_path(failure) + "\n");
  context->show(
      fmt::format("{} restored, {} removed, {} unchanged, {} failed\nthe state before is in {}@{}\n",
                  done.restored, done.removed, done.unchanged, done.failed, call.id, done.replaced.name));
  if (done.made_directories != 0 && is_point)
    context->warn(
        fmt::format("{} directories were made again. A recovery point has no quotas: set those that they had "
                    "at this site.\n",
                    done.made_directories));
  if (done.failed != 0) context->set_incomplete();
  co_return restored_json(done);
}

void add_snapshot_operations(Table& table) {
  const Access changes{Role::admin, Tenants::own_volume, Audit::always};
  const Argument name = arg::text("name", "the snapshot").request_only();
  const Argument path = arg::text("path", "only this part of the volume").request_only();
  table.group("snapshot", "take, compare, restore and delete snapshots");
  table.add(
      {.command = "snapshot create",
       .route = {"POST /volumes/{volume}/snapshots", "createSnapshot", "Snapshot"},
       .summary = "take a snapshot of a volume or directory",
       .access = {Role::operator_, Tenants::own_volume, Audit::always},
       .arguments = {snapshot_target("VOLUME[/DIRECTORY][@NAME]; the default name is the time"), name, path},
       .run = on_snapshots<create_snapshot>,
       .prepare = take_snapshot_target,
       .text = new_snapshot_text});
  table.add({.command = "snapshot list",
             .summary = "list snapshots, with the space that each alone keeps",
             .access = {Role::viewer, Tenants::refused, Audit::never},
             .arguments = {arg::text("target", "VOLUME[/DIRECTORY][@NAME]; default: all volumes"),
                           arg::flag("--no-space", "do not measure, which takes long after many changes")},
             .run = list_snapshots_of_volumes,
             .prepare = take_snapshot_target,
             .text = snapshots_table});
  table.add({.route = {"GET /volumes/{volume}/snapshots", "listSnapshots", "SnapshotPage"},
             .summary = "a volume's snapshots, newest first",
             .access = {Role::viewer, Tenants::own_volume, Audit::never},
             .arguments = {arg::flag("space", "measure what each alone keeps")},
             .run = in_volume<list_newest_snapshots>});
  table.add({.route = {"GET /snapshots", "listAllSnapshots", "SnapshotPage"},
             .summary = "snapshots of all volumes",
             .access = {Role::viewer, Tenants::filtered, Audit::never},
             .arguments = {arg::text("volume", "only those of this volume"),
                           arg::text("name", "only those of this name")},
             .run = get_all_snapshots});
  table.add(
      {.command = "snapshot delete",
       .route = {"POST /volumes/{volume}/snapshots/delete", "deleteSnapshots", "SnapshotsDeleted"},
       .summary = "delete snapshots",
       .access = changes,
       .arguments = {snapshot_target("VOLUME@NAME, or a range VOLUME@[FIRST]%[LAST]"),
                     arg::texts("more", "further snapshots of that volume").command_only(),
                     arg::texts("names", "the snapshots, or ranges [FIRST]%[LAST]").required().request_only(),
                     arg::flag("--dry-run", "only tell how much this would free")},
       .warning = "Files that only these snapshots keep are lost.",
       .run = on_snapshots<remove_snapshots>,
       .prepare = take_snapshot_target,
       .text = removed_snapshots_text});
  // These two show and copy everybody's files.
  table.add({.command = "snapshot diff",
             .route = {"POST /volumes/{volume}/snapshots/diff", "diffSnapshot", "ChangePage"},
             .summary = "list created, changed, renamed and removed files",
             .access = {Role::admin, Tenants::own_volume, Audit::never},
             .arguments = {snapshot_target("VOLUME[/PATH]@NAME"), name.required(),
                           arg::text("to", "the other snapshot; default: the present"), path},
             .run = on_snapshots<diff_snapshot>,
             .prepare = take_snapshot_target});
  table.add({.command = "snapshot restore",
             .route = {"POST /volumes/{volume}/snapshots/restore", "restoreSnapshot", "SnapshotRestored"},
             .summary = "restore a file, tree or volume; a new snapshot keeps what is replaced",
             .access = changes,
             .arguments = {snapshot_target("VOLUME[/PATH]@NAME"), name.required(), path},
             .run = on_snapshots<restore_snapshot>,
             .prepare = take_snapshot_target});
  table.add(
      {.command = "snapshot hold",
       .route = {"POST /volumes/{volume}/snapshots/hold", "holdSnapshot", "Snapshot"},
       .summary = "protect a snapshot from deletion and expiry",
       .access = {Role::admin, Tenants::refused, Audit::always},
       .arguments = {snapshot_target("VOLUME@NAME"), name.required(), arg::flag("--release", "end the hold")},
       .run = on_snapshots<hold_snapshot>,
       .prepare = take_snapshot_target,
       .text = held_snapshot_text});
  table.add(
      {.command = "clone",
       .route = {"POST /volumes/{volume}/clones", "cloneVolume", "Clone"},
       .summary = "create a writable volume that shares its data with another",
       .access = changes,
       .arguments = {snapshot_target("VOLUME[@SNAPSHOT]"), arg::text("name", "of the new volume").required(),
                     arg::text("snapshot", "default: the present state").request_only(),
                     arg::flag("--wait", "until it no longer needs the snapshot").command_only()},
       .run = on_snapshots<clone_snapshot>,
       .prepare = take_clone_source,
       .text = clone_text});
}

}  // namespace claudefs::manage
