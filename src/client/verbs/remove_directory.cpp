#include "client/detail/state.h"

namespace claudefs::client {

Task<Result<void>> FileSystem::remove_directory(InodeId parent, std::string name, Caller caller,
                                                std::optional<meta::Time> if_unchanged_since, CallId call) {
  if (const SavedResult* earlier = state_->recovery.effect_of(call, meta::RemoveDirectory::kKind)) {
    state_->note_removed((co_await wire::decode<meta::UnlinkReply>(earlier->reply)).last);
    co_return Result<void>();
  }
  const auto timer = co_await state_->gate.admit();
  meta::RemoveDirectory remove;
  remove.parent = parent;
  remove.name = name;
  remove.if_unchanged_since = if_unchanged_since;
  remove.to_trash = state_->options.keep_removed;
  remove.caller = state_->session.known_as(std::move(caller));
  const auto done =
      co_await state_->names.change(std::move(remove), &meta::RemoveDirectory::parent, name, call);
  const meta::UnlinkReply& reply = *done.reply;
  state_->names.forget(parent, name);
  state_->note_removed(reply.last);
  state_->leases.touched(reply.inode);
  state_->leases.now_named(done.place, name, InodeId{});
  co_return Result<void>();
}

}  // namespace claudefs::client
