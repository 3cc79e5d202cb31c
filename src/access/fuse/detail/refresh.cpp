// Makes the kernel apply a file's attributes: docs/architecture/kernel.md#size-and-pages.
#include "access/fuse/detail/session.h"

namespace claudefs::access::fuse::detail {

// The caller holds the file's lock, which a recall needs, so this wait is bounded until the thread's request
// arrives. The thread may wait for the root's attributes, which may wait for that recall. Or its request
// bears an ID of another PID namespace, is not recognised, and waits for the lock too. A probe tells these
// apart.
Task<client::Refresh> Session::refresh(client::Inode current) {
  refresh_awaits_probe_ = probe_.is_pending() && refresh_awaits_probe_;
  if (!context_.options.refresh || probe_.thread_ids() == ThreadIds::foreign)
    co_return client::Refresh::unavailable;
  if (is_reading() && !refresh_awaits_probe_) {
    const std::optional<client::Refresh> outcome = co_await run_refresh(current);
    if (outcome && outcome != client::Refresh::ignored) co_return *outcome;
    if (outcome && current.type == client::FileType::regular &&
        refreshes_between_writes_.insert(current.id).second)
      scope_.spawn(refresh_between_writes(current.id, client::generation_of(current)));
  }
  if (context_.node_of(current.id) != FUSE_ROOT_ID) repeat_reads(current.id);  // the probe asks for the root
  co_return client::Refresh::ignored;
}

Task<std::optional<client::Refresh>> Session::run_refresh(client::Inode current) {
  const InodeId inode = current.id;
  const u64 node = context_.node_of(inode);
  const u32 generation =
      node == FUSE_ROOT_ID ? 0 : client::generation_of(current);  // no reply sets the root's
  std::unique_ptr<MountCaller> caller = context_.options.refresh(node, generation);
  if (caller == nullptr) co_return client::Refresh::unavailable;
  CFS_CHECK(!refreshes_.contains(inode));
  runtime::Backoff timeout = refresh_timeout_;
  const Refreshing& run =
      refreshes_[inode] = {std::move(caller), env_.now() + timeout.next(), std::move(current)};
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

// It must not wait for the cluster or a lock: the usual handlers would wait for the refresh, and so would a
// recall. A lookup means that the kernel has no inode to refresh.
Task<Reply> Session::answer_refresh(Request request) {
  Refreshing& run = refreshes_.at(request.node());
  run.deadline = runtime::Instant::never();  // only locked pages can delay it now
  if (auto known = context_.fs.known_attributes(request.node())) run.attributes = std::move(*known);
  if (request.opcode() != FUSE_GETATTR) co_return Reply::with_error(ESTALE);
  const Shown shown(run.attributes, false);
  // Linux then ignores this reply and the older ones, which could otherwise be applied after the thread's
  // check. Not at the first request: until Linux has applied that reply, the older ones bring the new
  // permissions.
  if (++run.requests == 2) co_await drop_node_attributes(request.header.nodeid);
  co_return attributes_reply(context_, shown);
}

// Linux ignores a reply that overlaps a write, so a busy writer defeats every refresh. No request can wait
// for the inode's lock, since its caller may hold it. They are repeated until this or their own refresh
// succeeds.
Task<void> Session::refresh_between_writes(InodeId inode, u32 generation) {
  (void)co_await wait_for_writes(inode, generation);
  refreshes_between_writes_.erase(inode);
}

// No write begins before this reply. Like `lseek`, it may wait for the file's lock and for locked pages.
Task<Reply> Session::answer_inode_lock(InodeId inode) {
  if (!context_.fs.kernel_needs_refresh(inode)) co_return Reply::with_error(EOPNOTSUPP);
  std::vector<u64> waiting;
  for (const auto& [unique, pending] : pending_)
    if (pending->reads == inode && pending->has_reply) waiting.push_back(unique);
  if (co_await context_.fs.refresh_between_writes(inode)) {
    // A repeat could meet a newer change each time, and starve.
    for (const u64 unique : waiting)
      if (const auto found = pending_.find(unique); found != pending_.end())
        found->second->is_refreshed = true;
  } else {
    repeat_reads(inode);
  }
  co_return Reply::with_error(EOPNOTSUPP);
}

}  // namespace claudefs::access::fuse::detail
