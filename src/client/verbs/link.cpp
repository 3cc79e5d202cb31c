#include "client/detail/state.h"
#include "client/detail/write/write_space.h"

namespace claudefs::client {

Task<Result<Inode>> FileSystem::link(InodeId inode, InodeId new_parent, std::string new_name, Caller caller,
                                     CallId call) {
  if (state_->recovery.effect_of(call, meta::Link::kKind) != nullptr)
    co_return co_await get_attributes(inode);
  const auto timer = co_await state_->gate.admit();
  if (new_name.size() > meta::kNameMax) co_return fail(Errc::name_too_long, "a name has at most 255 bytes");
  const Promises::Change alone = co_await state_->promises.change(inode);
  co_await state_->write_back.flush_attributes(inode);
  // A close has not written the bytes of a file without a name. With its name it must be whole.
  const FilePtr open = state_->files.find(inode);
  if (open != nullptr && open->unlinked && !flush_behind_if_reserved(*state_, open))
    co_await state_->write_back.flush(open);
  meta::Link link;
  link.inode = inode;
  link.new_parent = new_parent;
  link.new_name = new_name;
  link.caller = state_->session.known_as(std::move(caller));
  Names::Placed<meta::InodeReply> done;
  {
    const LeaseCache::OwnChange target(state_->leases, inode);
    done = co_await state_->names.change(std::move(link), &meta::Link::new_parent, new_name, call);
  }
  const meta::InodeReply& reply = *done.reply;
  state_->leases.now_unknown(done.place, new_name);
  if (reply.inode.type != FileType::none) state_->leases.now_is(reply.inode);
  state_->names.remember(new_parent, new_name, inode);
  if (const FilePtr file = state_->files.find(inode)) file->unlinked = false;
  if (reply.inode.type == FileType::none) co_return co_await get_attributes(inode);
  co_return state_->files.present(reply.inode);
}

}  // namespace claudefs::client
