// Gets attributes for the kernel at a moment when it may have their size: growing_files.h.
#pragma once

#include "access/fuse/detail/context.h"

namespace claudefs::access::fuse::detail {

// `ask` returns a task for the attributes, and must change nothing.
template <class Ask>
Task<Result<client::Inode>> ask_in_turn(Context& context, GrowingFiles::Asker asker, Ask ask) {
  GrowingFiles& growing = context.growing;
  client::Inode inode = co_await ask();
  while (growing.must_wait(inode, asker)) {
    const InodeId file = inode.id;
    const std::shared_ptr<void> question = context.fs.kernel_waits_for(file);
    const GrowingFiles::Turn turn = co_await growing.turn(file, inode.size, asker);
    // Linux will ignore the answers for those who wait behind this one. So it must be as new as their
    // questions.
    inode = co_await ask();
    if (turn.is_alone && inode.id == file) break;
  }
  growing.answered(inode, asker);
  co_return std::move(inode);
}

}  // namespace claudefs::access::fuse::detail
