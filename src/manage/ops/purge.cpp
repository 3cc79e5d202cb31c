// Deletes unused files. The index only proposes them, and their shards decide. docs/purge.md
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <ranges>

#include <fmt/format.h>

#include "admin/clients.h"
#include "base/units.h"
#include "manage/audit/commands.h"
#include "manage/audit/log.h"
#include "manage/core/purge_batch.h"
#include "manage/core/unrecorded_reads.h"
#include "manage/local/mounted_path.h"
#include "manage/local/owner_names.h"
#include "manage/operation.h"
#include "manage/reports/purge_report.h"
#include "manage/reports/text.h"
#include "meta/session_volume.h"

namespace claudefs::manage {
namespace {

constexpr std::size_t kPurgeBatchFiles = 100'000;  // each batch waits for its watch

// "2m" is more likely meant as months, and would delete nearly everything.
Result<u64> parse_purge_time(const Argument&, std::string_view text) {
  if (text.ends_with('m'))
    return fail(Errc::invalid_argument,
                fmt::format("'{}' could be minutes or months: give days, such as 60d, or seconds", text));
  return parse_seconds(text);
}

// A user's link could send a purge of their directory to anybody's files. In a volume, even root's links may
// be a tenant's.
Result<std::filesystem::path> resolve_trusted_links(const std::filesystem::path& absolute, int& links) {
  constexpr int kMaxLinks = 40;  // as in Linux
  std::filesystem::path at;
  for (const std::filesystem::path& part : absolute) {
    if (part.empty() || part == ".") continue;
    at = part == ".." ? at.parent_path() : at / part;
    struct stat status{};
    if (::lstat(at.c_str(), &status) != 0 || !S_ISLNK(status.st_mode)) continue;
    TRY_ASSIGN(const std::optional<std::string> mount_point, find_mount_point(at.parent_path()));
    if (mount_point || (status.st_uid != 0 && status.st_uid != ::geteuid()))
      return fail(
          Errc::invalid_argument,
          fmt::format("{} is a symbolic link that a user may have made: give the directory's own path",
                      printable_path(at.native())));
    std::error_code error;
    const std::filesystem::path target = std::filesystem::read_symlink(at, error);
    if (error || ++links > kMaxLinks)
      return fail_errno(error ? error.value() : ELOOP, printable_path(at.native()));
    TRY_ASSIGN(at, resolve_trusted_links(at.parent_path() / target, links));
  }
  return at;
}

Result<void> check_purge_links(const std::string& path, const MountedPath& mounted) {
  std::error_code error;
  int links = 0;
  TRY_ASSIGN(const std::filesystem::path resolved,
             resolve_trusted_links(std::filesystem::absolute(path, error), links));
  if (resolved == mounted.local) return {};
  return fail(Errc::stale, fmt::format("{} has just changed: give its absolute path", printable_path(path)));
}

// Replaces the path by one from the volume's root, and keeps the user's as `shown`.
Result<void> locate_purge_path(Console& console, Call& call) {
  const std::string path = text_of(call, "path");
  if (call.text("volume")) {
    if (path.starts_with('/')) return {};
    return fail(
        Errc::invalid_argument,
        fmt::format(
            "with --volume, a path begins with / at the volume's root; for {} in a mount, leave --volume out",
            printable_path(path)));
  }
  TRY_ASSIGN(const std::optional<MountedPath> mounted, PathLocator().locate(path));
  if (!mounted)
    return fail(Errc::invalid_argument,
                fmt::format("{} is not in a ClaudeFS mount; for a path inside a volume, add --volume NAME",
                            printable_path(path)));
  TRY(check_purge_links(path, *mounted));
  if (!mounted->cluster)
    return fail(Errc::unsupported,
                "this mount's release does not name its cluster: give --volume NAME and a path inside it");
  if (is_of_other_cluster(*mounted, console.cluster_file))
    return fail(Errc::invalid_argument, fmt::format("{} is not in the cluster of {}: give --cluster FILE",
                                                    printable_path(path), console.cluster_file));
  call.body["volume"] = mounted->volume;
  call.body["path"] = mounted->path;
  call.body["shown"] = mounted->local;
  return {};
}

Result<std::string> unused_files_consequence(const Call& call) {
  if (!call.flag("delete")) return "";
  const i64 seconds = *call.number("unused");
  return fmt::format(
      "This deletes all files below {} in the volume '{}' that have been unused for {}.",
      printable_path(text_of(call, "path")), text_of(call, "volume"),
      seconds % 86'400 == 0 ? fmt::format("{} days", seconds / 86'400) : fmt::format("{} seconds", seconds));
}

class PurgeRun {
 public:
  PurgeRun(Context& context, Call call)
      : context_(context),
        call_(std::move(call)),
        report_(call_.flag("json")  ? PurgeReport::Format::json
                : call_.flag("csv") ? PurgeReport::Format::csv
                                    : PurgeReport::Format::text,
                call_.flag("by_owner"), call_.flag("delete")) {
    batch_.removes = call_.flag("delete");
    batch_.ahead_seconds = static_cast<u64>(call_.number("within").value_or(0));
  }

