// Retention periods and legal holds. A command changes files as its user, through a mount. docs/retention.md
#include <sys/xattr.h>

#include <array>
#include <cerrno>
#include <filesystem>

#include <fmt/chrono.h>
#include <fmt/ranges.h>

#include "client/retention.h"
#include "client/snapshots.h"
#include "manage/core/admin_access.h"
#include "manage/core/retention_admin.h"
#include "manage/local/ask.h"
#include "manage/local/file_walk.h"
#include "manage/local/mounted_path.h"
#include "manage/operation.h"
#include "manage/reports/json_text.h"
#include "manage/reports/text.h"
#include "meta/level.h"

namespace claudefs::manage {
namespace {

using nlohmann::json;
using Change = std::optional<meta::RetentionChange>;  // nothing: only show

struct RetentionFlags {
  std::string file = kClusterFile;
  std::vector<std::string> paths, snapshots;
  PeriodText period;
  bool recursive = false, bypass_governance = false, release = false, yes = false, json = false;
};

std::string describe(const json& item) {
  std::vector<std::string> parts;
  if (item.contains("until"))
    parts.push_back(fmt::format("{} until {:%FT%TZ}", item["mode"].get<std::string>(),
                                fmt::gmtime(item["until"].get<std::time_t>())));
  if (item["legal_hold"]) parts.emplace_back("legal hold");
  if (item["immutable"]) parts.emplace_back("immutable");
  if (item["append_only"]) parts.emplace_back("append-only");
  return parts.empty() ? "not protected" : fmt::format("{}", fmt::join(parts, ", "));
}

// Prints as it goes, because a tree may have millions of files.
class Report {
 public:
  Report(Console& console, bool as_json) : console_(console), as_json_(as_json) {}
  void add(const char* key, const std::string& name, Result<json> item) {
    if (!item) return add_error({item.error().code, printable_path(name) + ": " + item.error().text});
    (*item)[key] = name;
    if (as_json_)
      fmt::print("{}{}", count_ == 0 ? "[\n" : ",\n", json_text(*item, -1));
    else
      fmt::print("{}: {}\n", printable_path(name), describe(*item));
    ++count_;
  }
  void add_error(const Error& error) {
    fmt::print(stderr, "claudefs: {}\n", error.text);
    has_errors_ = true;
  }
  void finish() {
    if (as_json_) fmt::print("{}\n", count_ == 0 ? "[]" : "\n]");
    if (has_errors_) console_.exit_code = count_ == 0 ? 1 : kLeftWrong;
  }

