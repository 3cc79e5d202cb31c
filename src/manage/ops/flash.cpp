// Which files are on flash, and which are to stay there. These commands ask a mount. docs/tier.md
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include <fmt/format.h>

#include "base/progress_line.h"
#include "manage/local/file_walk.h"
#include "manage/local/mount_socket.h"
#include "manage/local/mounted_path.h"
#include "manage/local/process.h"
#include "manage/operation.h"
#include "manage/reports/json_text.h"
#include "manage/reports/text.h"
#include "meta/level.h"
#include "meta/pin.h"

namespace claudefs::manage {
namespace {

constexpr std::size_t kFilesAtOnce = 64;
constexpr std::size_t kPathBytesAtOnce = 32 << 10;  // of one question
constexpr std::size_t kTroubleShown = 10;
constexpr double kStuckAfter = 60;  // seconds in which nothing comes back

// The same, while the servers say that there is no room. What makes room stays for 15 s after its last
// change.
constexpr double kFullAfter = 30;

struct FlashFlags {
  std::vector<std::string> paths;
  bool json = false;
};

struct FileOnFlash {
  std::string path;
  FlashAnswer::File at;
};

// What could not be done. The first few are shown, and all are counted.
class Troubles {
 public:
  void add(const Error& error) {
    if (++count_ <= kTroubleShown) fmt::print(stderr, "claudefs: {}\n", error.text);
  }
  void end(Console& console) const {
    if (count_ > kTroubleShown) fmt::print(stderr, "claudefs: and {} more\n", count_ - kTroubleShown);
    if (count_ != 0) console.exit_code = kLeftWrong;
  }

 private:
  std::size_t count_ = 0;
};

Error not_mounted(const std::string& path) {
  return {Errc::invalid_argument, fmt::format("{} is in no ClaudeFS mount of this machine", path)};
}

// Collects files and asks the processes behind their mounts about many at once.
class FlashAsker {
 public:
  using Take = std::function<Result<void>(const FileOnFlash&)>;
  FlashAsker(bool warm, Take take) : warm_(warm), take_(std::move(take)) {}

  Result<void> add(const std::string& path) {
    TRY_ASSIGN(const std::optional<MountedPath> mounted, locator_.locate(path, LastLink::keep));
    if (!mounted) return fail(not_mounted(path));
    if (paths_.size() == kFilesAtOnce || bytes_ > kPathBytesAtOnce || mounted->mount.device != mount_.device)
      TRY(ask());
    mount_ = mounted->mount;
    paths_.push_back(path);
    question_.paths.push_back(mounted->path);
    bytes_ += mounted->path.size();
    return {};
  }
  Result<void> ask() {
    if (paths_.empty()) return {};
    question_.warm = warm_;
    TRY_ASSIGN(const MountAnswer answer, ask_behind_mount(mount_, {.flash = std::exchange(question_, {})}));
    const std::vector<std::string> paths = std::exchange(paths_, {});
    bytes_ = 0;
    if (answer.flash.files.size() != paths.size())
      return fail(Errc::unsupported,
                  "the process that serves this mount is of an older release: unmount, and mount again");
    for (std::size_t i = 0; i < paths.size(); ++i) TRY(take_({paths[i], answer.flash.files[i]}));
    return {};
  }

