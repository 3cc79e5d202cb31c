// The state of one sync(), and its steps.
#pragma once

#include <set>

#include "migrate/sync.h"
#include "runtime/pacer.h"
#include "runtime/scope.h"

namespace claudefs::migrate {

using FolderPtr = std::unique_ptr<Folder>;

inline constexpr std::string_view kPartialPrefix = ".claudefs-sync-";
// The S3 gateway hides names that begin with ".claudefs-".
inline constexpr std::string_view kProbePrefix = ".claudefs_sync_probe-";
inline constexpr std::string_view kCheckpointXattr = "user.claudefs.sync";
inline constexpr std::size_t kWalkedPathMax = 65'536;  // ends a cycle of bind mounts

// A source entry and its place on the other side.
struct Item {
  Folder* from = nullptr;
  Folder* to = nullptr;  // null in a dry run, if it does not exist
  Entry source;
  std::string name;  // in `to`
  std::string path;  // from the root of the transfer
  bool to_is_new = false;
  bool copy_is_stale = false;     // although its size and time may say otherwise
  std::optional<Entry> replaced;  // the file whose permissions a download takes
};

// A device and an inode number. Once the file is deleted, another one may get them.
using FileNumber = std::pair<u64, InodeId>;
inline FileNumber number_of(const Entry& entry) { return {entry.device, entry.inode.id}; }

// Changes when a file changes, or another one takes its name or its number.
struct Version {
  explicit Version(const meta::Inode& of = {})
      : id(of.id),
        size(of.size),
        data(of.data_version),
        modified(of.modified),
        changed(of.changed),
        born(of.born) {}
  InodeId id;
  u64 size, data;
  meta::Time modified, changed, born;
  bool operator==(const Version&) const = default;
};

// The first name of a hard-linked file.
struct LinkGroup {
  explicit LinkGroup(runtime::Executor& executor) : turn(executor) {}
  runtime::Mutex turn;
  std::optional<InodeId> copy;  // 0 in a dry run, if it would be new
  std::string path;
  Version version;  // of the source that `copy` equals
  u32 names_seen = 0;
};

// A part of one side that lies in a ClaudeFS volume. Paths of directories end with a slash.
struct VolumeTree {
  VolumeDirectory directory;
  std::string prefix;  // its path from the root of the transfer
  std::string path;    // in the volume; empty if unknown
  // Lookups from the volume's root have led to the directory. Otherwise `path` may only forbid a change.
  bool is_confirmed = false;
};

// Parts of the two sides that may be sites of one volume.
struct SitePair {
  const VolumeTree *from, *to;
  bool is_paired;  // false: neither side can tell
};

struct Replicas {
  runtime::Mutex scanning;
  std::vector<VolumeTree> source, destination;
  std::vector<SitePair> pairs;
  std::string root_path;
  std::vector<std::string> root_names;  // some of the source's root
  // The source is scanned only when `marks` are needed.
  std::optional<Result<void>> scanned;
  std::vector<u64> marks;
  std::optional<Error> unread;          // why a part that is not excluded has no marks
  std::set<std::string> mount_parents;  // paths in the source, with a final slash
};

struct Run {
  Run(runtime::Env& env, Endpoint& source, Endpoint& destination, SyncOptions options, Progress& progress);

  bool is_mine(std::string_view key) const;  // for this shard
  bool skips(const std::string& path, const Entry& entry) const;
  bool is_below_root(const Item& item) const { return item.from != source_folder; }
  Result<void> check_running() const;
  void note(Action action, const std::string& path);
  void note_failure(const std::string& path, Error error);
  // The same, but it ends the run if a whole side has this error.
  Task<void> note_error(std::string path, Error error);
  Task<void> pace(u64 bytes);

