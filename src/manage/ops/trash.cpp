// The trash. A command acts as its user, often through a mount; a request acts as root. docs/trash.md
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <functional>

#include <fmt/format.h>

#include "client/trash.h"
#include "manage/core/cluster_access.h"
#include "manage/core/copy_list.h"
#include "manage/local/ask.h"
#include "manage/local/mount_socket.h"
#include "manage/local/mounted_path.h"
#include "manage/operation.h"
#include "manage/reports/text.h"
#include "manage/reports/trash_report.h"
#include "manage/with_owner_names.h"
#include "wire/codec.h"

namespace claudefs::manage {
namespace {

struct TrashFlags {
  std::string file = kClusterFile;
  std::string path;
  std::string volume;
  std::optional<MountedPath> mounted;  // the path, or else this directory
  std::string to;
  std::string id;
  double older_than = 0;  // hours
  bool recursive = false;
  bool json = false;

  bool only_through_mount = false;
};

TrashFlags trash_flags_of(const Console& console, const Call& call) {
  return {.file = console.cluster_file,
          .path = text_of(call, "path"),
          .volume = call.id,
          .to = text_of(call, "to"),
          .id = text_of(call, "id"),
          .older_than = call.decimal("older_than_hours"),
          .recursive = call.flag("recursive"),
          .json = console.json};
}

meta::Caller own_identity() {
  meta::Caller out{::geteuid(), ::getegid(), {}};
  std::vector<gid_t> groups(static_cast<std::size_t>(std::max(0, ::getgroups(0, nullptr))));
  if (const int count = ::getgroups(static_cast<int>(groups.size()), groups.data()); count > 0)
    out.groups.assign(groups.begin(), groups.begin() + count);
  return out;
}

// This directory need not be usable if the volume is named.
Result<void> choose_mount_here(TrashFlags& options) {
  Result<std::optional<MountedPath>> here = PathLocator().locate(".");
  if (!here && options.volume.empty()) return fail(here.error());
  options.mounted = here.value_or(std::nullopt);
  if (options.mounted && is_of_other_cluster(*options.mounted, options.file)) {
    options.only_through_mount = options.file == kClusterFile && options.volume.empty();
    if (!options.only_through_mount) options.mounted.reset();
  }
  if (options.mounted && options.volume.empty()) options.volume = options.mounted->volume;
  return {};
}

// Accepts a path below a mount of this machine, which also determines the volume, or a path from the volume's
// root.
Result<std::string> path_of(const std::string& text, LastLink last, TrashFlags& options) {
  if (text.starts_with('?')) return text;  // `trash list` shows files this way if their directory is gone
  TRY_ASSIGN(const std::optional<MountedPath> mounted, PathLocator().locate(text, last));
  if (!mounted && text.starts_with('/')) return text;
  if (!mounted)
    return fail(
        Errc::invalid_argument,
        fmt::format("{} is in no ClaudeFS mount; give a path in one, or from the volume's root with /",
                    text));
  if (options.volume.empty()) options.volume = mounted->volume;
  if (options.volume != mounted->volume)
    return fail(Errc::invalid_argument,
                fmt::format("{} is in the volume '{}', not in '{}'", text, mounted->volume, options.volume));
  if (!options.mounted) options.mounted = mounted;
  if (options.mounted->cluster && mounted->cluster && options.mounted->cluster != mounted->cluster)
    return fail(Errc::invalid_argument, fmt::format("{} is in another cluster", text));
  options.only_through_mount |= is_of_other_cluster(*mounted, options.file);
  return mounted->path;
}

Result<InodeId> trash_id_of(const std::string& text) {
  if (text.empty()) return InodeId{};
  char* end = nullptr;
  const InodeId id{std::strtoull(text.c_str(), &end, 16)};
  if (*end == '\0' && id != InodeId{}) return id;
  return fail(Errc::invalid_argument,
              fmt::format("--id {}: give the id that `claudefs trash list` shows", text));
}

Reply answer_here(MountQuestion question, TrashAnswer* answer, Context* context, Call) {
  client::FileSystem& files = *context->files;
  if (question.empty_trash)
    *answer =
        co_await empty_trash(context->env, files, context->router, own_identity(), *question.empty_trash);
  else
    *answer = co_await answer_trash(files, context->router, own_identity(), std::move(question.trash));
  co_return Json();
}

// Whoever may not read the cluster file asks the process behind the mount, which knows who asks.
Result<TrashAnswer> ask_trash(Console& console, const TrashFlags& options, const MountQuestion& question) {
  if ((options.only_through_mount || !may_read_cluster_file(options.file)) && options.mounted &&
      options.volume == options.mounted->volume) {
    TRY_ASSIGN(MountAnswer answer, ask_behind_mount(options.mounted->mount, question));
    return std::move(answer.trash);
  }
  TrashAnswer answer;
  const std::string volume = options.volume.empty() ? meta::kDefaultVolumeName : options.volume;
  const auto work = [&](Context* context, Call call) {
    return in_session(context, volume, std::bind_front(answer_here, question, &answer), std::move(call));
  };
  TRY(perform(console, work, {}, ClusterFile::any));
  return answer;
}

// A link may have taken the name of what was removed. It is followed if the trash has nothing of that name.
Result<LastLink> choose_last_link(Console& console, TrashFlags options) {
  std::error_code error;
  if (!std::filesystem::is_symlink(options.path, error)) return LastLink::follow;
  const Result<std::string> own = path_of(options.path, LastLink::keep, options);
  if (!own || !options.mounted) return LastLink::follow;
  TRY_ASSIGN(const TrashAnswer answer, ask_trash(console, options, {.trash = {.path = *own, .json = true}}));
  return Json::parse(answer.text, nullptr, false).empty() ? LastLink::follow : LastLink::keep;
}

Result<void> list_trash_here(Console& console, const Call& call) {
  TrashFlags options = trash_flags_of(console, call);
  TRY_ASSIGN(const LastLink last, choose_last_link(console, options));
  TRY_ASSIGN(options.path, options.path.empty() ? "/" : path_of(options.path, last, options));
  if (!options.mounted) TRY(choose_mount_here(options));
  TRY_ASSIGN(const TrashAnswer answer,
             ask_trash(console, options, {.trash = {.path = options.path, .json = options.json}}));
  std::fputs(answer.text.c_str(), stdout);
  return {};
}

Result<void> restore_trash_here(Console& console, const Call& call) {
  TrashFlags options = trash_flags_of(console, call);
  TRY_ASSIGN(const LastLink last, options.recursive ? choose_last_link(console, options) : LastLink::keep);
  TRY_ASSIGN(options.path, path_of(options.path, last, options));
  if (!options.to.empty()) {
    TRY_ASSIGN(options.to,
               path_of(options.to, options.recursive ? LastLink::follow : LastLink::keep, options));
  }
  if (!options.mounted) TRY(choose_mount_here(options));
  TRY_ASSIGN(const InodeId id, trash_id_of(options.id));
  TRY_ASSIGN(const TrashAnswer answer, ask_trash(console, options,
                                                 {.trash = {.restore = true,
                                                            .path = options.path,
                                                            .to = options.to,
                                                            .id = id,
                                                            .recursive = options.recursive}}));
  for (const std::string& failure : answer.failures) fmt::print(stderr, "claudefs: {}\n", failure);
  if (!answer.failures.empty()) console.exit_code = kLeftWrong;
  std::fputs(answer.text.c_str(), stdout);
  return {};
}

// Without --volume the mount itself is asked, because the cluster file may be that of another cluster.
Result<void> choose_volume_to_empty(TrashFlags& options) {
  if (!options.volume.empty()) return choose_mount_here(options);
  TRY_ASSIGN(options.mounted, PathLocator().locate(options.path));
  const std::optional<MountedPath>& mounted = options.mounted;
  if (!options.path.empty() && (!mounted || mounted->mount_point != mounted->local))
    return fail(
        Errc::invalid_argument,
        fmt::format("{} is not a ClaudeFS mount point; this empties a whole volume's trash", options.path));
  options.volume = mounted ? mounted->volume : meta::kDefaultVolumeName;
  options.only_through_mount =
      !options.path.empty() || options.file == kClusterFile || !may_read_cluster_file(options.file);
  if (options.only_through_mount || options.volume == meta::kDefaultVolumeName) return {};
  return fail(Errc::invalid_argument,
              fmt::format("this directory is in the volume '{0}': give --volume {0}, or its mount point",
                          options.volume));
}

Result<std::string> empty_trash_consequence(const Call& call) {
  TrashFlags options = trash_flags_of(Console(text_of(call, "cluster")), call);
  TRY(choose_volume_to_empty(options));
  return fmt::format("This permanently deletes {} trash in the volume '{}'.",
                     ::geteuid() == 0 ? "everybody's" : "your", options.volume);
}

Result<void> empty_trash_here(Console& console, const Call& call) {
  TrashFlags options = trash_flags_of(console, call);
  TRY(choose_volume_to_empty(options));

  constexpr double kMaxHours = 1e6;  // longer than any entry's age, and its milliseconds fit
  const u64 milliseconds = static_cast<u64>(std::min(options.older_than, kMaxHours) * 3'600'000);
  TRY_ASSIGN(const TrashAnswer answer, ask_trash(console, options, {.empty_trash = milliseconds}));
  // A mount of an older release takes the question for `list`.
  if (!answer.text.starts_with("emptied"))
    return fail(Errc::unsupported,
                "this mount is too old to empty the trash: upgrade it, or give --cluster FILE and --volume");
  std::fputs(answer.text.c_str(), stdout);
  return {};
}

Reply list_trash(Context* context, Call) {
  const TrashQuestion question{.json = true};
  const TrashAnswer answer =
      co_await answer_trash(*context->files, context->router, client::Caller(), question);
  co_return Json::parse(answer.text);
}

// By id, because JSON cannot carry a path that is not UTF-8.
Reply restore_trash(Context* context, Call call) {
  const u64 id = co_await web::parse_number("'id'", *call.text("id"), UINT64_MAX, 16);
  client::Trash trash(*context->files, context->router, client::Caller());
  co_await trash.load();
  const auto entry = std::ranges::find(trash.entries(), InodeId{id}, &client::Trashed::inode);
  if (entry == trash.entries().end()) co_return fail(Errc::not_found, "the trash has no entry with this id");
  const bool is_tree = entry->is_directory();
  const InodeId inode = is_tree ? InodeId() : entry->inode;
  const client::Restored done = co_await trash.restore(entry->path, inode, is_tree, text_of(call, "to"));
  if (!done.failures.empty())
    co_return fail(Errc::conflict, fmt::format("{} files restored, {} failed; the first: {}", done.files,
                                               done.failures.size(), done.failures[0]));
  co_return Json{{"files", done.files}, {"directories", done.directories}};
}

Reply post_empty_trash(Context* context, Call call) {
  const u64 seconds = co_await parse_span("older_than", call.text("older_than").value_or("0m"));
  const TrashAnswer answer =
      co_await empty_trash(context->env, *context->files, context->router, client::Caller(), 1000 * seconds);
  co_return Json{{"message", answer.text.substr(0, answer.text.find('\n'))}};
}

}  // namespace

void add_trash_operations(Table& table) {
  const Access changes{Role::admin, Tenants::own_volume, Audit::always};
  const Argument volume =
      arg::text("--volume",
                "the volume (default: that of the path's or this directory's mount, else 'default')")
          .as_subject();
  table.group("trash", "list, restore or permanently delete removed files");
  table.add(
      {.command = "trash list",
       .route = {"GET /volumes/{volume}/trash", "listTrash", "TrashEntryPage", "removed files of all users"},
       .summary = "list removed files that can be restored",
       .access = {Role::admin, Tenants::own_volume, Audit::never},
       .arguments = {arg::text("path", "only what was there or below").command_only(), volume},
       .run = with_owner_names<in_volume<list_trash>>,
       .local = list_trash_here});
  table.add(
      {.command = "trash restore",
       .route = {"POST /volumes/{volume}/trash/restore", "restore", "Restored"},
       .summary = "restore a removed file or directory",
       .access = changes,
       .arguments =
           {arg::text("path", "where it was, as `list` shows it or in a mount").required().command_only(),
            volume, arg::flag("-r,--recursive", "and all that was below it").command_only(),
            arg::text("--to", "another path for it"),
            arg::text("--id", "of several that were there, this one").command_only(),
            arg::text("id", "of the entry").required().request_only()},
       .run = in_volume<restore_trash>,
       .local = restore_trash_here,
       .output = Operation::Output::only_text});
  table.add({.command = "trash empty",
             .route = {"POST /volumes/{volume}/trash/empty", "emptyTrash", "Message",
                       "permanently delete the volume's trash"},
             .summary = "permanently delete your trash; as root, everybody's",
             .access = changes,
             .arguments = {arg::text("mount", "a mount point of the volume; default: this directory's mount")
                               .named("path")
                               .excludes("--volume")
                               .command_only(),
                           volume,
                           arg::decimal("--older-than", "only older entries: hours, or a time such as 7d")
                               .named("older_than_hours")
                               .in("hours")
                               .command_only(),
                           arg::text("older_than", "only older entries, such as 7d")
                               .doubted_by(doubt_months)
                               .request_only()
                               .restricts()},
             .warning = "The files cannot be restored afterwards.",
             .run = in_volume<post_empty_trash>,
             .confirm = empty_trash_consequence,
             .local = empty_trash_here,
             .output = Operation::Output::only_text});
}

}  // namespace claudefs::manage
