#include "client/detail/files/open_files.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/delegation/delegations.h"
#include "client/detail/loans/lender.h"
#include "client/detail/snapshots/views.h"

namespace claudefs::client {

void OpenFile::learn(const Inode& inode) {
  // Answers may overtake each other: ignore an older one.
  if (inode.data_version < attributes.data_version) return;
  if (inode.data_version == attributes.data_version && inode.changed < attributes.changed) return;
  attributes = inode;
  if (extents.version() < inode.data_version && !CFS_MUTANT(client_keeps_stale_extents))
    extents.reset(inode.data_version);
}

FileBasis OpenFile::basis() const {
  FileBasis out = FileBasis::of(attributes);
  out.linked &= removal.expired();
  if (range_lease.held) out.unwritten = {attributes.extent_generation, attributes.size, {}};
  return out;
}

bool OpenFiles::divert_stale_pages(OpenFile& file, u64 offset, const Buffer& pages) {
  if (file.dropping_pages == 0) return false;
  file.stale_pages.write(offset, pages);
  common_.recorder.wrote(file.id(), offset, pages, {});
  add_failure(file, {Errc::io_error, "another client changed the mapped file during an outage or crash"});
  return true;
}

void OpenFiles::add_failure(OpenFile& file, const Error& error, bool is_loss) {
  file.failures.add(error, is_loss);
  common_.recorder.file_changed(file.id());
}

void OpenFiles::drop_flushing(OpenFile& file) {
  if (!file.flushing.empty()) common_.recorder.buffer_changed(file.id());
  file.flushing.clear();
  recount(file);
}

OpenFiles::OpenFiles(Common common, ClusterSession& session, LeaseCache& leases, const ShardLeaders& leaders,
                     Delegations& held, ReadTimes& read_times)
    : common_(common),
      session_(session),
      leases_(leases),
      leaders_(leaders),
      held_(held),
      read_times_(read_times),
      room_(common.env.executor()) {}

FilePtr OpenFiles::find(InodeId inode) const {
  auto at = files_.find(inode);
  return at == files_.end() ? nullptr : at->second;
}

HandleId OpenFiles::add_handle(const Inode& inode, OpenFlags flags) {
  common_.end_loan(inode.id);
  const HandleId handle = next_handle();
  adopt_handle(handle, inode, flags);
  return handle;
}

Handle& OpenFiles::adopt_handle(HandleId handle, const Inode& inode, OpenFlags flags) {
  FilePtr& file = files_[inode.id];
  if (file == nullptr) {
    if (auto* const observer = common_.row_observer()) observer->on_insert(inode.id);
    file = std::make_shared<OpenFile>(common_.env.executor(), inode);
    file->quota.charged_as_of = leaders_.limited_at(inode.id.shard());
    ExtentCache* const kept = closed_extents_.find(inode.id);
    if (kept != nullptr && kept->version() == inode.data_version) file->extents = std::move(*kept);
    closed_extents_.erase(inode.id);
  } else {
    file->learn(inode);
  }
  if (flags.truncate) forget_failure(inode.id);
  ++file->handles;
  common_.recorder.handle_changed(handle);
  if (flags.write) common_.recorder.file_changed(inode.id);
  if (flags.write && file->writers++ == 0) file->told_open = false;  // it was reported as open for reading
  return handles_.emplace(handle, Handle{file, flags, file->failures.count}).first->second;
}

Result<Handle*> OpenFiles::find_handle(HandleId handle) {
  auto at = handles_.find(handle);
  if (at == handles_.end()) return fail(Errc::stale, "unknown file handle");
  return &at->second;
}

Result<Handle*> OpenFiles::find_usable_handle(HandleId handle) {
  TRY_ASSIGN(Handle* const found, find_handle(handle));
  if (found->locks_lost)
    return fail(Errc::io_error, "the locks taken through this handle went with the session; close it");
  return found;
}

Result<void> OpenFiles::check_may_change(HandleId handle) const {
  const auto found = handles_.find(handle);
  if (found == handles_.end() || (!found->second.locks_lost && !found->second.conflicted)) return {};
  return fail(Errc::io_error, "another client changed or locked the file during an outage; open it again");
}

Result<FilePtr> OpenFiles::file_of(HandleId handle) {
  TRY_ASSIGN(Handle* const found, find_handle(handle));
  return found->file;
}

void OpenFiles::remove_handle(HandleId handle) {
  const FilePtr file = handles_.at(handle).file;
  if (handles_.at(handle).flags.write) {
    common_.end_loan(file->id());
    --file->writers;
    common_.recorder.file_changed(file->id());
  }
  const bool had_lost_locks = handles_.at(handle).locks_lost;
  handles_.erase(handle);
  common_.recorder.erase(RecordKind::handle, handle.value);
  const auto has_lost_locks = [&](const auto& other) {
    return other.second.file == file && other.second.locks_lost;
  };
  if (had_lost_locks && std::ranges::none_of(handles_, has_lost_locks)) held_.unblock_companions(file->id());
  if (--file->handles == 0) file->told_open = false;
  drop_if_idle(file);
}

void OpenFiles::note_lock(OpenFile& file) {
  if (!std::exchange(file.was_locked, true)) common_.end_loan(file.id());
}

void OpenFiles::drop_if_idle(const FilePtr& file) {
  if (file->handles != 0 || find(file->id()) != file) return;
  if (file->is_lost_at_close()) {
    file->dirty.clear();
    file->changes.list.clear();
    recount(*file);
  }
  if (file->is_dirty() || !file->stale_pages.empty()) return;
  if (!file->unlinked && file->extents.size() != 0) {
    // A copy would cost each open and close of a large file as much as all its extents.
    const u64 version = file->extents.version();
    keep_closed(file->id(), std::exchange(file->extents, {}));
    file->extents.reset(version);  // tasks that read ahead may still have the file
  }
  const InodeId id = file->id();
  const bool unlinked = file->unlinked;
  file->range_lease.held.reset();
  files_.erase(id);
  if (auto* const observer = common_.row_observer()) observer->on_erase(id);
  if (unlinked) held_.closed_without_name(id);
}

void OpenFiles::keep_closed(InodeId inode, ExtentCache extents) {
  constexpr u64 kEntry = 320;  // bytes that a file takes there beside its extents
  const u64 cost = kEntry + extents.memory();
  closed_extents_.put(inode, std::move(extents), cost);
}

void OpenFiles::keep_extents(const Inode& inode, std::vector<meta::Extent> extents) {
  ExtentCache all;
  all.reset(inode.data_version);
  all.learn(0, inode.size, std::move(extents));
  keep_closed(inode.id, std::move(all));
  if (common_.lender != nullptr) common_.lender->note_extents(inode.id);
}

const ExtentCache* OpenFiles::closed_extents(const Inode& inode) const {
  const ExtentCache* const kept = closed_extents_.peek(inode.id);
  return kept != nullptr && kept->version() == inode.data_version ? kept : nullptr;
}

Result<void> OpenFiles::take_failure(HandleId handle, bool is_fsync) {
  TRY_ASSIGN(Handle* const found, find_handle(handle));
  Failures& failures = found->file->failures;
  const bool is_first_report = (is_fsync || found->flags.write) &&
                               std::exchange(failures.is_unreported, false) &&
                               !CFS_MUTANT(client_new_handle_misses_failure);
  Result<void> out;
  if (const Error* const kept = is_fsync ? closed_failures_.find(found->file->id()) : nullptr) {
    if (!CFS_MUTANT(client_new_handle_misses_failure)) out = fail(*kept);
    closed_failures_.erase(found->file->id());
  }
  if (std::exchange(found->failures_seen, failures.count) == failures.count && !is_first_report) return out;
  common_.recorder.handle_changed(handle);
  return fail(failures.last);
}

void OpenFiles::forget_session() {
  // Commits that were answered here may be lost, and another client's may get their data version.
  closed_extents_.clear();
  for (auto& [inode, file] : files_) {
    file->extents.reset(file->extents.version());
    file->only_ours = false;
    file->range_lease.held.reset();
    ++file->range_lease.recalls;
    file->quota.bytes = 0;
    file->quota.may_be_there = false;
    file->told_open = false;
  }
  room_.notify_all();
}

void OpenFiles::take_buffers(SessionId expired, Pending& pending) {
  for (auto& [inode, file] : files_) {
    OpenFile::WriteBackState& state = file->write_back;
    PendingBuffer buffer{.dirty = std::exchange(file->dirty, {}),
                         .written_at = file->written_at,
                         .attribute_changes = std::exchange(file->changes.list, {}),
                         .changed_at = file->changes.made_at,
                         .request = state.request};
    if (state.session == expired && !state.is_one_write) {
      buffer.flushing = file->flushing;
      state.replayed = true;
    }
    buffer.conflicts = !file->stale_pages.empty();
    if (buffer.conflicts) buffer.dirty.absorb_below(std::exchange(file->stale_pages, {}));
    pending.files.try_emplace(inode, file->basis()).first->second.unwritten = file->basis().unwritten;
    if (buffer.dirty.empty() && buffer.flushing.empty() && buffer.attribute_changes.empty()) continue;
    pending.buffers.emplace(inode, std::move(buffer));
    recount(*file);
  }
  forget_session();
}

std::vector<meta::RangeLease> OpenFiles::range_leases_in(ShardId shard) const {
  std::vector<meta::RangeLease> out;
  for (const auto& [inode, file] : files_)
    if (inode.shard() == shard && file->range_lease.held)
      out.push_back({inode, file->range_lease.held->ranges()});
  return out;
}

void OpenFiles::fail_file(OpenFile& file, const Error& error) {
  common_.end_loan(file.id());
  add_failure(file, error);
  held_.loss_is_known(file.id());
  // What the servers say of the file is older than what is known here, and is right all the same.
  file.attributes.data_version = 0;
  file.attributes.changed = {};
  file.extents.reset(0);
}

void OpenFiles::drop_what_is_not_committed() {
  common_.recorder.all_handles_changed();
  for (const auto& [inode, file] : files_) common_.recorder.buffer_changed(inode);
  forget_session();
  for (auto& [inode, file] : files_) {
    if (file->dirty.empty() && file->changes.empty()) continue;  // a write-back under way finds out by itself
    CFS_PROBE(client_bytes_lost_with_session, "buffered bytes go with their session");
    log::warn("client", "written data is lost with its session",
              {log::kv("inode", inode), log::kv("bytes", file->dirty.bytes())});
    file->dirty.clear();
    file->changes.list.clear();
    file->failures.add(lost_with_session());
    recount(*file);
  }
  for (auto& [number, handle] : handles_)
    if (handle.file->locks.taken) handle.locks_lost = true;
  for (auto& [inode, file] : files_) file->locks.taken = false;
}

Inode OpenFiles::learn(u64 started, const Inode& inode) {
  leases_.learn_attributes(started, inode);
  // A newer answer may have come before this one.
  const Inode* known = leases_.attributes(inode.id);
  return present(known != nullptr ? *known : inode);
}

void OpenFiles::learn_listed(u64 started, const meta::ReadDirectoryReply& page) {
  for (const meta::ReadDirectoryReply::Entry& entry : page.entries)
    if (entry.inode && !is_split(*entry.inode)) (void)learn(started, *entry.inode);
}

Inode OpenFiles::present(const Inode& inode) {
  const FilePtr file = find(inode.id);
  if (file == nullptr) return read_times_.shown(inode);
  const u64 version = file->attributes.data_version;
  file->learn(inode);
  if (file->attributes.data_version != version) common_.recorder.file_changed(inode.id);
  return visible(*file);
}

Inode OpenFiles::visible(const OpenFile& file) const {
  Inode out = read_times_.shown(file.attributes);
  const bool flushing = !file.flushing.empty() && shows_flushing(file);
  if (flushing || !file.dirty.empty()) {
    out.size = std::max({out.size, file.dirty.end(), flushing ? file.flushing.end() : 0});
    const u64 not_committed = file.dirty.bytes() + (flushing ? file.flushing.bytes() : 0);
    out.allocated_bytes = std::min(out.size, out.allocated_bytes + not_committed);
    out.modified = file.written_at;
    out.changed = std::max(out.changed, file.written_at);
  }
  for (const meta::SetAttributes& change : file.changes.list) {
    if (change.mode) out.mode = *change.mode & 07777;
    if (change.uid) out.uid = *change.uid;
    if (change.gid) out.gid = *change.gid;
    if (change.accessed) out.accessed = *change.accessed;
    if (change.modified) out.modified = *change.modified;
  }
  if (!file.changes.empty()) out.changed = std::max(out.changed, file.changes.made_at);
  return out;
}

// No leader knows which clients have a file open for writing.
bool OpenFiles::is_being_written(const Inode& inode) const {
  if (const FilePtr file = find(inode.id); file != nullptr && file->writers != 0) return true;
  if (is_in_snapshot(inode.id) || leases_.granted(inode.id) == LeaseMode::write) return false;
  const i64 now = session_.server_clock().now().seconds;
  return inode.modified.seconds > now - kRecentSeconds && inode.modified.seconds < now + kRecentSeconds;
}

void OpenFiles::note_own_change(Inode inode, u64 before) {
  if (const FilePtr file = find(inode.id)) {
    // The commit of a closed file may come to the shard before an unlink that was answered earlier.
    if (file->unlinked && held_.has_unlinked(inode.id)) inode.nlink = 0;
    file->learn(inode);
    common_.recorder.file_changed(inode.id);
  }
  leases_.now_is(inode);
  seen_.changed_here(inode.id, before, inode.data_version);
}

void OpenFiles::note_nlink(InodeId inode, u32 nlink, bool in_trash) {
  const FilePtr file = find(inode);
  if (file == nullptr) return;
  file->attributes.nlink = nlink;
  file->unlinked = nlink == 0;
  common_.recorder.file_changed(inode);
  file->in_trash = in_trash && !CFS_MUTANT(client_forgets_trashed_bytes);
  drop_if_idle(file);
}

bool OpenFiles::owns_flushing(const OpenFile& file) const {
  return session_.is_current(file.write_back.session) || CFS_MUTANT(client_shows_ended_session);
}

void OpenFiles::recount(OpenFile& file) {
  common_.recorder.file_changed(file.id());
  const u64 now = file.buffered_bytes();
  dirty_bytes_ += now - file.counted_dirty;
  const bool less = now < file.counted_dirty;
  file.counted_dirty = now;
  if (less) room_.notify_all();
}

}  // namespace claudefs::client
