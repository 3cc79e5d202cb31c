#include "meta/lock_holder.h"
#include "client/detail/state.h"

namespace claudefs::client {

Task<Result<std::string>> FileSystem::name_lock_holder(InodeId inode, Lock lock) {
  const meta::NameLockHolder op{inode, file_lock(state_->session.id(), lock)};
  co_return (co_await state_->session.ask(inode.shard(), op)).name;
}

}  // namespace claudefs::client