  runtime::Task<Result<void>> run() {
    volume_ = co_await context_.router.call(ShardId{0}, meta::FindVolume(text_of(call_, "volume")));
    const InodeId top = co_await find_top();
    batch_.rule = {volume_.id, volume_.created, top, static_cast<u64>(*call_.number("unused"))};
    co_await context_.router.call(top.shard(), meta::PurgeFiles{.rule = batch_.rule});  // refuses early
    co_await check_access_times();
    const Result<void> done = co_await purge_candidates().result();
    context_.console->line.end();
    if (!done && report_.sum_of(meta::PurgeVerdict::removed).files == 0) co_return done;
    co_await report_.finish();
    if (report_.sum_of(meta::PurgeVerdict::unknown).files != 0) {
      context_.warn(
          "claudefs: whether some files are in use is unknown, as for an hour after a client was cut "
          "off; run this again later\n");
      context_.set_incomplete();
    }
    co_return done;
  }

 private:
  struct Pending {
    meta::PurgeCandidate file;
    std::vector<std::string> paths;
  };

  runtime::Task<Result<InodeId>> find_top() {
    InodeId directory = volume_.root;
    const std::string path = text_of(call_, "path");
    for (const auto part : std::views::split(path, '/')) {
      const std::string name(part.begin(), part.end());
      if (name.empty() || name == ".") continue;
      top_ += "/" + name;
      const auto map = co_await context_.router.call(directory.shard(), meta::ReadFragments(directory));
      const InodeId holder = meta::fragment_for(directory, map.fragments, name);
      auto found = co_await context_.router.call(holder.shard(), meta::Lookup{holder, name}).result();
      if (found) {
        directory = found->inode.id;
        found = co_await context_.router.call(directory.shard(), meta::GetAttributes(directory)).result();
      }
      if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
      if (!found || found->inode.type != meta::FileType::directory)
        co_return fail(Errc::not_found, fmt::format("the volume '{}' has no directory {}", volume_.name,
                                                    printable_path(top_)));
    }
    shown_top_ = call_.text("shown").value_or(top_);
    if (shown_top_ == "/") shown_top_.clear();
    co_return directory;
  }

  // These releases do not report that they hide reads. Returns the same as find_unrecorded_reader().
  runtime::Task<Result<std::string>> find_older_reader() {
    constexpr std::string_view kSilentReleases[] = {"<0.3.0", "0.3.0", "0.4.0"};
    const auto sessions = co_await admin::list_sessions(co_await with_fresh_map(&context_));
    for (const auto& [id, session] : sessions)
      if (meta::volume_of(id) == volume_.id && std::ranges::count(kSilentReleases, session.release) != 0)
        co_return fmt::format(
            "a client of release {} uses it, which does not say whether it has noatime (see `claudefs client "
            "list`)",
            session.release);
    co_return std::string();
  }

  runtime::Task<Result<void>> check_access_times() {
    if (call_.flag("trust_atime")) co_return Result<void>();
    const i64 since =
        context_.env.wall_now().ns / 1'000'000'000 - static_cast<i64>(batch_.rule.unused_seconds);
    std::string reader = co_await find_unrecorded_reader(&context_.router, volume_, since);
    if (reader.empty()) reader = co_await find_older_reader();
    if (reader.empty()) co_return Result<void>();
    const std::string why = fmt::format(
        "files of the volume '{}' may look unused although they are read: {}. With --trust-atime, --delete "
        "deletes them all the same",
        volume_.name, reader);
    if (batch_.removes) co_return fail(Errc::not_permitted, why);
    context_.warn("claudefs: " + why + "\n");
    co_return Result<void>();
  }

  runtime::Task<Result<void>> purge_candidates() {
    search::QueryRequest request{.volume = volume_.id};
    const u64 unused = batch_.rule.unused_seconds;
    request.query = {.kind = search::QueryKind::unused,
                     .path = top_,
                     .fresh = true,
                     .unused_seconds = unused - std::min(unused, batch_.ahead_seconds)};
    if (const auto user = call_.text("user"))
      request.query.uid = co_await look_up_owner(OwnerKind::user, *user);
    for (search::ResultPage page; !page.end; request.position = page.next) {
      page = co_await search::fetch_page(context_.rpc, context_.router, request);
      if (page.scanned != 0) context_.progress("indexing", page.scanned, 0);
      for (const search::Row& row : co_await search::parse_rows(page)) co_await take_row(row);
      if (ready_.size() >= kPurgeBatchFiles) co_await purge_ready();
    }
    // The shards say why these stay.
    for (auto& [inode, pending] : partly_named_) {
      ready_.push_back(std::move(pending));
      if (ready_.size() >= kPurgeBatchFiles) co_await purge_ready();
    }
    co_return co_await purge_ready().result();
  }

