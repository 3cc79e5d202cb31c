// A read, lock or permission check proceeds only after the kernel's view of the file is current. If a wait
// for that fails, the request is repeated: docs/architecture/kernel.md#interrupted-waits.
#include <fcntl.h>

#include "access/fuse/detail/session.h"
#include "base/mutant.h"

namespace claudefs::access::fuse::detail {

bool is_getattr_or_lock(const Request& request) {
  if (request.opcode() == FUSE_GETATTR) return true;
  const bool changes_lock = request.opcode() == FUSE_SETLK || request.opcode() == FUSE_SETLKW;
  return changes_lock && request.as<fuse_lk_in>().lk.type != F_UNLCK;
}

// Repeating a lock that was granted changes nothing.
Task<Result<Reply>> Session::dispatch_until_coherent(Request request, Pending* pending) {
  const InodeId inode = pending->reads = request.node();
  const bool is_lock = request.opcode() != FUSE_GETATTR;
  const auto in = is_lock ? fuse_getattr_in{} : request.as<fuse_getattr_in>();
  const bool is_read = (in.getattr_flags & FUSE_GETATTR_FH) != 0;  // else `stat`, or a permission check
  for (runtime::Backoff delay{std::chrono::microseconds(500), std::chrono::milliseconds(100)};;) {
    Result<Reply> outcome = co_await dispatch(request).result();
    if (!outcome || outcome->error != 0) co_return outcome;
    pending->has_reply = true;
    if (is_read && context_.fs.kernel_has_earlier_writes(inode))
      co_await delay_read(client::HandleId{in.fh}, pending);
    const bool must_repeat = std::exchange(pending->must_repeat, false) &&
                             (is_read || is_lock || context_.fs.kernel_may_have_old_permissions(inode));
    if (!must_repeat || CFS_MUTANT(fuse_read_gives_up_waiting)) co_return outcome;
    const runtime::Instant due = env_.now() + delay.next();
    const auto is_due = [&] { return pending->is_refreshed || (!probe_.is_pending() && env_.now() >= due); };
    const bool may_repeat = is_reading() && co_await poll_until(is_due);
    if (pending->answered || ended_ || (may_repeat && pending->is_refreshed)) co_return outcome;
    if (may_repeat) continue;
    pass_on(*pending);
    co_return outcome;
  }
}

void Session::repeat_reads(InodeId inode) {
  for (const auto& [unique, pending] : pending_) pending->must_repeat |= pending->reads == inode;
}

Task<bool> Session::poll_until(std::function<bool()> is_done) {
  for (runtime::Backoff poll = kThreadPoll; !is_done();) {
    if (!is_reading()) co_return false;
    co_await env_.executor().sleep(poll.next());
  }
  co_return true;
}

}  // namespace claudefs::access::fuse::detail
