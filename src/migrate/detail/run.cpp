#include "migrate/detail/run.h"

#include "client/snapshot_inode.h"
#include "meta/names.h"

namespace claudefs::migrate {
namespace {

// A part of a tree may be read-only by itself, such as a mount point or a file server's snapshots.
Task<bool> is_read_only(Folder* root) {
  const Result<Entry> entry = co_await root->stat(".");
  if (!entry) co_return false;
  const Change nothing{.accessed = entry->inode.accessed};
  const Result<void> changed = co_await root->change(*entry, nothing);
  co_return !changed && changed.error().code == Errc::read_only;
}

// Whether all other entries would fail too, each after its timeout. A single one may also lack space, as a
// large extended attribute does on ext4, or be unavailable.
Task<bool> affects_whole_side(Run* run, Errc code) {
  constexpr u64 kProbeBytes = 64_KiB;
  const auto is_outage = [](Errc found) { return found == Errc::timed_out || found == Errc::unavailable; };
  if (is_outage(code)) {
    const std::string unused = fmt::format("{}{:016x}", kProbePrefix, run->env.random().next());
    for (Folder* const side : {run->source_folder, run->destination_folder}) {
      if (side == nullptr) continue;
      const Result<Entry> found = co_await side->stat_uncached(unused).result();
      if (!found && is_outage(found.error().code)) co_return true;
    }
  }
  if (run->options.dry_run) co_return false;
  if (code == Errc::read_only) co_return co_await is_read_only(run->destination_folder);
  Folder& top = run->destination_directory ? *run->destination_directory : *run->destination_folder;
  const Result<bool> written = co_await write_probe(*run, top, kProbeBytes, nullptr).result();
  co_return !written && (written.error().code == Errc::no_space || is_outage(written.error().code));
}

}  // namespace

std::string_view name_of(Action action) {
  constexpr std::string_view kNames[] = {"create", "replace", "update", "link", "delete"};
  return kNames[static_cast<u8>(action)];
}

Run::Run(runtime::Env& env, Endpoint& source, Endpoint& destination, SyncOptions given, Progress& progress)
    : env(env),
      options(std::move(given)),
      progress(progress),
      counts(progress.counts),
      writer(destination.caller()),
      from_posix(source.is_posix()),
      to_posix(destination.is_posix()),
      file_slots(env.executor(), options.jobs),
      directory_slots(env.executor(), options.jobs / 2),
      counting_slots(env.executor(), options.jobs / 2) {}

bool Run::is_mine(std::string_view key) const {
  return options.shards == 1 || meta::hash_of_name(key) % options.shards == options.shard;
}

bool Run::skips(const std::string& path, const Entry& entry) const {
  return entry.name.starts_with(kPartialPrefix) || entry.name.starts_with(kProbePrefix) ||
         is_own_state(entry.name) || options.filter.excludes(path, entry.is_directory()) ||
         is_same_directory(entry, destination_root, false);
}

Result<void> Run::check_running() const {
  if (progress.abort) return fail(*progress.abort);
  return {};
}

void Run::note(Action action, const std::string& path) {
  if (options.verify) {
    constexpr const char* kProblems[] = {"missing in the destination",
                                         "differs; copy it again with --checksum", "attributes differ",
                                         "the hard link is missing", "only in the destination"};
    return note_failure(path, {Errc::corrupt, fmt::format("verify: {}", kProblems[static_cast<u8>(action)])});
  }
  u64* const counters[] = {&counts.created, &counts.replaced, &counts.updated, &counts.linked,
                           &counts.deleted};
  ++*counters[static_cast<u8>(action)];
  if (progress.on_change) progress.on_change(action, path.empty() ? "." : path);
}

void Run::note_failure(const std::string& path, Error error) {
  if (progress.abort && (error == *progress.abort || error.code == Errc::cancelled)) return;
  if (error.text.empty()) error.text = name_of(error.code);
  if (error.code == Errc::exists)
    error.text += "; another program or sync writes to the destination: run this again";
  ++counts.failed;
  if (progress.on_failure) progress.on_failure(path.empty() ? "." : path, error);
}

Task<void> Run::note_error(std::string path, Error error) {
  if (progress.abort) co_return note_failure(path, std::move(error));
  if (error.text.empty()) error.text = name_of(error.code);
  if (lacks_space(error.code) && options.delete_extra && !options.delete_before)
    error.text += "; --delete-before frees space before it copies";
  note_failure(path, error);
  if (error.code != Errc::no_space && error.code != Errc::timed_out && error.code != Errc::unavailable &&
      error.code != Errc::read_only)
    co_return;
  const runtime::Mutex::Guard alone = co_await diagnosing.lock();
  if (progress.abort) co_return;
  if (co_await affects_whole_side(this, error.code) && !progress.abort) progress.abort = std::move(error);
}

Task<void> Run::pace(u64 bytes) {
  using namespace std::chrono_literals;
  const runtime::Instant due = pacer.reserve(env.now(), bytes, options.bytes_per_second).end;
  while (env.now() < due && !progress.abort)
    co_await env.executor().sleep_until(std::min(due, env.now() + 200ms));
}

std::string join_path(const std::string& directory, const std::string& name) {
  return directory.empty() ? name : directory + "/" + name;
}

bool is_unreplaced(const Entry& entry, const std::optional<Entry>& other) {
  return other && entry.device == other->device && is_same_directory(entry, other, true);
}

Task<Result<std::optional<Entry>>> find_entry(Folder* folder, std::string name) {
  if (folder == nullptr) co_return std::optional<Entry>();
  Result<Entry> found = co_await folder->stat(std::move(name)).result();
  if (found) co_return std::optional(std::move(*found));
  if (found.error().code == Errc::not_found) co_return std::optional<Entry>();
  co_return fail(found.error());
}

Task<Result<std::optional<Entry>>> find_copy(const Item& item) {
  if (item.to_is_new && item.name != meta::kSnapshotsDirectory) co_return std::optional<Entry>();
  std::optional<Entry> copy = co_await find_entry(item.to, item.name);
  if (copy && is_snapshots_directory(*copy))
    co_return fail(Errc::read_only, "the destination shows its snapshots under this name; use --exclude");
  co_return copy;
}

bool is_snapshots_directory(const Entry& entry) {
  return entry.name == meta::kSnapshotsDirectory && entry.is_directory() &&
         client::is_in_snapshot(entry.inode.id);
}

bool is_same_version(const Entry& one, const Entry& other) {
  return Version(one.inode) == Version(other.inode) && one.etag == other.etag;
}

bool suggests_change(Errc code) {
  return code == Errc::busy || code == Errc::not_found || code == Errc::stale || code == Errc::symlink_loop;
}

std::string shard_key(const Entry& entry, const std::string& path) {
  return !entry.is_directory() && entry.inode.nlink > 1 ? std::to_string(entry.inode.id.value) : path;
}

std::string partial_name(const std::string& name) {
  return fmt::format("{}{:016x}", kPartialPrefix, meta::hash_of_name(name));
}

}  // namespace claudefs::migrate
