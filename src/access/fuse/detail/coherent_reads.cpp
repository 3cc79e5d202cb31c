// A read or lock proceeds only after the kernel's size and pages are current. If a wait for that is cut
// short, the request is repeated, here or by the next process: docs/architecture/kernel.md#interrupted-waits.
#include <fcntl.h>

#include "access/fuse/detail/session.h"
#include "base/mutant.h"

namespace claudefs::access::fuse::detail {

bool precedes_reads(const Request& request) {
  switch (request.opcode()) {
    case FUSE_GETATTR:  // for `fstat`, Linux sends no handle
      return (request.as<fuse_getattr_in>().getattr_flags & FUSE_GETATTR_FH) != 0;
    case FUSE_SETLK:
    case FUSE_SETLKW:
      return request.as<fuse_lk_in>().lk.type != F_UNLCK;
    default:
      return false;
  }
}

// Repeating a lock that was granted changes nothing.
Task<Result<Reply>> Session::dispatch_until_coherent(Request request, Pending* pending) {
  pending->reads = request.node();
  for (;;) {
    Result<Reply> outcome = co_await dispatch(request).result();
    if (!outcome || outcome->error != 0) co_return outcome;
    if (request.opcode() == FUSE_GETATTR && context_.fs.kernel_may_zero_pages(request.node()))
      co_await delay_read(client::HandleId{request.as<fuse_getattr_in>().fh}, pending);
    if (!std::exchange(pending->must_repeat, false) || CFS_MUTANT(fuse_read_gives_up_waiting))
      co_return outcome;
    const bool may_repeat = is_reading() && co_await wait_for_probe();
    if (pending->answered || ended_) co_return outcome;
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

Task<bool> Session::wait_for_probe() {
  return poll_until([this] { return !probe_.is_pending(); });
}

}  // namespace claudefs::access::fuse::detail
