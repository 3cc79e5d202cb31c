// Makes the kernel apply a file's attributes: docs/architecture/kernel.md#size-and-pages.
#include "access/fuse/detail/session.h"

namespace claudefs::access::fuse::detail {

// The caller holds the file's lock, which a recall needs, so this wait is bounded until the thread's request
// arrives. The thread may wait for the root's attributes, which may wait for that recall. Or its request
// bears an ID of another PID namespace, is not recognised, and waits for the lock too. A probe tells these
// apart.
Task<client::Refresh> Session::refresh(InodeId inode, u32 generation) {
  refresh_awaits_probe_ = probe_.is_pending() && refresh_awaits_probe_;
  if (!context_.options.refresh || probe_.thread_ids() == ThreadIds::foreign)
    co_return client::Refresh::unavailable;
  if (is_reading() && !refresh_awaits_probe_) {
    if (const std::optional<client::Refresh> outcome = co_await run_refresh(inode, generation))
      co_return *outcome;
  }
  repeat_reads(inode);
  co_return client::Refresh::ignored;
}

Task<std::optional<client::Refresh>> Session::run_refresh(InodeId inode, u32 generation) {
  // Linux then ignores the older replies, which could otherwise be applied after the thread's check.
  co_await drop_node_attributes(context_.node_of(inode));
  std::unique_ptr<MountCaller> caller = context_.options.refresh(context_.node_of(inode), generation);
  if (caller == nullptr) co_return client::Refresh::unavailable;
  CFS_CHECK(!refreshes_.contains(inode));
  runtime::Backoff timeout = refresh_timeout_;
  const Refreshing& run = refreshes_[inode] = {std::move(caller), env_.now() + timeout.next()};
  const bool was_reading =
      co_await poll_until([&] { return run.caller->has_ended() || env_.now() >= run.deadline; });
  std::optional<client::Refresh> outcome;
  if (run.caller->has_ended()) {
    outcome = run.caller->outcome();
    refresh_timeout_.reset();
  } else if (was_reading) {
    refresh_timeout_ = timeout;
    refresh_awaits_probe_ = true;
    probe_.start();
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
