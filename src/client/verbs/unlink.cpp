#include "client/detail/state.h"

namespace claudefs::client {

Task<Result<void>> FileSystem::unlink(InodeId parent, std::string name, Caller caller, InodeId if_inode,
                                      std::optional<u64> if_data_version, CallId call) {
  if (state_->recovery.effect_of(call, meta::Unlink::kKind) != nullptr) co_return Result<void>();
  const auto timer = co_await state_->gate.admit();
  const Promises::Change alone = co_await change_what_is_named(this, &state_->promises, parent, name, caller);
  meta::Unlink unlink;
  std::shared_ptr<void> removal;
  unlink.held_open_by = co_await state_->purge_guard.holder_of(&state_->names, parent, name, &removal);
  unlink.parent = parent;
  unlink.name = name;
  unlink.if_inode = if_inode;
  unlink.if_data_version = if_data_version;
  unlink.to_trash = state_->options.keep_removed;
  unlink.caller = state_->session.known_as(std::move(caller));
  auto tried = co_await state_->names.change(unlink, &meta::Unlink::parent, name, call).result();
  if (!tried && co_await state_->write_back.flush_owners(tried.error().code))
    tried = co_await state_->names.change(unlink, &meta::Unlink::parent, name, call).result();
  const auto done = co_await std::move(tried);
  const meta::UnlinkReply& reply = *done.reply;
  state_->names.forget(parent, name);
  state_->leases.touched(reply.inode, reply.nlink == 0 ? LeaseCache::Of::names : LeaseCache::Of::inode);
  state_->leases.now_named(done.place, name, InodeId{});
  state_->files.note_nlink(reply.inode, reply.nlink, reply.in_trash);
  // A program may have opened the file while the request was under way.
  if (unlink.held_open_by == SessionId{}) co_await state_->purge_guard.tell(reply.inode);
  co_await state_->promises.take_back(reply.inode);
  co_return Result<void>();
}

}  // namespace claudefs::client
