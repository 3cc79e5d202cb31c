// The audit logs. docs/audit.md
#include <pwd.h>

#include <cstdio>
#include <fstream>
#include <sstream>

#include <fmt/chrono.h>

#include "base/user_text.h"
#include "manage/audit/changes.h"
#include "manage/audit/commands.h"
#include "manage/audit/filter.h"
#include "manage/core/admin_access.h"
#include "manage/operation.h"
#include "manage/reports/change_records.h"
#include "manage/reports/json_text.h"
#include "manage/reports/text.h"
#include "manage/with_owner_names.h"
#include "meta/level.h"

namespace claudefs::manage {
namespace {

using nlohmann::json;

struct AuditFlags {
  std::string file = kClusterFile;
  std::string volume, export_file;
  std::string since, user, path;
  std::optional<u64> last;
  bool json = false, offline = false;
};

using AuditWork = runtime::Task<Result<void>> (*)(runtime::Env&, cluster::Router&, const AuditFlags&);

// First records the volume's newest changes. A deleted volume's log stays under its name.
runtime::Task<Result<audit::Log>> open_log(runtime::Env& env, cluster::Router& router, std::string name) {
  const audit::Log log{router, name};
  const Result<meta::AuditHead> head = co_await log.head().result();
  if (!head && head.error().code == Errc::unsupported) co_return fail(Errc::unsupported, meta::kNeedsLevel);
  co_await head;
  if (name == meta::kAdminLog) co_return log;
  if (const auto volume = co_await router.call(ShardId{0}, meta::FindVolume(name)).result()) {
    const Result<void> recorded = co_await audit::record_changes(feed::Source(env, router, *volume)).result();
    if (!recorded)
      fmt::print(stderr, "claudefs: the newest changes are missing: {}\n", recorded.error().text);
    if (const VolumeId last = (co_await log.head()).volume; last != VolumeId{} && last != volume->id)
      fmt::print(stderr,
                 "claudefs: warning: all these records are of a deleted volume that had the name '{}'\n",
                 name);
  }
  if ((co_await log.head()).next == 1)
    co_return fail(
        Errc::not_found,
        fmt::format("no change of '{0}' is recorded yet; recording needs `claudefs volume set {0} audit=on`",
                    name));
  co_return log;
}

std::string describe_line(const audit::Line& line) {
  const json& record = line.record;
  if (record.value("change", json()) == kNewVolumeChange)
    return fmt::format("{}: from here on, this is another volume of the same name, created at {}",
                       kNewVolumeChange, record.value("time", ""));
  if (record.contains("change"))
    return record["change"] == "gap" ? "gap: changes expired before they were recorded" : feed_line(record);
  const auto text = [&record](const char* key) { return record.value(key, std::string()); };
  std::string out = fmt::format("{:%FT%TZ} {}@{} {}", fmt::gmtime(static_cast<std::time_t>(line.time)),
                                text("user"), text("from"), text("action"));
  if (record.contains("token")) out += fmt::format(" (API token {})", text("token"));
  const json arguments = record.value("arguments", json::object());
  for (const auto& [name, value] : arguments.items())
    out += fmt::format(" {}={}", name, value.is_string() ? value.get<std::string>() : value.dump());
  // The record may have waited in a backlog.
  if (const json began = record.value("time", json());
      began.is_number_unsigned() && began.get<u64>() < static_cast<u64>(line.time - 60))
    out += fmt::format(" (began {:%FT%TZ})", fmt::gmtime(began.get<std::time_t>()));
  return printable_path(
      fmt::format("{}: {}{}{}", out, text("outcome"), text("error").empty() ? "" : ": ", text("error")));
}

Result<void> print_raw_line(const std::string& line) {
  if (std::puts(line.c_str()) == EOF) return fail_errno(errno, "write to standard output");
  return {};
}

Result<void> print_described_line(const std::string& text) {
  TRY_ASSIGN(const audit::Line line, audit::parse_line(text));
  return print_raw_line(fmt::format("{:>6} {}", line.seq, describe_line(line)));
}

runtime::Task<Result<void>> show_log(runtime::Env& env, cluster::Router& router, const AuditFlags& flags) {
  constexpr u64 kDefaultLast = 50;
  audit::Filter filter{.user = flags.user, .path = flags.path};
  if (!flags.since.empty()) filter.since = co_await audit::parse_since(flags.since, std::time(nullptr));
  if (!flags.path.empty() && (flags.volume.empty() || !flags.path.starts_with('/')))
    co_return fail(Errc::invalid_argument,
                   "--path needs a volume, and a path from its root such as /results");
  if (const passwd* entry = ::getpwnam(flags.user.c_str())) filter.uid = entry->pw_uid;
  const audit::Log log = co_await open_log(env, router, flags.volume);
  const audit::Log::Visit print = flags.json ? print_raw_line : print_described_line;
  const u64 count = flags.last.value_or(filter.since ? UINT64_MAX : kDefaultLast);
  co_return co_await audit::read_matching(log, filter, count, print).result();
}

runtime::Task<Result<void>> export_log(runtime::Env& env, cluster::Router& router, const AuditFlags& flags) {
  const audit::Log log = co_await open_log(env, router, flags.volume);
  const u64 first = (co_await log.head()).first;
  json marker = audit::new_record(audit::kExportAction, {{"log", log.name}, {"first", first}});
  marker["outcome"] = "done";
  const u64 end = (co_await log.append(std::move(marker))).next;
  co_await log.read(first, end, print_raw_line);
  if (std::fflush(stdout) != 0) co_return fail_errno(errno, "write to standard output");
  co_return Result<void>();
}

struct Export {
  std::string log;
  audit::Chain chain;
};

Result<Export> read_export(const std::string& path) {
  std::ifstream file(path);
  if (!file) return fail_errno(errno, "open " + path);
  // An export can be large, so it is read whole only if it begins like a byte order mark.
  const bool is_marked = file.peek() >= 0xef;
  std::stringstream decoded;
  if (is_marked) {
    decoded << file.rdbuf();
    const Result<std::string> text = decode_user_text(decoded.view());
    if (!text) return fail(Errc::corrupt, fmt::format("{}: {}", path, text.error().text));
    decoded.str(*text);
  }
  std::istream& in = is_marked ? static_cast<std::istream&>(decoded) : file;
  Export found;
  Result<std::string> log = std::string();
  for (std::string line; log && std::getline(in, line);)
    if (const Result<void> added = found.chain.add(line); !added) log = fail(added.error());
  if (in.bad()) return fail_errno(errno, "read " + path);
  if (log) log = found.chain.check_is_whole_export();
  if (!log) return fail(Errc::corrupt, fmt::format("{}: {}", path, log.error().text));
  found.log = *log;
  return found;
}

void print_verified(const audit::Chain& chain, const std::string& what, bool as_json) {
  const audit::Line& last = chain.last();
  if (as_json)
    fmt::print(
        "{}\n",
        json_text(json{{"intact", true}, {"first", chain.first()}, {"last", last.seq}, {"hash", last.hash}},
                  -1));
  else if (chain.first() == 0)
    fmt::print("{} has no records\n", what);
  else
    fmt::print("{} is intact: records {} to {}, with the last hash {}\n", what, chain.first(), last.seq,
               last.hash);
}

// Checks that the cluster's log still goes on from the export. The hash covers all earlier records.
runtime::Task<Result<void>> check_continues(audit::Log log, audit::Line last) {
  const meta::AuditHead head = co_await log.head();
  if (head.next <= last.seq)
    co_return fail(Errc::corrupt,
                   fmt::format("the cluster's log ends at record {}, before the export does: it was "
                               "truncated, or restored from a backup",
                               head.next - 1));
  if (head.first > last.seq + 1)
    co_return fail(Errc::not_found,
                   "the cluster has trimmed the records after this export; verify it with --offline");
  std::string hash = head.hash;
  const audit::Log::Visit take_prev = [&hash](const std::string& text) -> Result<void> {
    TRY_ASSIGN(const audit::Line next, audit::parse_line(text));
    hash = next.prev;
    return {};
  };
  if (head.next > last.seq + 1) co_await log.read(last.seq + 1, last.seq + 2, take_prev);
  if (hash != last.hash)
    co_return fail(Errc::corrupt, "the export and the cluster's log have different records");
  co_return Result<void>();
}

runtime::Task<Result<void>> verify_log(runtime::Env& env, cluster::Router& router, const AuditFlags& flags) {
  std::optional<Export> exported;
  if (!flags.export_file.empty()) exported = co_await read_export(flags.export_file);
  std::optional<audit::Log> opened;
  if (exported)
    opened.emplace(router, exported->log);
  else
    opened.emplace(co_await open_log(env, router, flags.volume));
  const audit::Log& log = *opened;
  if (exported) co_await check_continues(log, exported->chain.last());
  const meta::AuditHead head = co_await log.head();
  audit::Chain chain;
  co_await log.read(head.first, head.next, std::bind_front(&audit::Chain::add, &chain));
  if (head.first != head.next && (chain.first() != head.first || chain.last().hash != head.hash))
    co_return fail(Errc::corrupt, fmt::format("the log should have records {} to {}, and is truncated",
                                              head.first, head.next - 1));
  print_verified(exported ? exported->chain : chain, exported ? flags.export_file : "the log", flags.json);
  co_return Result<void>();
}

runtime::Task<Result<void>> trim_log(runtime::Env&, cluster::Router& router, const AuditFlags& flags) {
  const Export exported = co_await read_export(flags.export_file);
  const audit::Log log{router, exported.log};
  const audit::Line& last = exported.chain.last();
  co_await log.trim(last.seq, last.hash);
  if (flags.json)
    fmt::print("{}\n", json_text(json{{"log", log.name}, {"trimmed_through", last.seq}}, -1));
  else
    fmt::print("the records up to {} are now only in {}\n", last.seq, flags.export_file);
  co_return Result<void>();
}

Result<void> verify_offline(const AuditFlags& flags) {
  TRY_ASSIGN(const Export exported, read_export(flags.export_file));
  print_verified(exported.chain, flags.export_file, flags.json);
  return {};
}

Result<void> run_audit_verb(Console& console, const AuditFlags& flags, AuditWork work) {
  const Result<void> done = flags.offline
                                ? verify_offline(flags)
                                : run_as_admin(flags.file, [&](runtime::Env& env, ClusterClient& cluster) {
                                    return work(env, *cluster.router, flags);
                                  });
  if (done || work != verify_log || done.error().code != Errc::corrupt) return done;
  const json verdict{{"intact", false}, {"problem", done.error().text}};
  fmt::print("{}\n", flags.json ? json_text(verdict, -1) : done.error().text);
  console.exit_code = kLeftWrong;
  return {};
}

// A request has bounds, because a log may have millions of records. `complete` says if they left out any.
Reply search_volume_log(Context* context, Call call) {
  constexpr u64 kMaxFound = 2000, kMaxSearched = 50'000;
  audit::Filter filter{.user = text_of(call, "user"), .path = text_of(call, "path")};
  if (const auto since = call.text("since"))
    filter.since = co_await audit::parse_since(*since, context->env.wall_now().ns / 1'000'000'000);
  if (!filter.path.empty() && !filter.path.starts_with('/'))
    co_return fail(Errc::invalid_argument, "'path' begins at the volume's root, such as /results");
  if (!filter.user.empty())
    if (const Result<u32> uid = co_await find_owner(context->env, OwnerKind::user, filter.user).result();
        uid || uid.error().code != Errc::invalid_argument)
      filter.uid = co_await Result<u32>(uid);
  const audit::Log log{context->router, call.id};
  const meta::AuditHead head = co_await log.head();
  if (head.next == 1) co_await context->router.call(ShardId{0}, meta::FindVolume(call.id));
  filter.first = std::max(head.first, head.next - std::min(head.next, kMaxSearched));
  Json items = Json::array();
  const audit::Log::Visit collect = [&items](const std::string& text) -> Result<void> {
    TRY_ASSIGN(audit::Line line, audit::parse_line(text));
    items.emplace_back(std::move(line.record))["seq"] = line.seq;
    return {};
  };
  co_await audit::read_matching(log, filter, kMaxFound, collect);
  bool is_complete = items.size() < kMaxFound;
  const audit::Log::Visit check_older = [&](const std::string& text) -> Result<void> {
    TRY_ASSIGN(const audit::Line line, audit::parse_line(text));
    is_complete = is_complete && line.time < filter.since;
    return {};
  };
  if (filter.first > head.first) co_await log.read(filter.first - 1, filter.first, check_older);
  std::ranges::reverse(items.get_ref<Json::array_t&>());
  Json page = co_await web::page_of(call, std::move(items));
  page["complete"] = is_complete;
  co_return page;
}

// A log may be larger than memory, so these print as they read.
template <AuditWork kWork>
Result<void> on_audit_log(Console& console, const Call& call) {
  const AuditFlags flags{.file = console.cluster_file,
                         .volume = text_of(call, "volume"),
                         .export_file = text_of(call, "file"),
                         .since = text_of(call, "since"),
                         .user = text_of(call, "user"),
                         .path = text_of(call, "path"),
                         .last = call.number("last"),
                         .json = console.json,
                         .offline = call.flag("offline")};
  return run_audit_verb(console, flags, kWork);
}

}  // namespace

void add_audit_operations(Table& table) {
  const Access reads{Role::admin, Tenants::refused, Audit::never};
  const Argument volume = arg::text("volume", "whose file changes; default: the log of administrative acts");
  table.group("audit", "show, export and verify who has changed what");
  table.add(
      {.command = "audit show",
       .summary = "show the newest records",
       .access = reads,
       .arguments = {volume, arg::number("--last", "how many; default: 50, or all with --since"),
                     arg::text(
                         "--since",
                         "only newer records: an age such as 12h, 2026-12-31 (UTC) or 2026-12-31T12:00:00Z")
                         .may_be_empty(),
                     arg::text("--user", "only those of this user: name or uid"),
                     arg::text("--path", "only changes at or below this path of the volume")},
       .local = on_audit_log<show_log>});
  table.add({.route = {"GET /volumes/{volume}/audit", "listFileAudit", "FileAuditPage"},
             .summary = "recorded file changes and opens, newest first",
             .access = reads,
             .arguments = {arg::subject("volume", "its name, also if it is deleted"),
                           arg::text("--since",
                                     "only newer records: an age such as 12h, a day or an ISO 8601 time"),
                           arg::text("--user", "only those of this user: name or uid"),
                           arg::text("--path", "only changes at or below this path of the volume")},
             .run = with_owner_names<search_volume_log>});
  // It appends its own record, which ends the export.
  table.add({.command = "audit export",
             .summary = "print the whole log as JSON lines",
             .access = reads,
             .arguments = {volume},
             .local = on_audit_log<export_log>});
  table.add(
      {.command = "audit verify",
       .summary = "look for edits, gaps and truncation",
       .access = reads,
       .arguments = {volume,
                     arg::text("--file", "verify this export, and that the cluster's log continues it")
                         .excludes("volume"),
                     arg::flag("--offline", "verify only the export, without a cluster").needs("--file")},
       .local = on_audit_log<verify_log>});
  table.add({.command = "audit trim",
             .summary = "delete the records that an export has from the cluster",
             .access = {Role::admin, Tenants::refused, Audit::always},
             .arguments = {arg::text("--file", "the export").required()},
             .warning = "The export is then their only copy.",
             .local = on_audit_log<trim_log>});
}

}  // namespace claudefs::manage
