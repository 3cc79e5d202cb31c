// Notices that make the kernel forget something.
#include <algorithm>

#include "access/fuse/detail/newer.h"
#include "access/fuse/detail/session.h"
#include "access/fuse/detail/spread_device.h"
#include "base/mutant.h"
#include "runtime/patient_device.h"

namespace claudefs::access::fuse::detail {
namespace {

constexpr runtime::Duration kKernelTakes = std::chrono::seconds(1);
constexpr runtime::Duration kTellAgain = std::chrono::milliseconds(1);
constexpr runtime::Duration kAskWalkersEvery = std::chrono::microseconds(250);
constexpr runtime::Duration kUnhookWithin = std::chrono::milliseconds(20);
constexpr runtime::Duration kUnhookOnTheWay = std::chrono::milliseconds(100);

template <class T>
Buffer bytes_of(const T& value) {
  return Buffer::copy_of(ByteSpan(reinterpret_cast<const std::byte*>(&value), sizeof(value)));
}

std::vector<Buffer> notice(int code, std::vector<Buffer> body) {
  fuse_out_header header{};
  header.error = code;
  header.len = sizeof(header);
  for (const Buffer& piece : body) header.len += static_cast<u32>(piece.size());
  std::vector<Buffer> packet{bytes_of(header)};
  for (Buffer& piece : body) packet.push_back(std::move(piece));
  return packet;
}

std::vector<Buffer> inode_notice(u64 node, i64 offset, i64 length = 0) {
  fuse_notify_inval_inode_out out{};
  out.ino = node;
  out.off = offset;
  out.len = length;
  std::vector<Buffer> body{bytes_of(out)};
  return notice(FUSE_NOTIFY_INVAL_INODE, std::move(body));
}

}  // namespace

Task<void> Session::notify(std::vector<Buffer> packet) {
  // not_found: the kernel does not know the inode or the name.
  (void)co_await device_->write(std::move(packet)).result();
}

// For notices for which the kernel may wait for a lock that a request holds.
Task<void> Session::notify_patiently(std::vector<Buffer> packet) {
  if (auto* patient = dynamic_cast<runtime::PatientDevice*>(device_.get()))
    (void)co_await patient->write_patiently(std::move(packet)).result();
  else
    (void)co_await device_->write(std::move(packet)).result();
}

Task<void> Session::notify_pages(u64 node, std::vector<Buffer> packet) {
  const auto entry = page_notifications_.insert(node);
  co_await notify_patiently(std::move(packet));
  page_notifications_.erase(entry);
}

// The kernel knows an inode only when the thread that asked for its name has run again. A notice that comes
// before that is lost, and the kernel would trust attributes that are old by now. So this repeats it.
Task<void> Session::drop_attributes(InodeId inode) {
  const runtime::Instant until = env_.now() + kKernelTakes;
  for (;;) {
    const bool has_dropped = co_await kernel_drops_attributes(inode);
    const bool is_unknown = !has_dropped && !CFS_MUTANT(fuse_notice_before_answer);
    if (!is_unknown || kernel_.lookups_of(inode) == 0 || ended_ || env_.now() >= until) co_return;
    co_await env_.executor().sleep(kTellAgain);
  }
}

Task<bool> Session::kernel_drops_attributes(InodeId inode) {
  const Result<void> told = co_await device_->write(inode_notice(context_.node_of(inode), -1)).result();
  co_return told || told.error().code != Errc::not_found;
}

Task<void> Session::drop_node_attributes(u64 node) { return notify(inode_notice(node, -1)); }

// Recalls reach only an inode's current node. So a retired one caches no attributes, and to the current one
// its changes are like those of another mount.
Task<void> Session::finish_on_retired_node(const Request& request, Reply& reply) {
  const u32 opcode = request.opcode();
  if ((opcode == FUSE_GETATTR || opcode == FUSE_SETATTR || opcode == kStatx) && !reply.pieces.empty())
    std::memset(reply.pieces.front().data(), 0, offsetof(fuse_attr_out, dummy));  // the timeout
  const bool writes = opcode == FUSE_WRITE || opcode == FUSE_FALLOCATE || opcode == FUSE_SETATTR;
  if (writes) kernel_.note_hidden_change(request.node());
  if (writes || opcode == FUSE_SETXATTR || opcode == FUSE_REMOVEXATTR || opcode == FUSE_OPEN ||
      opcode == FUSE_FLUSH)
    co_await drop_node_attributes(context_.node_of(request.node()));
}

// This notice needs no lock that a request may hold, so it can be sent at once, beside the answers.
void Session::invalidate_attributes(InodeId inode) {
  if (!ended_) scope_.spawn(drop_attributes(inode));
}

Task<void> Session::catch_up() {
  if (spread_ != nullptr) co_await spread_->catch_up();
}

Task<void> Session::invalidate_pages(InodeId inode, u64 offset, u64 length) {
  if (ended_) co_return;
  const u64 node = context_.node_of(inode);
  co_await notify_pages(node, inode_notice(node, static_cast<i64>(offset), static_cast<i64>(length)));
}

// Only a store sets the size unconditionally, and Linux does that before it copies the data. The copy is made
// to fail, since a stored byte could overwrite a concurrent write's page: docs/decisions/0090-kernel-size.md.
Task<void> Session::raise_size(InodeId inode, u64 size) {
  if (ended_) co_return;
  CFS_CHECK(size != 0);
  const fuse_notify_store_out out{.nodeid = context_.node_of(inode), .offset = size - 1, .size = 1};
  std::vector<Buffer> body{bytes_of(out), Buffer::unreadable_byte()};
  pending_raises_[inode] = body.front();
  co_await notify_pages(out.nodeid, notice(FUSE_NOTIFY_STORE, std::move(body)));
  pending_raises_.erase(inode);
}

// The notice waits for a thread. Linux refuses it if its length is wrong, and a change of one byte cannot
// tear.
void Session::withdraw_raise(InodeId inode) {
  if (const auto raise = pending_raises_.find(inode); raise != pending_raises_.end())
    raise->second.data()[offsetof(fuse_notify_store_out, size)] = std::byte{2};
}

Task<void> Session::drop_name(Place place, u32 flags) {
  if (ended_) co_return;
  fuse_notify_inval_entry_out out{};
  out.parent = context_.node_of(place.parent);
  out.namelen = static_cast<u32>(place.name.size());
  out.flags = flags;
  place.name.push_back('\0');
  std::vector<Buffer> body{bytes_of(out), Buffer::adopt(std::move(place.name))};
  co_await notify_patiently(notice(FUSE_NOTIFY_INVAL_ENTRY, std::move(body)));
}

// Makes the kernel ask for the name again. Older kernels drop the name.
Task<void> Session::invalidate_name(InodeId parent, std::string name) {
  const Place place{parent, std::move(name)};
  const RenamedDentries::MovePtr move = context_.renamed.begin_invalidation(place);
  co_await drop_name(place, FUSE_EXPIRE_ONLY);
  if (context_.name_trust.directories)
    context_.dentries.expire(place);
  else
    context_.dentries.remove(place);
  context_.renamed.end_invalidation(move);
}

void Session::revalidate_names(RevokedNamesPtr names) {
  if (!ended_ && context_.options.walk_to && !CFS_MUTANT(fuse_recall_waits_for_locked_directory))
    scope_.spawn(revalidate_while_locked(std::move(names)));
}

const Session::Pending* Session::lock_holder_of(InodeId directory) const {
  for (const auto& [unique, pending] : pending_)
    if (!pending->answered && std::ranges::count(pending->locked, directory) != 0) return pending;
  return nullptr;
}

// If this gives up, the recall waits for the invalidations, or until the names expire.
Task<void> Session::revalidate_while_locked(RevokedNamesPtr names) {
  Revalidations& walks = context_.revalidations;
  bool may_have_attributes = true;  // the kernel, of the directory
  while (!co_await names->all_gone.wait_until(env_.now() + kAskWalkersEvery)) {
    if (ended_ || env_.now() >= names->expire_at || !walks.collect_walks(*names)) break;
    const Pending* const holder = lock_holder_of(names->directory);
    if (holder == nullptr || paused_) continue;
    if (std::exchange(may_have_attributes, false)) {
      if (KernelInode* const known = kernel_.find(names->directory)) ++known->voidings;
      co_await drop_attributes(names->directory);
      co_await catch_up();
    } else if (!walks.start_walks(*names, holder->header, context_.fs.volume().root)) {
      break;
    }
  }
  walks.end_walks(*names);
}

// If the kernel finds a directory under a second name, it moves the directory there. That needs a lock; if a
// rename holds the lock, the kernel returns ESTALE instead (d_splice_alias). A lookup does not say whether it
// is part of a rename, so this always makes the kernel drop the old name first. That takes the lock of the
// old parent. If the rename itself holds that lock, ESTALE makes Linux release it and look up the whole path
// again. These lookups then wait until the notice has succeeded.
Task<bool> Session::unhook(InodeId directory, Place now) {
  const std::optional<Place> old = context_.places.of(directory);
  const bool is_elsewhere = old && old->parent != now.parent && !CFS_MUTANT(fuse_directory_in_two_places);
  if (is_elsewhere && !unhooking_.contains(directory)) {
    unhooking_[directory] = {old->parent, now.parent, std::make_shared<runtime::Event>(env_.executor())};
    scope_.spawn(drop_old_place(directory, *old));
  }
  const auto hinders = [&](const auto& one) {
    return one.first == directory || one.second.from == directory || one.second.to == directory;
  };
  const auto under_way = std::ranges::find_if(unhooking_, hinders);
  if (under_way == unhooking_.end()) co_return false;
  const std::shared_ptr<runtime::Event> done = under_way->second.done;
  const bool may_be_locked = under_way->first == directory;
  (void)co_await done->wait_until(env_.now() + (may_be_locked ? kUnhookWithin : kUnhookOnTheWay));
  co_return true;
}

Task<void> Session::drop_old_place(InodeId directory, Place old) {
  co_await drop_name(std::move(old), 0);
  const auto under_way = unhooking_.extract(directory);
  under_way.mapped().done->set();
}

Task<void> Session::prepare_second_try(u32 thread, InodeId directory, Place now) {
  if (context_.may_be_elsewhere(directory, now.parent)) context_.moved.add(directory);
  if (context_.moved.note_lookup(thread, directory, now))
    co_await notify(inode_notice(context_.node_of(now.parent), -1));
}

}  // namespace claudefs::access::fuse::detail