 private:
  Console& console_;
  bool as_json_, has_errors_ = false;
  u64 count_ = 0;
};

Result<meta::RetentionStatus> read_status(const std::string& path) {
  std::array<std::byte, 1024> value{};
  const ssize_t size = ::lgetxattr(path.c_str(), meta::kRetentionXattr, value.data(), value.size());
  if (size >= 0) return wire::decode<meta::RetentionStatus>(std::span(value).first(static_cast<u64>(size)));
  if (errno == ENODATA) return fail(Errc::unsupported, meta::kNeedsLevel);
  if (errno != EOPNOTSUPP) return fail_errno(errno, "read its retention");
  return fail(Errc::unsupported, "it is not in a ClaudeFS mount, or the mount runs an older release");
}

// Only an errno passes through the kernel, so this works the cause out from what the file has.
Error explain_refusal(int code, const meta::RetentionStatus& status, const meta::RetentionChange& change) {
  const auto because = [code](const char* text) { return Error{errc_of_errno(code), text}; };
  if (code == EOPNOTSUPP) return because(meta::kNeedsLevel);
  if (code == EINVAL)
    return because("the period must end in the future, and within the volume's retention-max");
  if (code != EPERM) return fail_errno(code, "set its retention").error();
  if (const Result<void> allowed = meta::check_period_allowed(status.policy, 0); !allowed)
    return allowed.error();
  if (change.legal_hold) return because("its owner and root may place a hold, and only root may release it");
  if (status.retention.mode == meta::RetentionMode::compliance)
    return because("a compliance period can only be extended, by the file's owner or root");
  if (status.retention.mode == meta::RetentionMode::governance)
    return because("its owner may extend the period; only root may shorten it, with --bypass-governance");
  return because("only its owner and root may retain it");
}

std::string path_for_audit(PathLocator& locator, const std::string& path) {
  const std::optional<MountedPath> mounted = locator.locate(path).value_or(std::nullopt);
  return mounted ? mounted->path : path;
}

Result<json> protect_file(PathLocator& locator, const std::string& path, Change change) {
  TRY_ASSIGN(meta::RetentionStatus status, read_status(path));
  if (!change) return protection_json(status);
  if (change->may_weaken()) change->path = path_for_audit(locator, path);
  const Buffer value = wire::encode(*change);
  if (::lsetxattr(path.c_str(), meta::kRetentionXattr, value.data(), value.size(), 0) != 0)
    return fail(explain_refusal(errno, status, *change));
  TRY_ASSIGN(status, read_status(path));
  return protection_json(status);
}

Result<void> protect_path(PathLocator& locator, const std::string& path, const RetentionFlags& flags,
                          const Change& change, Report& report) {
  std::error_code error;
  const std::filesystem::file_status status = std::filesystem::symlink_status(path, error);
  if (error) return fail(errc_of_errno(error.value()), error.message());
  if (is_directory(status) && flags.recursive) {
    const auto visit = [&](const WalkedFile& each) {
      if (S_ISREG(each.status.st_mode))
        report.add("path", each.path, protect_file(locator, each.path, change));
      return Result<void>();
    };
    return walk_files({path}, visit, [&report](const Error& trouble) { report.add_error(trouble); });
  }
  if (change && !is_regular_file(status))
    return fail(Errc::invalid_argument, "only regular files can be retained; -r takes all in a directory");
  report.add("path", path, protect_file(locator, path, change));
  return {};
}

runtime::Task<Result<json>> protect_target(cluster::Router& router, const std::string& target,
                                           Change change) {
  const std::size_t at = std::min(target.find('@'), target.size());
  return protect_snapshot(router, target.substr(0, at), target.substr(std::min(at + 1, target.size())),
                          std::move(change));
}

runtime::Task<Result<void>> protect_snapshots(cluster::Router& router, const RetentionFlags& flags,
                                              const Change& change, Report& report) {
  for (const std::string& target : flags.snapshots)
    report.add("snapshot", target, co_await protect_target(router, target, change).result());
  co_return Result<void>();
}

Result<void> protect_all(Console& console, const RetentionFlags& flags, Change change) {
  if (flags.paths.empty() && flags.snapshots.empty())
    return fail(Errc::invalid_argument, "name files in a mount, or --snapshot VOLUME@NAME");
  if (change) change->bypass_governance = flags.bypass_governance;
  Report report(console, flags.json);
  if (!flags.snapshots.empty())
    TRY(run_as_admin(flags.file, [&](runtime::Env&, ClusterClient& cluster) {
      return protect_snapshots(*cluster.router, flags, change, report);
    }));
  PathLocator locator;
  for (const std::string& path : flags.paths)
    if (const Result<void> done = protect_path(locator, path, flags, change, report); !done)
      report.add("path", path, fail(done.error()));
  report.finish();
  return {};
}

runtime::Task<Result<void>> find_compliance_snapshot(cluster::Router& router, const RetentionFlags& flags,
                                                     std::string& found) {
  for (const std::string& target : flags.snapshots)
    if (const Result<json> now = co_await protect_target(router, target, std::nullopt).result();
        now && (*now)["mode"] == meta::name_of(meta::RetentionMode::compliance))
      found = target;
  co_return Result<void>();
}

// Returns a target that has a compliance period, or an empty string. Errors appear again when it is set.
Result<std::string> find_compliance_target(const RetentionFlags& flags) {
  std::string found;
  const auto look_at = [&found](const std::string& path) -> Result<void> {
    const Result<meta::RetentionStatus> status = read_status(path);
    if (!status || status->retention.mode != meta::RetentionMode::compliance) return {};
    found = path;
    return fail(Errc::cancelled);  // ends the walk
  };
  for (const std::string& path : flags.paths) {
    if (!look_at(path)) return found;
    if (flags.recursive)
      (void)walk_files(
          {path}, [&](const WalkedFile& each) { return look_at(each.path); }, [](const Error&) {});
  }
  if (found.empty() && !flags.snapshots.empty())
    TRY(run_as_admin(flags.file, [&](runtime::Env&, ClusterClient& cluster) {
      return find_compliance_snapshot(*cluster.router, flags, found);
    }));
  return found;
}

Result<void> confirm_compliance(const RetentionFlags& flags, meta::RetentionMode mode) {
  if (flags.yes || mode == meta::RetentionMode::governance) return {};
  std::string because;
  if (mode == meta::RetentionMode::none) {  // each target keeps its mode
    TRY_ASSIGN(const std::string target, find_compliance_target(flags));
    if (target.empty()) return {};
    because = fmt::format("{} is in compliance mode. ", printable_path(target));
  }
  if (has_terminal() && confirm_on_terminal(because + "Nobody, not even root, can undo this.")) return {};
  return fail(Errc::invalid_argument,
              because + "Nobody can shorten a compliance period; confirm it with --yes");
}

RetentionFlags retention_flags_of(const Console& console, const Call& call) {
  return {.file = console.cluster_file,
          .paths = call.texts("paths"),
          .snapshots = call.texts("snapshots"),
          .period = {text_of(call, "for"), text_of(call, "until"), text_of(call, "mode")},
          .recursive = call.flag("recursive"),
          .bypass_governance = call.flag("bypass_governance"),
          .release = call.flag("release"),
          .yes = call.flag("yes"),
          .json = console.json};
}

// confirm_compliance() asks instead: it looks at the targets, and demands --yes without a terminal.
Result<std::string> no_general_question(const Call&) { return ""; }

Result<void> set_retention_here(Console& console, const Call& call) {
  const RetentionFlags flags = retention_flags_of(console, call);
  TRY_ASSIGN(const meta::RetentionChange change, parse_period_change(flags.period));
  TRY(confirm_compliance(flags, change.mode));
  return protect_all(console, flags, change);
}

Result<void> show_retention_here(Console& console, const Call& call) {
  return protect_all(console, retention_flags_of(console, call), std::nullopt);
}

Result<void> clear_retention_here(Console& console, const Call& call) {
  return protect_all(console, retention_flags_of(console, call), meta::RetentionChange{.clear = true});
}

Result<void> hold_here(Console& console, const Call& call) {
  const RetentionFlags flags = retention_flags_of(console, call);
  return protect_all(console, flags, meta::RetentionChange{.legal_hold = !flags.release});
}

Reply list_retention(Context* context, Call) { return retention_status_json(context->router); }

std::string retention_table(const Json& items, const Call&) {
  if (items.empty())
    return "no volume has retention; `claudefs volume set VOLUME retention=on` turns it on\n";
  std::vector<std::vector<std::string>> rows{{"volume", "retention", "after", "max", "files", "snapshots"}};
  for (const Json& item : items)
    rows.push_back({item["volume"], item["retention"], item.value("retention-after", "-"),
                    item["retention-max"], item["files"].dump(), item["snapshots"].dump()});
  return format_table(rows);
}

Result<meta::RetentionChange> retention_change_of(const Call& call) {
  const PeriodText period{text_of(call, "for"), text_of(call, "until"), text_of(call, "mode")};
  meta::RetentionChange change;
  const bool has_other = call.body.contains("legal_hold") || call.flag("clear");
  if (!has_other || !(period.period + period.until + period.mode).empty()) {
    TRY_ASSIGN(change, parse_period_change(period));
  }
  if (call.body.contains("legal_hold")) change.legal_hold = call.flag("legal_hold");
  change.clear = call.flag("clear");
  change.bypass_governance = call.flag("bypass_governance");
  return change;
}

Reply protect_path_or_snapshot(Context* context, std::string path, std::string snapshot,
                               std::optional<meta::RetentionChange> change) {
  if (path.empty() == snapshot.empty())
    co_return fail(Errc::invalid_argument, "give either path or snapshot");
  if (path.empty())
    co_return co_await protect_snapshot(context->router, context->files->volume().name, snapshot, change);
  path = co_await client::normalize_volume_path(path);
  const client::Inode file = co_await context->files->resolve(path);
  if (change) change->path = "/" + path;
  if (change) co_await client::set_retention(*context->files, file.id, *change);
  co_return protection_json(co_await client::get_retention(*context->files, file.id));
}

Reply get_protection(Context* context, Call call) {
  return protect_path_or_snapshot(context, call.query["path"], call.query["snapshot"], std::nullopt);
}

Reply post_protection(Context* context, Call call) {
  const meta::RetentionChange change = co_await retention_change_of(call);
  co_return co_await protect_path_or_snapshot(context, text_of(call, "path"), text_of(call, "snapshot"),
                                              change);
}

}  // namespace

void add_retention_operations(Table& table) {
  // The servers record what weakens a file's retention.
  const Access reads{Role::admin, Tenants::refused, Audit::never},
      changes{Role::admin, Tenants::refused, Audit::with("snapshots")};
  const Arguments targets = {
      arg::texts("paths", "files in a mount").command_only(),
      arg::flag("-r,--recursive", "all regular files in the named directories").command_only(),
      arg::texts("--snapshot", "VOLUME@NAME").named("snapshots").one_at_a_time().command_only(),
      arg::text("path", "a file of the volume").request_only(),
      arg::text("snapshot", "or a snapshot of it").request_only()};
  const Argument bypass = arg::flag("--bypass-governance", "as root, shorten or end a governance period");
  table.group("retention", "keep files and snapshots from being changed or deleted (WORM)");
  table.add(
      {.command = "retention set",
       .route = {"POST /volumes/{volume}/retention", "setRetention", "Protection",
                 "set or end the period or the legal hold of a file or snapshot"},
       .summary = "start or extend a retention period",
       .access = changes,
       .arguments =
           targets +
           Arguments{arg::text("--for", "from now on, such as 12h, 30d or 7y").doubted_by(doubt_months),
                     arg::text("--until", "2033-12-31 (the end of that day, UTC) or 2033-12-31T12:00:00Z"),
                     arg::text("--mode",
                               "governance: root can shorten it; compliance: nobody can; default: as it is, "
                               "or governance")
                         .described_as("governance|compliance"),
                     bypass, arg::flag("clear", "end a governance period").request_only(),
                     arg::flag("legal_hold", "place or release a legal hold").request_only()},
       .warning = "Nobody can shorten a compliance period.",
       .run = in_volume<post_protection>,
       .confirm = no_general_question,
       .local = set_retention_here});
  table.add({.command = "retention show",
             .route = {"GET /volumes/{volume}/retention", "getProtection", "Protection"},
             .summary = "show periods, holds and chattr flags",
             .access = reads,
             .arguments = targets,
             .run = in_volume<get_protection>,
             .local = show_retention_here});
  table.add({.command = "retention clear",
             .summary = "end a governance period",
             .access = changes,
             .arguments = targets + Arguments{bypass},
             .local = clear_retention_here});
  table.add({.command = "retention hold",
             .summary = "place a legal hold, which only root can release",
             .access = changes,
             .arguments = targets + Arguments{arg::flag("--release", "release the hold")},
             .local = hold_here});
  table.add({.command = "retention status",
             .route = {"GET /retention", "listRetention", "VolumeRetentionPage"},
             .summary = "list the volumes that have retention, with counts",
             .access = {Role::viewer, Tenants::refused, Audit::never},
             .run = list_retention,
             .text = retention_table});
}

}  // namespace claudefs::manage