 private:
  bool warm_;
  Take take_;
  PathLocator locator_;
  access::fuse::Mounted mount_;  // of `paths_`
  std::vector<std::string> paths_;
  FlashQuestion question_;
  std::size_t bytes_ = 0;
};

ProgressLine progress_line() { return {::isatty(2) != 0, monotonic_seconds}; }

bool is_file(const WalkedFile& file) { return S_ISREG(file.status.st_mode); }

Error about(const FileOnFlash& file) {
  return {file.at.code, fmt::format("{}: {}", file.path, file.at.error)};
}

struct PathTotal {
  u64 files = 0, on_flash = 0, only_stored = 0, pinned = 0;
};

Result<PathTotal> total_of(const std::string& path, ProgressLine& line, Troubles& troubles) {
  PathTotal out;
  FlashAsker asker(false, [&](const FileOnFlash& file) -> Result<void> {
    // A file may be removed meanwhile.
    if (file.at.code != Errc::ok && file.at.code != Errc::not_found) troubles.add(about(file));
    if (file.at.code != Errc::ok) return {};
    out.files += 1;
    out.on_flash += file.at.on_flash;
    out.only_stored += file.at.only_stored;
    out.pinned += file.at.pinned ? 1 : 0;
    line.show("files looked at:", out.files, 0);
    return {};
  });
  TRY(walk_files(
      {path}, [&](const WalkedFile& file) { return is_file(file) ? asker.add(file.path) : Result<void>(); },
      [&](const Error& error) { troubles.add(error); }));
  TRY(asker.ask());
  return out;
}

Result<void> where(const FlashFlags& options, Console& console) {
  Troubles troubles;
  ProgressLine line = progress_line();
  nlohmann::json all = nlohmann::json::array();
  std::vector<std::vector<std::string>> rows = {{"on flash", "only in the store", "files", "pinned", "path"}};
  for (const std::string& path : options.paths) {
    const Result<PathTotal> total = total_of(path, line, troubles);
    line.end();
    if (!total) return fail(total.error());
    all.push_back({{"path", path},
                   {"files", total->files},
                   {"pinned_files", total->pinned},
                   {"flash_bytes", total->on_flash},
                   {"only_stored_bytes", total->only_stored}});
    rows.push_back({format_size(total->on_flash), format_size(total->only_stored),
                    std::to_string(total->files), std::to_string(total->pinned), path});
  }
  std::fputs((options.json ? json_text(all) + "\n" : format_table(rows)).c_str(), stdout);
  troubles.end(console);
  return {};
}

struct Returning {
  std::vector<std::string> paths;  // that still lie in the store, at least in part
  u64 left = 0;                    // bytes of them there
  bool flash_is_full = false;
};

// Asks about the files once, and returns those that are not there.
Result<Returning> ask_for(const std::vector<std::string>& paths, bool warm, Troubles& troubles) {
  Returning out;
  FlashAsker asker(warm, [&](const FileOnFlash& file) -> Result<void> {
    if (file.at.code != Errc::ok && file.at.code != Errc::not_found) troubles.add(about(file));
    if (file.at.code != Errc::ok || file.at.only_stored == 0) return {};
    out.paths.push_back(file.path);
    out.left += file.at.only_stored;
    out.flash_is_full = out.flash_is_full || file.at.flash_is_full;
    return {};
  });
  for (const std::string& path : paths) TRY(asker.add(path));
  TRY(asker.ask());
  return out;
}

Error no_room(u64 left) {
  return {Errc::no_space,
          fmt::format("flash has no room for {} that lie only in the object store. Unpin or "
                      "delete files, or add nodes or disks. Pinned files come back when there "
                      "is room",
                      format_size(left))};
}

Result<void> wait_until_back(Returning now, u64 total, ProgressLine& line, Troubles& troubles) {
  const std::vector<std::string> all = now.paths;
  double moved_at = monotonic_seconds();
  while (now.left != 0) {
    line.show("back on flash:", total - std::min(total, now.left), total);
    sleep_seconds(1);
    TRY_ASSIGN(Returning next, ask_for(now.paths, true, troubles));
    if (next.left < now.left) moved_at = monotonic_seconds();
    const double still_for = monotonic_seconds() - moved_at;
    now = std::move(next);
    if (now.left != 0 && now.flash_is_full && still_for > kFullAfter) return fail(no_room(now.left));
    if (now.left != 0 && still_for > kStuckAfter)
      return fail(
          Errc::timed_out,
          fmt::format("{} still lie only in the object store, and nothing has come back for a minute. "
                      "`claudefs tier status` shows whether the store answers",
                      format_size(now.left)));
  }
  // What came first may have had to leave again for what came last.
  TRY_ASSIGN(const Returning gone, ask_for(all, false, troubles));
  if (gone.left != 0) return fail(no_room(gone.left));
  return {};
}

void show_returned(const FlashFlags& options, u64 files, u64 bytes, u64 left) {
  if (options.json)
    fmt::print("{}\n",
               json_text(Json{{"files", files}, {"returned_bytes", bytes - left}, {"left_bytes", left}}));
  else if (left == 0)
    fmt::print("{} files are on flash; {} of them came back\n", files, format_size(bytes));
}

// `change`: what to do with each file and directory before.
Result<void> bring_back(const FlashFlags& options, Console& console,
                        const std::function<Result<void>(const WalkedFile&)>& change, bool is_pin) {
  Troubles troubles;
  ProgressLine line = progress_line();
  const auto trouble = [&](const Error& error) { troubles.add(error); };
  u64 total = 0, done = 0, files = 0;
  TRY(walk_files(
      options.paths,
      [&](const WalkedFile&) -> Result<void> {
        ++total;
        return {};
      },
      [](const Error&) {}));
  Returning away;
  FlashAsker asker(true, [&](const FileOnFlash& file) -> Result<void> {
    if (file.at.code != Errc::ok && file.at.code != Errc::not_found) troubles.add(about(file));
    if (file.at.code != Errc::ok) return {};
    if (is_pin && !file.at.pinned)
      return fail(Errc::unsupported, fmt::format("pins do not work yet: {}", meta::kNeedsLevel));
    ++files;
    if (file.at.only_stored == 0) return {};
    away.paths.push_back(file.path);
    away.left += file.at.only_stored;
    return {};
  });
  TRY(walk_files(
      options.paths,
      [&](const WalkedFile& file) -> Result<void> {
        ++done;
        line.show(is_pin ? "pinned:" : "looked at:", done, std::max(done, total));
        if (const Result<void> changed = change(file); !changed) {
          troubles.add(changed.error());
          return {};
        }
        return is_file(file) ? asker.add(file.path) : Result<void>();
      },
      trouble));
  TRY(asker.ask());
  const u64 bytes = away.left;
  const Result<void> back = wait_until_back(std::move(away), bytes, line, troubles);
  line.end();
  if (!back) return back;
  show_returned(options, files, bytes, 0);
  troubles.end(console);
  return {};
}

Result<void> set_pin(const WalkedFile& file) {
  const std::string name(meta::kPinXattr);
  if (::lsetxattr(file.path.c_str(), name.c_str(), meta::kPinValue.data(), meta::kPinValue.size(), 0) == 0)
    return {};
  return fail(errc_of_errno(errno), fmt::format("{}: not pinned: {}", file.path, std::strerror(errno)));
}

Result<void> unpin(const FlashFlags& options, Console& console) {
  Troubles troubles;
  ProgressLine line = progress_line();
  u64 done = 0;
  const std::string name(meta::kPinXattr);
  const Result<void> walked = walk_files(
      options.paths,
      [&](const WalkedFile& file) -> Result<void> {
        line.show("unpinned:", ++done, 0);
        if (::lremovexattr(file.path.c_str(), name.c_str()) != 0 && errno != ENODATA && errno != ENOENT)
          troubles.add(
              {errc_of_errno(errno), fmt::format("{}: still pinned: {}", file.path, std::strerror(errno))});
        return {};
      },
      [&](const Error& error) { troubles.add(error); });
  line.end();
  if (!walked) return walked;
  console.print({{"files", done}});
  troubles.end(console);
  return {};
}

// Before anything is changed: all paths have to be in mounts.
Result<void> find_paths(std::vector<std::string>& paths) {
  for (std::string& path : paths) {
    std::error_code error;
    const std::string real = std::filesystem::canonical(path, error);
    if (error) return fail_errno(error.value(), path);
    TRY_ASSIGN(const std::optional<std::string> mount_point, find_mount_point(real));
    if (!mount_point) return fail(not_mounted(path));
    path = real;
  }
  return {};
}

Result<void> pin(const FlashFlags& options, Console& console) {
  return bring_back(options, console, set_pin, true);
}

Result<void> warm(const FlashFlags& options, Console& console) {
  return bring_back(options, console, [](const WalkedFile&) { return Result<void>(); }, false);
}

template <Result<void> (*kWork)(const FlashFlags&, Console&)>
Result<void> on_mounted_paths(Console& console, const Call& call) {
  FlashFlags options{call.texts("path"), console.json};
  TRY(find_paths(options.paths));
  return kWork(options, console);
}

}  // namespace

void add_flash_operations(Table& table) {
  const auto add = [&table](std::string_view command, std::string_view summary,
                            decltype(Operation::local) work) {
    table.add({.command = command,
               .summary = summary,
               .access = {Role::viewer, Tenants::refused, Audit::never},  // as the user, on the user's files
               .arguments = {arg::texts("path", "files, or directories with all that is in them").required()},
               .local = work,
               .has_cluster_option = false});
  };
  add("where", "show how much of files is on flash, and how much only in the object store",
      on_mounted_paths<where>);
  add("pin", "bring files back to flash, and keep them there", on_mounted_paths<pin>);
  add("unpin", "let files leave flash again", on_mounted_paths<unpin>);
  add("warm", "bring files back to flash once", on_mounted_paths<warm>);
}

}  // namespace claudefs::manage
