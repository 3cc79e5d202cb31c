// Waits for writes that may zero a file's old end: docs/architecture/kernel.md#writes-beyond-the-end.
#include "access/fuse/detail/session.h"
#include "base/log.h"

namespace claudefs::access::fuse::detail {
namespace {

constexpr runtime::Duration kMinPoll = std::chrono::microseconds(100);
constexpr runtime::Duration kMaxPoll = std::chrono::milliseconds(5);  // a write may wait out an outage
constexpr runtime::Duration kOpenTimeout = std::chrono::seconds(1);   // the root's shard may be down
// A call that holds the lock for so long waits for its request, and so has zeroed its pages. Or it is an
// `lseek` that was mistaken for a read, because /proc is of another PID namespace.
constexpr runtime::Duration kReadTimeout = std::chrono::seconds(5);

Task<void> wait_and_tell(client::FileSystem* fs, client::HandleId handle,
                         std::shared_ptr<runtime::Event> done) {
  co_await fs->wait_for_earlier_writes(handle);
  done->set();
}

// The thread goes to sleep soon after it has queued its request.
Task<SystemCall> system_call_of(Context& context, u32 thread) {
  if (thread == 0 || !context.options.system_call_of) co_return SystemCall::other;
  const runtime::Instant deadline = context.env.now() + kReadTimeout;
  runtime::Backoff poll{kMinPoll, kMaxPoll};
  while (context.env.now() < deadline) {
    SystemCall call = SystemCall::other;
    co_await context.env.offload().run([&] { call = context.options.system_call_of(thread); });
    if (call != SystemCall::not_yet_known) co_return call;
    co_await context.env.executor().sleep(poll.next());
  }
  co_return SystemCall::other;
}

}  // namespace

// `lseek` sends the same request while it holds the inode's lock. So an unknown caller only starts the wait,
// after which the kernel may cache the attributes again.
Task<void> delay_read(Context& context, InodeId inode, client::HandleId handle, u32 thread) {
  const SystemCall call = co_await system_call_of(context, thread);
  if (call == SystemCall::seek) co_return;
  const auto done = std::make_shared<runtime::Event>(context.env.executor());
  context.scope->spawn(wait_and_tell(&context.fs, handle, done));
  const auto found = context.inode_locks_began.find(inode);
  const runtime::Instant now = context.env.now();
  const runtime::Instant deadline =
      (found != context.inode_locks_began.end() ? found->second : now) + kReadTimeout;
  if (call == SystemCall::read && now < deadline && !co_await done->wait_until(deadline))
    log::warn("fuse", "a read stops waiting for a call that has locked its file",
              {log::kv("inode", inode.value)});
}

Task<bool> Session::wait_for_writes(InodeId inode, u32 generation) {
  if (!context_.options.lock_inode) co_return true;
  if (ended_ || paused_ || env_.now() < inode_locks_resume_) co_return false;
  const std::unique_ptr<MountCaller> caller =
      context_.options.lock_inode(context_.node_of(inode), generation);
  if (caller == nullptr) co_return false;
  const runtime::Instant began = context_.inode_locks_began[inode] = env_.now();
  const auto is_late = [&] { return !caller->has_opened_node() && env_.now() >= began + kOpenTimeout; };
  runtime::Backoff poll{kMinPoll, kMaxPoll};
  while (!caller->has_ended() && !ended_ && !paused_ && !is_late())
    co_await env_.executor().sleep(poll.next());
  context_.inode_locks_began.erase(inode);
  const bool has_ended = caller->has_ended();
  if (has_ended) {
    inode_lock_backoff_.reset();
  } else if (is_late()) {
    inode_locks_resume_ = env_.now() + inode_lock_backoff_.next();
    log::warn("fuse", "the mount point does not answer, so reads and locks do not wait for earlier writes",
              {log::kv("inode", inode.value)});
  }
  co_return has_ended;
}

}  // namespace claudefs::access::fuse::detail
