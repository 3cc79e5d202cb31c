// Gets attributes for the kernel at a moment when it may have their size: growing_files.h.
#pragma once

#include "access/fuse/detail/context.h"

namespace claudefs::access::fuse::detail {

// Returns `inode`, or newer attributes if it has to wait. `ask` returns a task for those, and must change
// nothing.
template <class Ask>
Task<Result<client::Inode>> in_turn(Context& context, GrowingFiles::Asker asker, client::Inode inode,
                                    Ask ask) {
  // Readers of other parts of a large file go on during a turn, so they might hinder it for ever.
  constexpr int kWaitsMax = 3;
  GrowingFiles& growing = context.growing;
  while (growing.must_wait(inode, asker)) {
    const InodeId file = inode.id;
    const std::shared_ptr<void> question = context.fs.kernel_waits_for(file);
    const GrowingFiles::Turn turn = co_await growing.turn(file);
    for (int waits = 0; waits < kWaitsMax; ++waits) {
      co_await context.threads.wait_for(growing.hinders(inode, asker));
      // Linux will ignore the answers for those who wait behind this one. So it must be as new as their
      // questions.
      inode = co_await ask();
      if (!context.threads.any(growing.hinders(inode, asker))) break;
    }
    if (inode.id == file) break;
  }
  growing.answered(inode, asker);
  co_return std::move(inode);
}

// For the answer to a change. The change is made, so no error may come of the wait.
inline Task<client::Inode> changed_in_turn(Context& context, u32 thread, client::Inode inode) {
  const auto ask = [&] { return context.fs.get_attributes(inode.id); };
  co_return (co_await in_turn(context, {.thread = thread, .changes = true}, inode, ask).result())
      .value_or(inode);
}

}  // namespace claudefs::access::fuse::detail
