#include "client/detail/state.h"

namespace claudefs::client {
namespace {

// The answer to an exchange names only one of its inodes. If the other has left its new name since, that
// change has ended what was known of it.
Task<InodeId> exchanged_inode(State* state, InodeId directory, std::string name, Caller caller) {
  meta::Lookup lookup;
  lookup.parent = directory;
  lookup.name = name;
  lookup.caller = std::move(caller);
  const auto found =
      co_await state->names.ask(std::move(lookup), &meta::Lookup::parent, std::move(name)).result();
  co_return found && found->reply ? found->reply->inode.id : InodeId{};
}

}  // namespace

Task<Result<void>> FileSystem::rename(RenameRequest request) {
  if (state_->recovery.effect_of(request.call, meta::Rename::kKind) != nullptr) co_return Result<void>();
  const auto timer = co_await state_->gate.admit();
  if (request.new_name.size() > meta::kNameMax)
    co_return fail(Errc::name_too_long, "a name has at most 255 bytes");
  const Promises::Change moved = co_await change_what_is_named(this, &state_->promises, request.old_parent,
                                                               request.old_name, request.caller);
  const Promises::Change replaced = co_await change_what_is_named(this, &state_->promises, request.new_parent,
                                                                  request.new_name, request.caller);
  meta::Rename rename;
  std::shared_ptr<void> removal;
  if (request.mode == meta::RenameMode::replace)
    rename.replaced_held_open_by = co_await state_->purge_guard.holder_of(&state_->names, request.new_parent,
                                                                          request.new_name, &removal);
  rename.old_name = request.old_name;
  rename.new_name = request.new_name;
  rename.mode = request.mode;
  rename.caller = state_->session.known_as(std::move(request.caller));
  rename.whiteout = request.whiteout;
  rename.if_target = request.if_target;
  rename.if_data_version = request.if_data_version;
  meta::RenameReply reply;
  Names::Asked old_place, new_place;
  const auto unknown = [&] {
    state_->leases.now_unknown(old_place.place, request.old_name);
    state_->leases.now_unknown(new_place.place, request.new_name);
  };
  for (int attempt = 1;; ++attempt) {
    old_place = state_->names.aim(request.old_parent, request.old_name);
    new_place = state_->names.aim(request.new_parent, request.new_name);
    rename.old_parent = old_place.place;
    rename.new_parent = new_place.place;
    Result<meta::RenameReply> done;
    {
      const LeaseCache::OwnChange from(state_->leases, old_place.place, LeaseCache::Of::names);
      std::optional<LeaseCache::OwnChange> to;
      if (new_place.place != old_place.place)
        to.emplace(state_->leases, new_place.place, LeaseCache::Of::names);
      unknown();
      done = co_await state_->session.command(old_place.place.shard(), rename, request.call).result();
    }
    if (done) {
      reply = std::move(*done);
      break;
    }
    if (attempt == 1 && co_await state_->write_back.flush_owners(done.error().code)) continue;
    const bool again = co_await state_->names.look_again(done.error(), attempt, old_place, new_place);
    if (!again) co_return fail(std::move(done.error()));
  }
  unknown();
  if (request.mode != meta::RenameMode::exchange)
    state_->leases.now_named(new_place.place, request.new_name, reply.moved);
  state_->cache->on_rename(request);
  state_->leases.touched(reply.moved);
  InodeId other = reply.replaced;
  if (request.mode == meta::RenameMode::exchange)
    other = co_await exchanged_inode(state_.get(), request.old_parent, request.old_name, rename.caller);
  if (other != InodeId{}) state_->leases.touched(other);
  co_await state_->promises.take_back(reply.moved);
  co_await state_->promises.take_back(other);
  state_->names.forget(request.old_parent, request.old_name);
  if (request.mode == meta::RenameMode::exchange) {
    state_->names.forget(request.new_parent, request.new_name);
    co_return Result<void>();
  }
  state_->names.remember(request.new_parent, request.new_name, reply.moved);
  if (reply.replaced.value == 0) co_return Result<void>();
  state_->files.note_nlink(reply.replaced, reply.replaced_nlink);
  // A program may have opened the file while the request was under way.
  if (rename.replaced_held_open_by == SessionId{}) co_await state_->purge_guard.tell(reply.replaced);
  co_return Result<void>();
}

}  // namespace claudefs::client
