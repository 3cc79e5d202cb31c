#include <algorithm>

#include "base/mutant.h"
#include "client/detail/files/shares.h"
#include "client/detail/state.h"
#include "meta/retention.h"

namespace claudefs::client {
namespace {

meta::SetAttributes operation_of(InodeId inode, const AttributeChange& change) {
  meta::SetAttributes set;
  set.inode = inode;
  set.mode = change.mode;
  set.uid = change.uid;
  set.gid = change.gid;
  set.size = change.size;
  set.accessed = change.accessed;
  set.modified = change.modified;
  set.clear_set_id = change.clear_set_id;
  set.accessed_now = change.accessed_now;
  set.modified_now = change.modified_now;
  set.caller = change.caller;
  return set;
}

Task<Result<Inode>> apply(State& state, InodeId inode, AttributeChange change) {
  const FilePtr file = state.files.find(inode);
  const u64 before =
      file != nullptr ? file->attributes.data_version : state.files.seen().of(inode).value_or(0);
  meta::SetAttributes set = operation_of(inode, change);
  set.caller = state.session.known_as(std::move(set.caller));
  if (const auto handle = state.files.handles().find(change.handle); handle != state.files.handles().end())
    set.size_granted = handle->second.flags.write && handle->second.file->id() == inode;
  if (change.mode) state.leases.mode_changes(inode);
  meta::InodeReply reply;
  {
    const OwnChanges own(state.leases, state.names.fragments(), inode);
    StoreAgain buffered{.call = change.call};
    if (change.size) buffered.precondition = state.files.may_change(change.handle);
    if (file != nullptr && change.size && !file->dirty.empty()) {  // a replay must not bring the rest back
      const u64 after = before + (*change.size != file->attributes.size ? 1 : 0);
      file->write_back.request = {.data_version = after, .truncated_to = change.size};
      buffered.sequence = &file->write_back.request.sequence;
    }
    reply = co_await state.session.command(inode.shard(), std::move(set), false, buffered);
  }
  state.leases.now_is(reply.inode);
  if (change.accessed) state.read_times.forget(inode);
  if (change.size) state.files.note_own_change(reply.inode, before);
  co_return state.files.present(reply.inode);
}

// Changes an open file, in order with its write-backs.
Task<Result<Inode>> apply_to_open(State& state, FilePtr file, AttributeChange change) {
  const LeaseCache::Use use = co_await state.write_leases.get(file->id());
  auto lock = co_await state.write_back.lock_for_change(file);
  // Write back first if the change would affect bytes that were written before it:
  // - a later write-back would replace the modification time that is set now;
  // - appended bytes belong before the new end of the file;
  // - bytes are charged to the owner at the time of the write.
  if (change.modified || (change.size && file->dirty.appended_from()) || change.uid || change.gid ||
      !file->changes.empty())
    co_await state.write_back.flush_locked(file);
  const Inode changed = co_await apply(state, file->id(), change);
  // A closed file leaves the table with its last write-back, and hears of no change after that.
  if (state.files.find(file->id()) != file && !CFS_MUTANT(client_answers_for_closed_file)) co_return changed;
  if (change.uid || change.gid) file->quota.bytes = 0;
  if (change.size) {
    if (!CFS_MUTANT(client_truncate_keeps_dirty)) file->dirty.truncate(*change.size);
    state.recorder.truncated(*file, *change.size);
    // The shard gave the file the time of the truncation, and a later write-back must not set it back.
    file->written_at = state.session.stamp();
    state.files.recount(*file);
  }
  co_return state.files.visible(*file);
}

// rsync and unzip set the times of a file right after its close. They can go with the commit that is still to
// come, unless they would overtake other changes by that.
bool may_ride(const State& state, const OpenFile& file) {
  return file.write_back.behind && file.write_back.riding &&
         (state.held.has_last_slot(file.id()) || CFS_MUTANT(client_attributes_overtake_steps));
}

// True if the change may wait for the next commit, which comes at the latest when the writer closes the file.
// This needs the write lease, whose recall commits the change first. It is not allowed if the shard must
// check more than this client's kernel did, or if the change has side effects.
bool may_wait(const State& state, const OpenFile& file, const AttributeChange& change) {
  if (!state.session.may_buffer()) return false;
  if (state.leases.held(file.id()) != LeaseMode::write && !CFS_MUTANT(client_keeps_attributes_without_lease))
    return false;
  // The quota of the new owner may have no room for the file.
  if ((change.uid || change.gid) && state.leaders.limited_at(file.id().shard()) != meta::Hlc{}) return false;
  // In a sticky directory the old owner could still remove the file.
  if (change.uid && *change.uid != file.attributes.uid && file.attributes.uid != 0 &&
      !CFS_MUTANT(client_old_owner_keeps_rights))
    return false;
  const bool written_here = file.writers != 0 || may_ride(state, file);
  const Inode now = state.files.visible(file);
  const bool root = change.caller.uid == 0 && !state.options.squash_root;
  const bool allowed = root || (change.caller.uid == now.uid && !change.uid && !change.gid);
  constexpr u16 kSetId = 06000;
  const bool plain = (now.mode & kSetId) == 0 && (!change.mode || (*change.mode & kSetId) == 0) &&
                     (now.flags & meta::kHasCapability) == 0 && !meta::is_protected(now);
  return written_here && allowed && plain && !change.size && !file.unlinked;
}

Inode keep_for_later(State& state, const FilePtr& file, const AttributeChange& change) {
  state.lender.end_loan(file->id());
  meta::SetAttributes set = operation_of(file->id(), change);
  set.caller = state.session.known_as(std::move(set.caller));
  file->changes.list.push_back(std::move(set));
  state.recorder.file_changed(file->id());
  state.recorder.took_effect(change.call, meta::SetAttributes::kKind);
  if (may_ride(state, *file))
    file->write_back.riding = file->changes.list.size();
  else
    file->write_back.behind = false;
  file->changes.made_at = state.session.stamp();
  if (change.accessed) state.read_times.forget(file->id());
  state.write_back.flush_soon(file);
  return state.files.visible(*file);
}

}  // namespace

Task<Result<Inode>> FileSystem::set_attributes(InodeId inode, AttributeChange change) {
  if (state_->recovery.effect_of(change.call, meta::SetAttributes::kKind) != nullptr)
    co_return co_await get_attributes(inode);
  const auto timer = co_await state_->gate.admit();
  if (change.size && *change.size > meta::kFileSizeMax)
    co_return fail(Errc::file_too_big, "beyond the largest file");
  if (change.size) co_await check_write_share(*state_, inode, change.handle);
  const Promises::Change alone = co_await state_->promises.change(inode);
  if (change.accessed_now) change.accessed = state_->session.stamp();
  if (change.modified_now) change.modified = change.accessed_now ? *change.accessed : state_->session.stamp();
  const FilePtr file = state_->files.find(inode);
  if (file != nullptr && may_wait(*state_, *file, change)) co_return keep_for_later(*state_, file, change);
  const bool in_order = change.size || change.modified || change.uid || change.gid;
  const bool is_open = file != nullptr && (in_order || !file->changes.empty()), empties = change.size == 0;
  auto step =
      is_open ? apply_to_open(*state_, file, std::move(change)) : apply(*state_, inode, std::move(change));
  Inode changed = co_await std::move(step);
  if (empties) state_->files.forget_failure(inode);
  if (is_split(changed)) co_return co_await get_attributes(inode);
  co_return std::move(changed);
}

Task<Result<std::optional<Inode>>> FileSystem::commit_attributes(InodeId inode) {
  const FilePtr file = state_->files.find(inode);
  if (file == nullptr || file->changes.empty()) co_return std::optional<Inode>();
  const u64 failures = file->failures.count;
  co_await state_->write_back.flush_attributes(inode);
  // If the changes were lost with the session during another flush, nothing was left to commit here.
  if (file->failures.count != failures && !CFS_MUTANT(lost_attributes_committed))
    co_return fail(file->failures.last);
  co_return std::optional<Inode>(state_->files.visible(*file));
}

}  // namespace claudefs::client