  runtime::Env& env;
  const SyncOptions options;
  Progress& progress;
  Counts& counts;
  const meta::Caller writer;
  const bool from_posix, to_posix;
  runtime::Semaphore file_slots, directory_slots, counting_slots;
  std::map<FileNumber, std::shared_ptr<LinkGroup>> links;
  // Hard-linked files of the destination that are the copy of some source file, and their names yet to come.
  std::map<FileNumber, u32> claimed_copies;
  Side source;
  Folder* source_folder = nullptr;
  Folder* destination_folder = nullptr;                // what Endpoint::open has returned
  bool has_copied = false;                             // the copy pass has ended
  std::optional<Entry> source_root, destination_root;  // one may lie in the other
  // The source's root, or the directory of a single file.
  FolderPtr source_directory;
  std::optional<Entry> source_directory_entry;
  std::vector<Entry> source_samples;  // some of its entries, if a bucket may show it under another name
  FolderPtr destination_directory;    // that of `destination_root`
  std::string destination_name;       // its last component
  Replicas replicas{runtime::Mutex(env.executor())};
  runtime::Mutex diagnosing{env.executor()};
  runtime::Pacer pacer{std::chrono::milliseconds(100)};
  runtime::Instant space_expected_until{};  // from --delete-before
};

// Says in an error which side has failed.
template <class T>
Task<Result<T>> in_source(Task<Result<T>> call) {
  Result<T> result = co_await std::move(call).result();
  if (!result) result.error().text.insert(0, "in the source: ");
  co_return std::move(result);
}

std::string join_path(const std::string& directory, const std::string& name);
// Whether one endpoint has returned the same directory twice.
bool is_unreplaced(const Entry& entry, const std::optional<Entry>& other);
// Empty if there is no such name, or no folder.
Task<Result<std::optional<Entry>>> find_entry(Folder* folder, std::string name);
// The same for the place of `item`. Errors: read_only, if the destination keeps that name for itself.
Task<Result<std::optional<Entry>>> find_copy(const Item& item);
// A volume's `.snapshots`, also in a mount. It answers to its name, but no listing has it.
bool is_snapshots_directory(const Entry& entry);
bool is_same_version(const Entry& one, const Entry& other);
// Whether a source entry that changes or vanishes can cause this error.
bool suggests_change(Errc code);
inline bool lacks_space(Errc code) { return code == Errc::no_space || code == Errc::quota_exceeded; }
// All names of a file go to one shard, which can thus link them.
std::string shard_key(const Entry& entry, const std::string& path);
// The same in every run, so that the next one finds what this one leaves.
std::string partial_name(const std::string& name);

// overlap.cpp
// Also through two mounts, or a mount and its volume. `in_doubt` is the answer if the kernel does not tell
// the time of birth.
bool is_same_directory(const Entry& entry, const std::optional<Entry>& other, bool in_doubt);
// The entries that the S3 gateway, replication and restores work with. They are neither copied nor deleted.
bool is_own_state(std::string_view name);
// Where a file system has put rescued files, which exist nowhere else. They are not deleted.
bool is_lost_and_found(std::string_view name);
Task<Result<void>> open_source_directory(Run& run, Item root);
// Whether this directory of the destination is the source's. A bucket's prefix has no identity to compare
// with a directory or another bucket, so if it has the same entries, a probe decides. A dry run makes none.
Task<Result<bool>> is_source_directory(Run& run, Entry directory, Folder& opened);
// The same for a directory of the source and the destination's root.
Task<Result<bool>> is_destination_directory(Run& run, Entry directory, Folder& opened);
// Writes a temporary file of this size, and returns whether `watched`, which may be null, shows it too.
Task<Result<bool>> write_probe(Run& run, Folder& folder, u64 bytes, Folder* watched);

// site_pairs.cpp
// The directories are those that were opened for `root`.
Task<void> find_site_pairs(Run& run, Item root, std::string source_directory, Side destination);
// The entry at a path of the volume. Nothing if that side cannot show it, for whatever reason.
Task<std::optional<Entry>> find_in_volume(const VolumeTree* tree, std::string path);

// replicas.cpp
// Fails if this path of the destination is that of the source at another site, or lies in it.
Result<void> check_outside_replica(const Run& run, const std::string& path);
// Fails unless the removal of this entry of the destination leaves the source whole at its own site.
// `successor` is the source's entry that replaces it, or null.
Task<Result<void>> check_not_replica(Run& run, Entry entry, std::string path, const Entry* successor);
// Fails if `copy`, the directory that `item` would be copied into, may be the source's root at another site.
Task<Result<void>> check_not_root_replica(Run& run, const Item& item, Entry copy);

// attributes.cpp
bool has_same_time(meta::Time source, meta::Time copy);
Task<Result<void>> load_xattrs(Run& run, Folder& folder, Entry& entry);
// Closed to others until it is complete and has its owner. A new entry from a bucket has the usual mode.
meta::Inode initial_inode(const Run& run, const Item& item);
void count_losses(Run& run, const Entry& source);
Change difference(const Run& run, const Entry& source, const Entry& copy);
// An object has no permissions, so its copy gets those of the file that it replaces, or narrower ones.
Task<Result<void>> inherit_permissions(Run& run, Folder& folder, Entry old, Entry copy);
Task<Result<void>> apply_change(Folder& folder, Entry entry, Change change);

// content.cpp
Task<Result<bool>> has_same_content(Run& run, const Item& item, Entry copy);
// Writes content and attributes to the new file `name`. `durable`: it is about to replace another.
// A temporary `name` changes if a retained file has it.
Task<Result<InodeId>> copy_file(Run& run, const Item& item, std::string& name, bool durable);
bool is_resumable(const Run& run, const Entry& source);

// file.cpp: anything but a directory
Task<Result<void>> sync_file(Run& run, Item& item);

// walk.cpp
Task<void> sync_item(Run& run, Item item, runtime::Semaphore::Permit slot);
Task<void> count_source(Run& run, Folder& parent, Entry entry, std::string path,
                        runtime::Semaphore::Permit slot);

// sync.cpp
// Fails if the source's path no longer leads to the directory that is being read.
Task<Result<void>> check_source_root(Run& run);

// deletion.cpp
Task<Result<void>> delete_extra(Run& run, Item directory);
// Returns false if protected entries remain, or such as have failed, which it reports.
Task<Result<bool>> remove_tree(Run& run, Folder& parent, Entry entry, std::string path);

}  // namespace claudefs::migrate
