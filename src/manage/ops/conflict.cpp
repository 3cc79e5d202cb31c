// Changes that two sites made at once. docs/sites.md#conflicts
#include <fmt/chrono.h>

#include "admin/join_tokens.h"
#include "manage/core/admin_access.h"
#include "manage/operation.h"
#include "manage/reports/json_text.h"
#include "manage/reports/site_report.h"
#include "manage/reports/text.h"
#include "manage/with_owner_names.h"

namespace claudefs::manage {
namespace {

using nlohmann::json;

constexpr u64 kPreviewBytes = 1024;

enum class Verb : u8 { list, show, take, both };

struct ConflictFlags {
  std::string file = kClusterFile;
  std::string volume, name, side = "loser";
  bool json = false;
};

std::string who_and_when(const json& side) {
  const std::string user = side.contains("uid") ? fmt::format("uid {} at ", side["uid"].get<u32>()) : "";
  if (side["site"].get<std::string>().empty()) return "an earlier conflict";
  return printable_path(fmt::format("{}{}, {:%F %T} UTC", user, side["site"].get<std::string>(),
                                    fmt::gmtime(side["time"].get<std::time_t>())));
}

std::string indented(std::string_view preview) {
  if (preview.contains('\0')) return "    (binary)\n";
  std::string out;
  for (std::size_t end = 0; !preview.empty(); preview.remove_prefix(std::min(end, preview.size() - 1) + 1))
    out += "    | " + printable_path(preview.substr(0, end = preview.find('\n'))) + "\n";
  return out;
}

struct ConflictCommand {
  runtime::Task<Result<void>> show(ConflictAdmin admin, ConflictEntry entry, json* item) {
    const meta::Inode present =
        (co_await admin.files.resolve(entry.conflict.path).result()).value_or(meta::Inode());
    text +=
        fmt::format("{} conflict {} on {}{}\n", (*item)["kind"].get<std::string>(), printable_path(entry.id),
                    admin.files.volume().name, printable_path(entry.conflict.path));
    for (const auto& [name, file] : {std::pair("winner", present), std::pair("loser", entry.kept)}) {
      json& side = (*item)[name];
      const std::string preview = co_await admin.read_start(file, kPreviewBytes);
      side["preview"] = preview;
      text += fmt::format("  {}: {}: {}\n", name, who_and_when(side),
                          printable_path(side["change"].get<std::string>()));
      if (side.contains("kept_as"))
        text += fmt::format("    kept as {}\n", printable_path(side["kept_as"].get<std::string>()));
      text += indented(preview) + (preview.size() == kPreviewBytes ? "    ...\n" : "");
    }
    co_return Result<void>();
  }

  runtime::Task<Result<std::string>> resolve(ConflictAdmin admin, ConflictEntry entry) const {
    const bool loser = flags.side == "loser" || flags.side == entry.conflict.loser.site;
    if (!loser && flags.side != "winner" && flags.side != entry.conflict.winner.site)
      co_return fail(Errc::invalid_argument, "choose winner, loser, or the name of one of their sites");
    co_return co_await admin
        .resolve(entry, verb == Verb::both ? Resolution::both
                        : loser            ? Resolution::loser
                                           : Resolution::winner)
        .result();
  }

  // A path may have a conflict in several volumes, so all are searched before one is changed.
  runtime::Task<Result<void>> search(ConflictAdmin admin) {
    const client::FileSystem& files = admin.files;
    const bool is_all = verb == Verb::list || flags.name == "all";
    for (ConflictEntry& entry : co_await admin.list())
      if (is_all || entry.matches(flags.name) || flags.name == files.volume().name + entry.conflict.path)
        found[files.volume().name].push_back(std::move(entry));
    if (is_all || found.empty() || (found.size() == 1 && found.begin()->second.size() == 1))
      co_return Result<void>();
    co_return fail(Errc::invalid_argument,
                   "several conflicts match; give an id from `claudefs conflict list`, and --volume");
  }

  runtime::Task<Result<void>> act(ConflictAdmin admin) {
    const client::FileSystem& files = admin.files;
    for (const ConflictEntry& entry : found.at(files.volume().name)) {
      json& item = items.emplace_back(conflict_json(files.volume().name, entry));
      if (verb == Verb::show) co_await show(admin, entry, &item);
      if (verb == Verb::list || verb == Verb::show) continue;
      const Result<std::string> done = co_await resolve(admin, entry).result();
      if (!done && flags.name != "all") co_return fail(done.error().code, printable_path(done.error().text));
      failed |= !done;
      item[done ? "resolved" : "error"] = done ? *done : done.error().to_string();
      text += printable_path(entry.conflict.path + ": " + (done ? *done : done.error().to_string())) + "\n";
    }
    co_return Result<void>();
  }

  using Work = runtime::Task<Result<void>> (ConflictCommand::*)(ConflictAdmin);
  runtime::Task<Result<void>> with_router(Work work, runtime::Env& env, client::FileSystem& files) {
    const ClusterClient cluster = connect_cluster(env, spec, {}, std::chrono::seconds(60));
    const ConflictAdmin admin{files, *cluster.router, site::site_name({spec.name, spec.id})};
    const Result<void> done = co_await (this->*work)(admin).result();
    co_await cluster.rpc->stop();
    co_return done;
  }

