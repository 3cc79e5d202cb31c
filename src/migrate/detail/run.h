// The state of one sync(), and its steps.
#pragma once

#include "migrate/sync.h"
#include "runtime/scope.h"

namespace claudefs::migrate {

using FolderPtr = std::unique_ptr<Folder>;

inline constexpr std::string_view kPartialPrefix = ".claudefs-sync-";
inline constexpr std::string_view kCheckpointXattr = "user.claudefs.sync";
inline constexpr const char* kSourceChanged = "the source changed while it was copied; run again";

// A source entry and its place on the other side.
struct Item {
  Folder* from = nullptr;
  Folder* to = nullptr;  // null in a dry run, if it does not exist
  Entry source;
  std::string name;  // in `to`
  std::string path;  // from the root of the transfer
  bool to_is_new = false;
};

// The first name of a hard-linked file.
struct LinkGroup {
  explicit LinkGroup(runtime::Executor& executor) : turn(executor) {}
  runtime::Mutex turn;
  std::optional<InodeId> copy;  // 0 in a dry run, if it would be new
  std::string path;
  u32 names_seen = 0;
};

struct Run {
  Run(runtime::Env& env, Endpoint& source, Endpoint& destination, SyncOptions options, Progress& progress);

  bool is_mine(std::string_view key) const;  // for this shard
  bool skips(const std::string& path, const Entry& entry) const;
  Result<void> check_running() const;
  void note(Action action, const std::string& path);
  void note_failure(const std::string& path, Error error);
  Task<void> pace(u64 bytes);

  runtime::Env& env;
  const SyncOptions options;
  Progress& progress;
  Counts& counts;
  const meta::Caller writer;
  const bool from_posix, to_posix;
  runtime::Semaphore file_slots, directory_slots, counting_slots;
  std::map<std::pair<u64, InodeId>, std::shared_ptr<LinkGroup>> links;
  std::optional<Entry> source_root, destination_root;  // one may lie in the other
  runtime::Instant next_transfer{};
};

// Says in an error which side has failed.
template <class T>
Task<Result<T>> in_source(Task<Result<T>> call) {
  Result<T> result = co_await std::move(call).result();
  if (!result) result.error().text.insert(0, "in the source: ");
  co_return std::move(result);
}

std::string join_path(const std::string& directory, const std::string& name);
// Also between a mount and its volume. `in_doubt` is the answer if the kernel does not tell the time of
// birth.
bool is_same_directory(const Entry& entry, const std::optional<Entry>& other, bool in_doubt);
// Empty if there is no such name, or no folder.
Task<Result<std::optional<Entry>>> find_entry(Folder* folder, std::string name);

// attributes.cpp
bool has_same_time(const Run& run, const meta::Inode& source, const meta::Inode& copy);
Task<Result<void>> load_xattrs(Run& run, Folder& folder, Entry& entry);
// Closed to others until it is complete and has its owner. From a bucket: the usual mode.
meta::Inode initial_inode(const Run& run, const Entry& source);
void count_losses(Run& run, const Entry& source);
Change difference(const Run& run, const Entry& source, const Entry& copy);
Task<Result<void>> apply_change(Folder& folder, Entry entry, Change change);

// content.cpp
Task<Result<bool>> has_same_content(Run& run, const Item& item, Entry copy);
struct Copied {
  InodeId inode;
  bool source_changed = false;
};
// Writes content and attributes to the new file `name`. `durable`: it is about to replace another.
Task<Result<Copied>> copy_file(Run& run, const Item& item, std::string name, bool durable);
bool is_resumable(const Run& run, const Entry& source);

// file.cpp: anything but a directory
Task<Result<void>> sync_file(Run& run, Item& item);

// walk.cpp
Task<void> sync_item(Run& run, Item item, runtime::Semaphore::Permit slot);
Task<void> count_source(Run& run, Folder& parent, Entry entry, std::string path,
                        runtime::Semaphore::Permit slot);

// deletion.cpp
Task<Result<void>> delete_extra(Run& run, Item directory);
// Returns false if excluded entries remain.
Task<Result<bool>> remove_tree(Run& run, Folder& parent, Entry entry, std::string path);

}  // namespace claudefs::migrate
