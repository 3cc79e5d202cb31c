#include "client/detail/state.h"

namespace claudefs::client {

namespace {

constexpr runtime::Duration kNoCapabilityFor{1'000'000'000};  // after a file was made here

Task<Result<Inode>> make(FileSystem* files, State& state, NewNode node) {
  if (const SavedResult* earlier = state.recovery.effect_of(node.call, meta::Create::kKind))
    co_return co_await state.recovery.inode_of(files, earlier);
  const auto timer = co_await state.gate.admit();
  if (node.name.size() > meta::kNameMax) co_return fail(Errc::name_too_long, "a name has at most 255 bytes");
  if (node.target.size() > meta::kSymlinkMax)
    co_return fail(Errc::name_too_long, "a target has at most 4095 bytes");
  meta::Create create;
  create.parent = node.parent;
  create.name = node.name;
  create.type = node.type;
  create.mode = node.mode;
  create.rdev = node.rdev;
  create.target = std::move(node.target);
  create.umask = node.umask;
  create.caller = state.session.known_as(std::move(node.caller));
  auto done = co_await state.names.change(std::move(create), &meta::Create::parent, node.name, node.call);
  Inode& made = done.reply->inode;
  state.names.remember(node.parent, node.name, made.id);
  state.leases.learn_attributes(done.started, made);
  state.leases.now_named(done.place, node.name, made.id);
  co_return std::move(made);
}

// Opens a file that was just made: no other client can have cached anything of it.
Opened opened_new(State& state, const Inode& inode, OpenFlags flags) {
  Opened opened;
  const bool is_repeated = state.recovery.result_of(flags.call) != nullptr;
  opened.handle = state.open_handle(inode, std::move(flags));
  opened.inode = inode;
  opened.keep_cache = true;
  state.files.seen().set(inode.id, inode.data_version);
  const FilePtr file = state.files.find(inode.id);
  state.note_name(*file);
  // The request may have been applied before the outage in which the lock was lost.
  if (file->name && !state.held.check_companion(*file->name))
    state.files.handles().at(opened.handle).conflicted = true;
  file->only_ours = !is_repeated && state.leases.held(inode.id) == LeaseMode::write;
  file->no_capability_until = state.env.now() + kNoCapabilityFor;
  return opened;
}

}  // namespace

Task<Result<Inode>> FileSystem::make_node(NewNode node) { return make(this, *state_, std::move(node)); }

Task<Result<Opened>> FileSystem::create_file(NewNode node, OpenFlags flags) {
  node.type = FileType::regular;
  const Inode inode = co_await make(this, *state_, std::move(node));
  const Opened opened = opened_new(*state_, inode, std::move(flags));
  co_await state_->purge_guard.tell(inode.id);
  co_return opened;
}

Task<Result<Opened>> FileSystem::create_unnamed(NewNode node, OpenFlags flags, bool linkable) {
  if (const SavedResult* earlier = state_->recovery.effect_of(node.call, meta::CreateUnnamed::kKind)) {
    const Inode made = co_await state_->recovery.inode_of(this, earlier);
    const Opened opened = opened_new(*state_, made, std::move(flags));
    state_->files.find(made.id)->unlinked = true;
    co_return opened;
  }
  const auto timer = co_await state_->gate.admit();
  meta::CreateUnnamed create;
  create.parent = node.parent;
  create.mode = node.mode;
  create.umask = node.umask;
  create.linkable = linkable;
  create.caller = state_->session.known_as(std::move(node.caller));
  const u64 started = state_->leases.now();
  const meta::InodeReply reply =
      co_await state_->session.command(node.parent.shard(), std::move(create), node.call);
  state_->leases.learn_attributes(started, reply.inode);
  const Opened opened = opened_new(*state_, reply.inode, std::move(flags));
  // The file has no name, so its unwritten bytes may be dropped at the last close.
  state_->files.find(reply.inode.id)->unlinked = true;
  co_return opened;
}

}  // namespace claudefs::client