  Result<void> in_volume(const std::string& volume, Work work) {
    const client::Options options{
        .client_name = "claudefs conflict", .volume = volume, .names = client::NameSync::sync};
    return run_on_files(flags.file, options, std::bind_front(&ConflictCommand::with_router, this, work));
  }

  Result<void> run() {
    TRY_ASSIGN(spec, load_admin_file(flags.file));
    TRY_ASSIGN(const meta::ListVolumesReply listed, call_cluster(spec, meta::ListVolumes()));
    if (!flags.volume.empty()) TRY(in_volume(flags.volume, &ConflictCommand::search));
    for (const meta::Volume& volume : listed.volumes)
      if (flags.volume.empty() && volume.state == meta::VolumeState::active)
        TRY(in_volume(volume.name, &ConflictCommand::search));
    if (found.empty() && verb != Verb::list && flags.name != "all")
      return fail(Errc::not_found, "no conflict has this id or path; see `claudefs conflict list`");
    for (const auto& [volume, entries] : found) TRY(in_volume(volume, &ConflictCommand::act));
    std::vector<std::vector<std::string>> rows{{"id", "path", "kind", "winner", "loser"}};
    for (const json& item : items)
      rows.push_back({printable_path(item["id"].get<std::string>()),
                      printable_path(item["volume"].get<std::string>() + item["path"].get<std::string>()),
                      item["kind"], who_and_when(item["winner"]), who_and_when(item["loser"])});
    if (text.empty()) text = items.empty() ? "no conflicts\n" : format_table(rows);
    fmt::print("{}", flags.json ? json_text(items) + "\n" : text);
    return {};
  }

  const ConflictFlags& flags;
  Verb verb;
  cluster::ClusterSpec spec;
  std::string text;
  std::map<std::string, std::vector<ConflictEntry>> found;
  json items = json::array();
  bool failed = false;
};

// A command searches all volumes, unless it names one.
template <Verb kVerb>
Result<void> on_conflicts(Console& console, const Call& call) {
  const ConflictFlags flags{console.cluster_file, call.id, text_of(call, "id"),
                            call.text("side").value_or("loser"), console.json};
  ConflictCommand command{flags, kVerb};
  const Result<void> done = command.run();
  if (command.failed) console.exit_code = kLeftWrong;
  return done;
}

Reply get_conflicts(Context* context, Call call) {
  const ConflictAdmin admin{*context->files, context->router};
  Json items = Json::array();
  for (const ConflictEntry& entry : co_await admin.list()) items.push_back(conflict_json(call.id, entry));
  co_return items;
}

Reply post_conflict(Context* context, Call call) {
  const std::map<std::string, Resolution> choices{
      {"winner", Resolution::winner}, {"loser", Resolution::loser}, {"both", Resolution::both}};
  const auto choice = choices.find(*call.text("keep"));
  if (choice == choices.end()) co_return fail(Errc::invalid_argument, "keep is winner, loser or both");
  const ConflictAdmin admin{*context->files, context->router, site::site_name(context->router.map())};
  for (const ConflictEntry& entry : co_await admin.list()) {
    if (entry.id != call.text("id")) continue;
    Json item = conflict_json(call.id, entry);
    item["resolved"] = co_await admin.resolve(entry, choice->second);
    co_return item;
  }
  co_return fail(Errc::not_found, "there is no such conflict; it may have been resolved at the other site");
}

}  // namespace

void add_conflict_operations(Table& table) {
  const Access reads{Role::admin, Tenants::refused, Audit::never},
      changes{Role::admin, Tenants::refused, Audit::always};
  const Argument volume = arg::text("--volume", "only this volume").as_subject(),
                 id = arg::text("id", "the conflict's id or path, or all").required();
  table.group("conflict", "see and resolve changes that two sites made at once");
  table.add({.command = "conflict list",
             .route = {"GET /volumes/{volume}/conflicts", "listConflicts", "ConflictPage"},
             .summary = "list the open conflicts between sites",
             .access = reads,
             .arguments = {volume},
             .run = with_owner_names<in_volume<get_conflicts>>,
             .local = on_conflicts<Verb::list>});
  table.add({.command = "conflict show",
             .summary = "show both versions, with who, where and when",
             .access = reads,
             .arguments = {id, volume},
             .local = on_conflicts<Verb::show>});
  table.add({.command = "conflict take",
             .summary = "keep one version; the other goes to the trash",
             .access = changes,
             .arguments = {id, arg::text("side", "winner, loser, or the name of a site").required(), volume},
             .local = on_conflicts<Verb::take>});
  table.add({.command = "conflict both",
             .summary = "keep the losing version beside the winner",
             .access = changes,
             .arguments = {id, volume},
             .local = on_conflicts<Verb::both>});
  table.add(
      {.route = {"POST /volumes/{volume}/conflicts/resolve", "resolveConflict", "Conflict"},
       .summary = "keep the winner, the loser or both",
       .access = changes,
       .arguments =
           {arg::text("id", "the conflict").required(),
            arg::text("keep", "the other version goes to the trash").one_of("winner|loser|both").required()},
       .run = in_volume<post_conflict>});
}

}  // namespace claudefs::manage
