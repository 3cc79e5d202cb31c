#include "client/detail/state.h"
#include "meta/names.h"

namespace claudefs::client {

Task<Result<Inode>> FileSystem::make_directory(NewNode node) {
  if (const SavedResult* earlier = state_->recovery.effect_of(node.call, meta::MakeDirectory::kKind))
    co_return co_await state_->recovery.inode_of(this, earlier);
  const auto timer = co_await state_->gate.admit();
  if (node.name.size() > meta::kNameMax) co_return fail(Errc::name_too_long, "a name has at most 255 bytes");
  meta::MakeDirectory make;
  make.parent = node.parent;
  make.name = node.name;
  make.mode = node.mode;
  make.umask = node.umask;
  make.caller = state_->session.known_as(std::move(node.caller));
  // A directory's id comes from its place. One of this name that was removed and is still in use here keeps
  // its id, so take the next one.
  while (state_->directories.removed.contains(
      meta::directory_id(make.parent, make.name, make.first_attempt, state_->session.router().shard_count())))
    ++make.first_attempt;
  state_->held.before_mkdir(node.parent, node.thread);
  auto done =
      co_await state_->names.change(std::move(make), &meta::MakeDirectory::parent, node.name, node.call);
  state_->leases.now_named(done.place, node.name, done.reply->inode.id);
  co_return std::move(done.reply->inode);
}

}  // namespace claudefs::client
