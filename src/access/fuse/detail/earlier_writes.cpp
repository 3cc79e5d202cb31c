// Waits for writes that may zero a file's old end: docs/architecture/kernel.md#writes-beyond-the-end.
#include "access/fuse/detail/session.h"
#include "base/log.h"

namespace claudefs::access::fuse::detail {

// The thread goes to sleep soon after it has queued its request.
Task<SystemCall> Session::system_call_of(const Pending* pending) {
  if (pending->thread == 0 || !context_.options.system_call_of) co_return SystemCall::other;
  if (probe_.thread_ids() == ThreadIds::unknown) {
    probe_.start();
    const auto is_settled = [this] {
      return !probe_.is_pending() || probe_.thread_ids() != ThreadIds::unknown;
    };
    if (!co_await poll_until(is_settled)) co_return SystemCall::not_yet_known;
  }
  if (probe_.thread_ids() != ThreadIds::local) co_return SystemCall::other;
  SystemCall call = SystemCall::not_yet_known;
  for (runtime::Backoff poll = kThreadPoll; is_reading() && !pending->answered;) {
    co_await env_.offload().run([&] { call = context_.options.system_call_of(pending->thread); });
    if (call != SystemCall::not_yet_known) break;
    co_await env_.executor().sleep(poll.next());
  }
  co_return call;
}

Task<void> Session::wait_in_background(InodeId inode, client::HandleId handle) {
  co_await context_.fs.wait_for_earlier_writes(handle);
  background_waits_.erase(inode);
}

// `lseek` sends the same request while it holds the inode's lock. So an unknown caller only starts the wait,
// after which the kernel may cache the attributes again.
Task<void> Session::delay_read(client::HandleId handle, Pending* pending) {
  // If no thread takes that lock, any caller may wait.
  SystemCall call = SystemCall::read;
  if (context_.options.lock_inode) call = co_await system_call_of(pending);
  switch (call) {
    case SystemCall::read:
      co_await context_.fs.wait_for_earlier_writes(handle);
      break;
    case SystemCall::other:
      if (background_waits_.insert(pending->reads).second)
        scope_.spawn(wait_in_background(pending->reads, handle));
      break;
    case SystemCall::not_yet_known:
      pending->must_repeat = true;
      break;
    case SystemCall::seek:
      break;
  }
}

// This needs no timeout, because nothing that a write or a recall waits for is held meanwhile.
Task<bool> Session::wait_for_writes(InodeId inode, u32 generation) {
  if (!context_.options.lock_inode) co_return true;
  if (is_reading()) {
    const std::unique_ptr<MountCaller> caller =
        context_.options.lock_inode(context_.node_of(inode), generation);
    if (caller == nullptr) co_return false;
    if (co_await poll_until([&] { return caller->has_ended(); })) {
      // The cause lasts, so a repeat would block the reads for good.
      if (!caller->has_reached_mount() && !std::exchange(has_warned_of_inode_lock_, true))
        log::warn("fuse",
                  "cannot wait for local writes, which weakens the coherence of shared files: keep the mount "
                  "point in place and writable, and /proc mounted; see docs/limits.md");
      co_return true;
    }
  }
  repeat_reads(inode);
  co_return false;
}

}  // namespace claudefs::access::fuse::detail
