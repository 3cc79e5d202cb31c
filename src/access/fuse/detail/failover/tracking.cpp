// Follows names, locks and uncommitted changes, because a site that is down cannot be asked for them.
#include <cerrno>

#include "access/fuse/detail/failover/proxy.h"
#include "access/fuse/smb_ioctl.h"

namespace claudefs::access::fuse::detail::failover {
namespace {

// A range that is unlocked only in part counts as held.
void track_unlock(Node& node, const HeldLock& range) {
  std::erase_if(node.locks, [&](const HeldLock& lock) {
    return lock.kind == range.kind && lock.owner == range.owner && lock.start >= range.start &&
           lock.end <= range.end;
  });
}

void track_lock(const Call& call) {
  const auto in = call.request.as<fuse_lk_in>();
  const auto kind = (in.lk_flags & FUSE_LK_FLOCK) != 0 ? HeldLock::Kind::flock : HeldLock::Kind::posix;
  const HeldLock lock{in.fh, kind, in.owner, in.lk.start, in.lk.end};
  if (in.lk.type == F_UNLCK) return track_unlock(*call.node, lock);
  call.node->locks.insert(lock);
}

void track_share_mode(const Call& call) {
  const HeldLock lock{call.handle->id, HeldLock::Kind::share};
  call.node->locks.erase(lock);
  if (load<claudefs_share_mode>(call.request.data).deny != 0) call.node->locks.insert(lock);
}

}  // namespace

// May turn the success of a sync into an error.
void Proxy::track(Call& call) {
  const u32 opcode = call.request.opcode();
  if (changes_of(call.request) == Changes::content && call.error != EROFS) note_write(*call.handle);
  if (opcode == FUSE_FLUSH)
    track_unlock(*call.node, {.owner = call.request.as<fuse_flush_in>().lock_owner, .end = ~u64{0}});
  if (opcode == FUSE_LOOKUP && call.looked_up.empty() && (call.error == 0 || call.error == ENOENT)) {
    // An unbound directory keeps its name: it may arrive later, or be there when we move back.
    const Name name{call.node->id, call.request.names[0]};
    if (const NodePtr node = nodes_.find(name); node && node->site.id != 0) nodes_.set_name(name, nullptr);
  }
  if (call.error != 0) {
    // The client reports a failed write-back once, and it is the program that must see it.
    if (opcode == FUSE_FSYNC && call.is_internal()) call.handle->unreported_error = call.error;
    return;
  }
  track_success(call);
  if (call.is_internal()) return;
  if (opcode == FUSE_FSYNC || opcode == FUSE_FLUSH)
    call.error = std::exchange(call.handle->unreported_error, 0);
  const bool syncs = opcode == FUSE_FSYNC || opcode == FUSE_FSYNCDIR || opcode == FUSE_SYNCFS;
  if (syncs && !failed_syncs_.empty() && failed_syncs_.erase(nodes_.path_of(*call.node)) != 0)
    call.error = EIO;
}

void Proxy::track_success(Call& call) {
  const Request& request = call.request;
  const Name name{call.node->id, request.names.empty() ? "" : request.names[0]};
  switch (request.opcode()) {
    case FUSE_UNLINK:
    case FUSE_RMDIR:
      nodes_.set_name(name, nullptr);
      break;
    case FUSE_RENAME:
    case FUSE_RENAME2: {
      constexpr u32 kRenameExchange = 2;
      const Name target{call.second_node->id, request.names[1]};
      nodes_.rename(name, target, (request.as<fuse_rename2_in>().flags & kRenameExchange) != 0);
      note_change(nodes_.find(target), &target);
      break;
    }
    case FUSE_SETLK:
    case FUSE_SETLKW:
      return track_lock(call);
    case FUSE_IOCTL:
      if (request.as<fuse_ioctl_in>().cmd == CLAUDEFS_IOC_SHARE_MODE) track_share_mode(call);
      return;
    case FUSE_FSYNC:
      if (call.handle->unsynced_write == 0 || call.handle->unsynced_write >= call.number) return;
      call.handle->unsynced_write = 0;
      return scope_.spawn(refresh_version(call.node));
    case FUSE_OPEN:
      if (!call.node->version && !call.is_internal()) scope_.spawn(refresh_version(call.node));
      break;
    case FUSE_RELEASE:
      if (call.handle->is_dirty()) note_change(call.node);
      return;
    case FUSE_SETATTR:
      call.node->changed_at = last_call_;
      break;
    default:
      break;
  }
  if (changes_of(request) == Changes::attributes) note_change(call.node);
  if (changes_of(request) == Changes::names) note_change(nodes_.find(name), &name);
}

void Proxy::note_write(Handle& handle) {
  handle.unsynced_write = handle.node->changed_at = last_call_;
  handle.written_at = env_.now();
  handle.node->version.reset();
}

// Needs a node or a name.
void Proxy::note_change(const NodePtr& node, const Name* name) {
  const client::ChangeCounts changes = current().files->changes();
  if (changes.durable >= changes.made) return;
  uncommitted_.push_back(
      {changes.made, node ? node->id : 0, name != nullptr ? nodes_.path_of(*name) : nodes_.path_of(*node)});
}

void Proxy::drop_committed_changes() {
  const u64 durable = current().files->changes().durable;
  while (!uncommitted_.empty() && uncommitted_.front().number <= durable) uncommitted_.pop_front();
}

// The kernel does not ask for the attributes of a file that it uses through direct descriptors.
Task<void> Proxy::refresh_version(NodePtr node) {
  if (node->site.id == 0 || closed_.is_set()) co_return;
  const u64 moves = stats_.moves;
  const u64 asked_at = node->changed_at = ++last_call_;
  node->version.reset();
  const InodeId id{node->site.id};
  const Result<client::Inode> inode = co_await current().files->get_attributes(id);
  if (inode && moves == stats_.moves && node->changed_at == asked_at)
    node->version = Version::of(attributes_of(*inode));
}

// The client commits in the background without telling us. An fsync after that confirms it at little cost.
Task<void> Proxy::watch_idle_writers() {
  while (!co_await closed_.wait_until(env_.now() + std::chrono::milliseconds(500))) {
    drop_committed_changes();
    const runtime::Duration idle = 2 * current().files->options().write_back_after;
    for (const auto& [id, handle] : handles_) {
      if (handle->unsynced_write == 0 || handle->unreported_error != 0 || handle->site_id == 0) continue;
      if (handle->node->names.empty() || env_.now() - handle->written_at < idle) continue;
      if (auto guard = handle->busy.try_lock()) scope_.spawn(confirm_writes(handle, std::move(*guard)));
    }
  }
}

Task<void> Proxy::confirm_writes(HandlePtr handle, runtime::Mutex::Guard guard) {
  co_await call_as(make_handle_request(FUSE_FSYNC, handle->node->id, handle->id), handle->uid, handle->gid,
                   handle);
  guard.release();
}

}  // namespace claudefs::access::fuse::detail::failover
