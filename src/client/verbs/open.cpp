#include "base/mutant.h"
#include "client/detail/files/shares.h"
#include "client/detail/state.h"
#include "meta/open_audit.h"
#include "meta/retention.h"

namespace claudefs::client {

namespace {

// Truncates a file at an open, in order with the write-backs of its other handles.
Task<Result<Inode>> truncate(FileSystem& fs, InodeId inode, OpenFlags flags) {
  AttributeChange change;
  change.size = 0;
  change.clear_set_id = flags.clear_set_id;
  change.caller = flags.caller;
  change.call = flags.call;
  return fs.set_attributes(inode, std::move(change));
}

meta::Access access_of(const OpenFlags& flags) {
  meta::Access access = 0;
  if (flags.execute)
    access |= meta::kMayExecute;
  else if (flags.read)
    access |= meta::kMayRead;
  if (flags.write || flags.truncate) access |= meta::kMayWrite;
  return access;
}

// Gets the attributes from the server, or from here if a lease covers them. To open for writing, also gets
// the write lease if no other client holds a lease on the file.
Task<Result<meta::InodeReply>> attributes_to_open(State& state, InodeId inode, OpenFlags flags) {
  const bool write = flags.write;
  meta::GetAttributes get;
  get.inode = inode;
  get.access = access_of(flags);
  get.caller = state.session.known_as(flags.caller);
  co_await state.leases.settled(inode);
  // With squash_root, the kernel lets root do things that the shard refuses, so the shard must check.
  const Inode* known = state.options.squash_root ? nullptr : state.leases.attributes(inode);
  if (known != nullptr && (!write || state.leases.held(inode) == LeaseMode::write)) {
    ++state.leases.counts().answered_here;
    co_return meta::InodeReply(*known);
  }
  co_await state.write_back.flush_attributes(inode);
  if (write && state.slices.is_due(inode)) co_await state.slices.acquire(inode);
  const u64 started = state.leases.now();
  Result<meta::InodeReply> reply;
  if (write) {
    meta::AcquireLease acquire;
    acquire.inode = inode;
    acquire.write = acquire.only_if_free = true;
    acquire.access = get.access;
    acquire.caller = get.caller;
    reply = co_await state.session.ask(inode.shard(), std::move(acquire)).result();
  } else {
    reply = co_await state.session.ask(inode.shard(), std::move(get)).result();
  }
  if (!reply) co_return reply;
  state.leases.learn_attributes(started, reply->inode);
  co_return reply;
}

// A chmod or link makes the access time due. Updating it at the open is cheaper than reading the file again.
void update_access_time_early(State& state, const Inode& inode) {
  Inode without_change = inode;
  without_change.changed = {};
  if (!state.read_times.is_due(without_change)) state.read_times.note(inode);
}

Task<Result<Opened>> open_and_audit(FileSystem* files, InodeId inode, OpenFlags flags) {
  const Opened opened = co_await files->open_unaudited(inode, flags);
  const Result<void> recorded =
      co_await files->audit_open(inode, flags.caller, flags.write || flags.truncate).result();
  if (recorded) co_return opened;
  (void)co_await files->release(opened.handle).result();
  co_return fail(recorded.error());
}

}  // namespace

bool FileSystem::audits_opens() const { return state_->session.audits_opens(); }

Task<Result<void>> FileSystem::audit_open(InodeId inode, Caller caller, bool write) {
  if (!audits_opens()) co_return Result<void>();
  if (const std::optional<SnapshotInode> in_snapshot = snapshot_inode(inode)) inode = in_snapshot->inode;
  meta::RecordOpen record{inode, state_->session.known_as(std::move(caller)), write};
  co_await state_->session.command(inode.shard(), std::move(record));
  co_return Result<void>();
}

Task<Result<Opened>> FileSystem::open(InodeId inode, OpenFlags flags) {
  if (audits_opens()) return open_and_audit(this, inode, std::move(flags));
  return open_unaudited(inode, std::move(flags));
}

Task<Result<Opened>> FileSystem::open_unaudited(InodeId inode, OpenFlags flags) {
  const auto timer = co_await state_->gate.admit();
  State& state = *state_;
  if (flags.truncate) co_await truncate(*this, inode, flags);
  const meta::InodeReply reply = co_await attributes_to_open(state, inode, flags);
  if (flags.has_retained_content && flags.read && !flags.keep_access_time &&
      state.files.seen().of(inode) == reply.inode.data_version)
    update_access_time_early(state, reply.inode);
  if (reply.inode.type == FileType::directory) co_return fail(Errc::is_directory, "open: a directory");
  if (flags.write && meta::is_immutable(reply.inode)) co_return meta::write_protected(reply.inode);
  const u8 share = (flags.read ? meta::kShareRead : 0) | (flags.write ? meta::kShareWrite : 0);
  if (!flags.defer_share_check && needs_share_check(state, reply.inode, share))
    co_await check_share(state, inode, share);
  if (flags.write)
    if (const auto name = state.names.last_link_of(inode)) co_await state.held.check_companion(*name);
  Opened opened;
  opened.handle = state.open_handle(reply.inode, flags);
  const FilePtr file = co_await state.files.file_of(opened.handle);
  if (flags.write) state.note_name(*file);
  const u64 version = file->attributes.data_version;
  const std::optional<u64> seen = state.files.seen().of(inode);
  // Reads of cached pages do not reach this client. If a read is due to change the access time, drop the
  // pages once.
  const bool hides_a_read =
      flags.read && !flags.keep_access_time && state.read_times.is_due(file->attributes);
  opened.keep_cache = seen == version && !hides_a_read;
  file->was_open_before = seen.has_value();
  state.files.seen().set(inode, version);
  co_await state.purge_guard.tell(inode);
  opened.inode = state.files.visible(*file);
  opened.is_being_written = state.files.is_being_written(opened.inode);
  co_return opened;
}

}  // namespace claudefs::client
