// What Delegations records for a replay, and how it reports the conflicts of one.
#include "client/detail/delegation/delegations.h"
#include "client/detail/recovery/records.h"
#include "client/detail/replay/replay_log.h"
#include "client/detail/replay/request_kinds.h"

namespace claudefs::client {

Delegations::Before Delegations::before_step(const Operation& op, const meta::Claims& claims) const {
  Before out;
  std::size_t next = 0;
  for (const auto& [directory, name] : op.old_names)
    out.basis.targets[next++] =
        name.empty() ? InodeId{} : rows_.find_entry(directory, name).value_or(meta::Dentry{}).inode;
  const InodeId file = file_at_stake(op.kind, op.body, out.basis.targets, claims.named.front());
  if (file != InodeId{}) out.file = rows_.find_inode(file);
  return out;
}

StepBasis Delegations::after_step(u16 kind, Before before) {
  if (!before.file || before.file->type != FileType::regular) return std::move(before.basis);
  FileBasis& file = files_.try_emplace(before.file->id, FileBasis::of(*before.file)).first->second;
  if (changes_names(kind)) {
    file.linked = false;
  } else if (rows_.find_inode(before.file->id)->data_version != before.file->data_version) {
    before.basis.raises_version = true;
    ++file.data_version;
  }
  record_basis(before.file->id);
  return std::move(before.basis);
}

void Delegations::record_basis(InodeId file) {
  if (common_.recorder)
    common_.recorder.set(RecordKind::file_basis, file.value, wire::encode(SavedBasis{file, files_.at(file)}));
}

SavedLosses Delegations::losses() const {
  SavedLosses out{.lost = {lost_.begin(), lost_.end()},
                  .conflicts = {conflicts_.begin(), conflicts_.end()},
                  .last_conflict = SavedError::of(last_conflict_),
                  .unreported = SavedError::of(unreported_)};
  for (const auto& [file, name] : lost_locks_) out.lost_locks[file] = {name.first, name.second};
  return out;
}

void Delegations::restore_losses(const SavedLosses& saved) {
  lost_.insert(saved.lost.begin(), saved.lost.end());
  conflicts_.insert(saved.conflicts.begin(), saved.conflicts.end());
  for (const auto& [file, name] : saved.lost_locks) lost_locks_[file] = {name.directory, name.name};
  last_conflict_ = saved.last_conflict.error().value_or(Error());
  unreported_ = saved.unreported.error();
  common_.recorder.losses_changed();
}

bool Delegations::loss_is_known(InodeId inode) {
  if (lost_.erase(inode) == 0) return false;
  common_.recorder.losses_changed();
  return true;
}

Pending Delegations::take_all(Recorder::Records& records) {
  Pending out{.changes = steps_.take_all(session_, records), .files = std::exchange(files_, {})};
  (void)drop_all();
  return out;
}

Task<Result<void>> Delegations::flush() {
  const Result<void> flushed = co_await steps_.flush().result();
  if (!flushed && flushed.error().code != Errc::fenced) co_return flushed;
  co_return co_await session_.replayed().result();
}

Result<void> Delegations::take_loss() {
  if (!unreported_) return {};
  common_.recorder.losses_changed();
  return fail(*std::exchange(unreported_, std::nullopt));
}

void Delegations::note_loss(Error error) {
  lost_.insert(session_.volume().root);  // an fsync of the root stands in for syncfs
  last_conflict_ = error;
  keep_unreported(std::move(error));
}

void Delegations::keep_unreported(Error loss) {
  common_.recorder.losses_changed();
  if (!unreported_ || is_kept_for_recovery(*unreported_)) unreported_ = std::move(loss);
}

void Delegations::note_failure(InodeId inode, const Error& error) {
  lost_.insert(inode);
  conflicts_.insert(inode);
  note_loss(error);
}

Result<void> Delegations::check_companion(const NameInDirectory& name) const {
  for (const auto& [file, locked] : lost_locks_)
    if (is_companion(name, locked))
      return fail(Errc::io_error, "the lock on " + locked.second + " was lost; close that file first");
  return {};
}

// A program that never calls fsync hears of the conflict in this way.
Result<void> Delegations::report_conflict(const Operation& op) {
  auto names = op.old_names;
  if (op.new_name) names.push_back(*op.new_name);
  for (const auto& [directory, name] : names)
    if (conflicts_.erase(directory) != 0) {
      common_.recorder.losses_changed();
      return fail(last_conflict_);
    }
  for (const NameInDirectory& name : names) TRY(check_companion(name));
  return {};
}

}  // namespace claudefs::client