  // A row has the inode, its directory, its number of links and one of its paths.
  Result<void> take_row(const search::Row& row) {
    const auto number = [&row](std::size_t column) {
      return std::strtoull(row[column].value_or("").c_str(), nullptr, 10);
    };
    const std::string path = row.size() == 4 ? search::blob_bytes(row[3].value_or("")) : "";
    if (!path.starts_with(top_ + "/"))
      return fail(Errc::corrupt, fmt::format("the index returned '{}', which is not below {}/",
                                             printable_path(path), printable_path(top_)));
    const InodeId inode{number(0)};
    Pending& pending = partly_named_[inode];
    pending.file.inode = inode;
    pending.file.names.push_back({InodeId{number(1)}, path.substr(path.rfind('/') + 1)});
    pending.paths.push_back(shown_top_ + path.substr(top_.size()));
    if (pending.paths.size() >= number(2)) ready_.push_back(std::move(partly_named_.extract(inode).mapped()));
    return {};
  }

  runtime::Task<Result<void>> purge_ready() {
    std::vector<Pending> ready = std::exchange(ready_, {});
    PurgeBatch batch = batch_;
    for (Pending& pending : ready) batch.files.push_back(std::move(pending.file));
    batch.report = [&](std::size_t index, const meta::PurgeFinding& finding) {
      report_.add(ready[index].paths, finding);
      if (batch_.removes) (void)report_.flush();  // the command may be interrupted; an error shows below
    };
    context_.console->line.end();
    const PurgeReport::Sum before = report_.sum_of(meta::PurgeVerdict::removed);
    const Result<void> done =
        co_await run_purge_batch(&context_.env, &context_.router, std::move(batch)).result();
    const Result<void> recorded = co_await record_removed_since(before).result();
    co_await done;
    co_await recorded;
    co_return report_.flush();
  }

  runtime::Task<Result<void>> record_removed_since(PurgeReport::Sum before) {
    const PurgeReport::Sum now = report_.sum_of(meta::PurgeVerdict::removed);
    if (now.files == before.files) co_return Result<void>();
    Json record = audit::new_record("purge deleted", {{"volume", volume_.name},
                                                      {"path", search::escape_invalid_utf8(top_ + "/")},
                                                      {"files", std::to_string(now.files - before.files)},
                                                      {"bytes", std::to_string(now.bytes - before.bytes)}});
    record["outcome"] = "done";
    const audit::Log log{context_.router, meta::kAdminLog};
    co_await log.append(std::move(record));
    co_return Result<void>();
  }

  Context& context_;
  const Call call_;
  PurgeReport report_;
  meta::Volume volume_;
  std::string top_, shown_top_;  // without a final slash
  PurgeBatch batch_;             // without files
  std::map<InodeId, Pending> partly_named_;
  std::vector<Pending> ready_;
};

Reply purge_unused(Context* context, Call call) {
  PurgeRun run(*context, std::move(call));
  co_await run.run();
  co_return Json();
}

Result<void> purge_here(Console& console, const Call& call) {
  TRY(perform(console, purge_unused, call));
  return {};
}

}  // namespace

void add_purge_operations(Table& table) {
  const auto time_option = [](std::string_view name, std::string_view help) {
    return arg::number(name, help).parsed_by(parse_purge_time).within(1, meta::kMaxUnusedSeconds);
  };
  table.add(
      {.command = "purge",
       .summary = "list or delete the files that nobody has used for some time",
       .access = {Role::admin, Tenants::refused, Audit::with("delete")},
       .arguments = {arg::text("path", "a directory in a mount").required(),
                     time_option("--unused", "not read, written, created or moved for so long, such as 60d")
                         .required(),
                     arg::flag("--delete", "delete them, through the trash if the volume has one"),
                     time_option("--within", "also list what will be due within this time, such as 7d")
                         .excludes("--delete"),
                     arg::flag("--by-owner", "print a sum for each owner instead of the files"),
                     arg::text("--user", "only the files of this owner: a name or uid"),
                     arg::flag("--trust-atime",
                               "delete even if noatime, passthrough or NFS may have hidden reads"),
                     arg::text("--volume", "purge this volume without a mount; the path is then inside it"),
                     arg::flag("--csv", "for spreadsheets").excludes("--json")},
       .prepare = locate_purge_path,
       .confirm = unused_files_consequence,
       .local = purge_here});
}

}  // namespace claudefs::manage
