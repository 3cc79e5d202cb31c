// Makes the kernel apply a file's attributes: docs/architecture/kernel.md#size-and-pages.
#include "access/fuse/detail/session.h"

namespace claudefs::access::fuse::detail {
namespace {

constexpr runtime::Duration kPollRefreshEvery = std::chrono::microseconds(100);
// The thread may wait for the root directory's attributes. Or its request bears an id of another PID
// namespace, is not recognised, and waits for this refresh.
constexpr runtime::Duration kRefreshRequestTimeout = std::chrono::seconds(1);

}  // namespace

// The thread's requests are not read during a handover or after the end, so either ends the wait.
Task<client::Refresh> Session::refresh(InodeId inode, u32 generation) {
  if (!context_.options.refresh || ended_ || paused_ || env_.now() < refresh_resumes_)
    co_return client::Refresh::unavailable;
  // Linux then ignores the older replies, which could otherwise be applied after the thread's check.
  co_await drop_node_attributes(context_.node_of(inode));
  std::unique_ptr<MountCaller> caller = context_.options.refresh(context_.node_of(inode), generation);
  if (caller == nullptr) co_return client::Refresh::unavailable;
  CFS_CHECK(!refreshes_.contains(inode));
  const Refreshing& run = refreshes_[inode] = {std::move(caller), env_.now() + kRefreshRequestTimeout};
  while (!run.caller->has_ended() && !ended_ && !paused_ && env_.now() < run.deadline)
    co_await env_.executor().sleep(kPollRefreshEvery);
  const bool has_ended = run.caller->has_ended();
  const client::Refresh outcome = has_ended ? run.caller->outcome() : client::Refresh::unavailable;
  if (has_ended) {
    refresh_backoff_.reset();
  } else if (env_.now() >= run.deadline) {
    refresh_resumes_ = env_.now() + refresh_backoff_.next();
  }
  refreshes_.erase(inode);
  co_return outcome;
}

// The thread also causes writes, of the dirty pages that new attributes invalidate. Those are served as
// usual.
bool Session::is_from_refresh(const Request& request) const {
  if (request.opcode() != FUSE_GETATTR && request.opcode() != FUSE_LOOKUP) return false;
  const auto found = refreshes_.find(request.node());
  return found != refreshes_.end() && request.header.pid != 0 &&
         found->second.caller->thread() == request.header.pid;
}

// It must not wait: the usual handlers would wait for the refresh, and so would a recall. A lookup means that
// the kernel has no inode to refresh.
Reply Session::answer_refresh(const Request& request) {
  refreshes_.at(request.node()).deadline = runtime::Instant::never();  // only locked pages can delay it now
  std::optional<client::Inode> known = context_.fs.known_attributes(request.node());
  if (request.opcode() != FUSE_GETATTR || !known) return Reply::with_error(ESTALE);
  return attributes_reply(context_, Shown(std::move(*known), false));
}

}  // namespace claudefs::access::fuse::detail
