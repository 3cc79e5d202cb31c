// Waits for writes that may zero a file's old end: docs/architecture/kernel.md#writes-beyond-the-end.
#include "access/fuse/detail/session.h"
#include "base/log.h"

namespace claudefs::access::fuse::detail {
namespace {

constexpr runtime::Duration kMinPoll = std::chrono::microseconds(100);
constexpr runtime::Duration kMaxPoll = std::chrono::milliseconds(5);  // a write may wait out an outage
constexpr runtime::Duration kOpenTimeout = std::chrono::seconds(1);   // the root's shard may be down
// Ends the deadlock if an `lseek` is mistaken for a read, as when /proc is of another PID namespace.
constexpr runtime::Duration kReadTimeout = std::chrono::seconds(5);

Task<void> wait_and_tell(client::FileSystem* fs, client::HandleId handle,
                         std::shared_ptr<runtime::Event> done) {
  co_await fs->wait_for_earlier_writes(handle);
  done->set();
}

Task<std::optional<bool>> is_reading(Context& context, u32 thread) {
  if (thread == 0 || !context.options.is_reading) co_return false;
  std::optional<bool> answer;
  co_await context.env.offload().run([&] { answer = context.options.is_reading(thread); });
  co_return answer;
}

}  // namespace

// `lseek` sends the same request while it holds the inode's lock. So the wait runs by itself, and the request
// joins it only if its caller is known to read.
Task<void> delay_read(Context& context, client::HandleId handle, u32 thread) {
  const auto done = std::make_shared<runtime::Event>(context.env.executor());
  context.scope->spawn(wait_and_tell(&context.fs, handle, done));
  const runtime::Instant deadline = context.env.now() + kReadTimeout;
  runtime::Backoff poll{kMinPoll, kMaxPoll};
  while (!done->is_set() && context.env.now() < deadline) {
    const std::optional<bool> reads = co_await is_reading(context, thread);
    if (reads == false) co_return;
    (void)co_await done->wait_until(reads ? deadline : context.env.now() + poll.next());
  }
  if (!done->is_set())
    log::warn("fuse", "a read stops waiting for a call that has locked its file",
              {log::kv("thread", thread)});
}

Task<bool> Session::wait_for_writes(InodeId inode, u32 generation) {
  if (!context_.options.lock_inode) co_return true;
  if (ended_ || paused_ || env_.now() < inode_locks_resume_) co_return false;
  const std::unique_ptr<MountCaller> caller =
      context_.options.lock_inode(context_.node_of(inode), generation);
  const runtime::Instant deadline = env_.now() + kOpenTimeout;
  runtime::Backoff poll{kMinPoll, kMaxPoll};
  while (caller != nullptr && !caller->has_ended() && !ended_ && !paused_) {
    if (!caller->has_opened_node() && env_.now() >= deadline) {
      inode_locks_resume_ = env_.now() + inode_lock_backoff_.next();
      log::warn("fuse", "the mount point does not answer, so reads and locks do not wait for earlier writes",
                {log::kv("inode", inode.value)});
      co_return false;
    }
    co_await env_.executor().sleep(poll.next());
  }
  if (caller == nullptr || !caller->has_ended()) co_return false;
  inode_lock_backoff_.reset();
  co_return true;
}

}  // namespace claudefs::access::fuse::detail
