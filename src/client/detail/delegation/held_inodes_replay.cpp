// What HeldInodes records for a replay, and how it reports the conflicts of one.
#include "client/detail/delegation/held_inodes.h"
#include "client/detail/replay/replay_log.h"
#include "client/detail/replay/request_kinds.h"

namespace claudefs::client {

HeldInodes::Before HeldInodes::before_step(u16 kind, const Buffer& body, const meta::Claims& claims) const {
  Before out;
  std::size_t next = 0;
  for (const auto& [directory, name] : names_changed_by(kind, body))
    out.basis.targets[next++] =
        name.empty() ? InodeId{} : rows_.find_entry(directory, name).value_or(meta::Dentry{}).inode;
  const InodeId file = file_at_stake(kind, body, out.basis.targets, claims.named.front());
  if (file != InodeId{}) out.file = rows_.find_inode(file);
  return out;
}

StepBasis HeldInodes::after_step(u16 kind, Before before) {
  if (!before.file || before.file->type != FileType::regular) return std::move(before.basis);
  FileBasis& file = files_.try_emplace(before.file->id, FileBasis::of(*before.file)).first->second;
  if (changes_names(kind)) {
    file.linked = false;
  } else if (rows_.find_inode(before.file->id)->data_version != before.file->data_version) {
    before.basis.raises_version = true;
    ++file.data_version;
  }
  return std::move(before.basis);
}

Pending HeldInodes::take_all() {
  Pending out{.changes = steps_.take_all(session_), .files = std::exchange(files_, {})};
  (void)drop_all();
  return out;
}

Task<Result<void>> HeldInodes::flush() {
  const Result<void> flushed = co_await steps_.flush().result();
  if (!flushed && flushed.error().code != Errc::fenced) co_return flushed;
  co_return co_await session_.replayed().result();
}

Task<Result<void>> HeldInodes::sync() {
  co_await flush();
  if (std::exchange(conflict_unsynced_, false)) co_return fail(last_conflict_);
  co_return Result<void>();
}

void HeldInodes::note_failure(InodeId inode, const Error& error) {
  lost_.insert(inode);
  lost_.insert(session_.volume().root);  // an fsync of the root stands in for syncfs
  conflicts_.insert(inode);
  last_conflict_ = error;
  conflict_unsynced_ = true;
}

Result<void> HeldInodes::check_companion(const NameInDirectory& name) const {
  for (const auto& [file, locked] : lost_locks_)
    if (is_companion(name, locked))
      return fail(Errc::io_error, "the lock on " + locked.second + " was lost; close that file first");
  return {};
}

// A program that never calls fsync hears of the conflict in this way.
Result<void> HeldInodes::report_conflict(u16 kind, const Buffer& body) {
  auto names = names_changed_by(kind, body);
  if (const auto added = new_name_of(kind, body)) names.push_back(*added);
  for (const auto& [directory, name] : names)
    if (conflicts_.erase(directory) != 0) return fail(last_conflict_);
  for (const NameInDirectory& name : names) TRY(check_companion(name));
  return {};
}

}  // namespace claudefs::client
