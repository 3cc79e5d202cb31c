// From a site to the kernel.
#include "access/fuse/detail/failover/proxy.h"

namespace claudefs::access::fuse::detail::failover {

Task<Result<void>> Proxy::on_packet(Site* site, std::vector<Buffer> pieces, bool may_block) {
  const auto header = load<fuse_out_header>(pieces.front());
  pieces.erase(pieces.begin());
  if (header.unique == 0) {  // a notice
    const bool retrieves = header.error == FUSE_NOTIFY_RETRIEVE;
    const std::size_t node_at = retrieves ? offsetof(fuse_notify_retrieve_out, nodeid) : 0;
    const u64 id = load<u64>(pieces.front().slice(node_at, sizeof(u64)));
    const NodePtr node = site == &current() ? nodes_.find_bound(id) : nullptr;
    if (!node && retrieves) co_return fail(Errc::not_found);  // its sender would wait for a reply
    if (!node) co_return Result<void>();
    // The sender of a store may still withdraw it through its own buffer.
    if (header.error != FUSE_NOTIFY_STORE) pieces.front() = Buffer::copy_of(pieces.front().span());
    store(pieces.front(), node_at, node->id);
    co_return co_await write_kernel(0, header.error, std::move(pieces), may_block).result();
  }
  const auto waiting = site->calls.extract(header.unique);
  if (waiting.empty()) {
    site->abandoned.erase(header.unique);
    changed_.notify_all();
    co_return fail(Errc::not_found);  // so the Session takes back what the reply has opened or looked up
  }
  Call& call = *waiting.mapped();
  call.error = -header.error;
  call.is_answered = true;
  std::exchange(call.done, nullptr)->set();
  if (call.survives_moves) co_return Result<void>();
  if (!pieces.empty() && call.request.opcode() != FUSE_READ) {
    pieces = {Buffer::copy_of(Buffer::join(pieces).span())};
    translate_reply(call, pieces.front());
  }
  track(call);
  // `call` is gone after the next suspension.
  const std::vector<u64> looked_up = std::move(call.looked_up);
  const HandlePtr opened = std::move(call.opened);
  if (!call.is_internal()) {
    Result<void> sent =
        co_await write_kernel(call.request.header.unique, -call.error, std::move(pieces)).result();
    if (sent || (looked_up.empty() && !opened)) co_return sent;
  }
  if (opened) scope_.spawn(release(opened, 0));
  for (const u64 node : looked_up) forget(current(), nodes_.forget(node, 1));
  co_return Result<void>();
}

void Proxy::translate_reply(Call& call, Buffer& body) {
  switch (call.request.opcode()) {
    case FUSE_LOOKUP:
    case FUSE_MKNOD:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case FUSE_LINK:
      translate_entry(call, body, 0, call.request.names[0]);
      return;
    case FUSE_CREATE:
      return translate_open(call, body, sizeof(fuse_entry_out),
                            translate_entry(call, body, 0, call.request.names[0]));
    case kTmpfile:
      return translate_open(call, body, sizeof(fuse_entry_out), translate_entry(call, body, 0, ""));
    case FUSE_OPEN:
    case FUSE_OPENDIR:
      return translate_open(call, body, 0, call.node);
    case FUSE_READDIR:
    case FUSE_READDIRPLUS:
      return translate_listing(call, body);
    case FUSE_GETATTR:
    case FUSE_SETATTR: {
      auto out = load<fuse_attr_out>(body);
      out.attr.ino = note_attributes(call, *call.node, out.attr.ino, Version::of(out.attr));
      return store(body, 0, out);
    }
    case kStatx: {
      auto out = load<StatxOut>(body);
      const Version version{out.stat.size, static_cast<u64>(out.stat.mtime.seconds),
                            out.stat.mtime.nanoseconds};
      out.stat.ino = note_attributes(call, *call.node, out.stat.ino, version);
      return store(body, 0, out);
    }
    default:
      return;
  }
}

NodePtr Proxy::translate_entry(Call& call, Buffer& body, std::size_t offset, const std::string& name) {
  auto entry = load<fuse_entry_out>(body, offset);
  if (entry.nodeid == 0) return nullptr;
  const Name place{call.node->id, name};
  const NodePtr candidate = changes_of(call.request) == Changes::nothing ? nodes_.find(place) : nullptr;
  const NodePtr node = nodes_.add_lookup(entry, candidate);
  if (candidate && candidate->site.id == 0) make_stale(*candidate, "this site has another version");
  if (!name.empty() && name != "." && name != "..") nodes_.set_name(place, node);
  node->uid = call.request.header.uid;
  node->gid = call.request.header.gid;
  call.looked_up.push_back(node->id);
  entry.nodeid = node->id;
  entry.generation = node->generation;
  entry.attr.ino = note_attributes(call, *node, entry.attr.ino, Version::of(entry.attr));
  store(body, offset, entry);
  return node;
}

void Proxy::translate_listing(Call& call, Buffer& body) {
  const std::size_t entry_size = call.request.opcode() == FUSE_READDIRPLUS ? sizeof(fuse_entry_out) : 0;
  for (std::size_t offset = 0; offset < body.size();) {
    const std::size_t dirent = offset + entry_size;
    const u32 length = load<u32>(body, dirent + offsetof(fuse_dirent, namelen));
    if (entry_size != 0)
      translate_entry(call, body, offset, std::string(body.text().substr(dirent + FUSE_NAME_OFFSET, length)));
    const u64 inode = load<u64>(body, dirent);
    const NodePtr node = nodes_.find_bound(inode);
    store(body, dirent, node && node->inode_number != 0 ? node->inode_number : inode_number_of(inode));
    offset = dirent + FUSE_DIRENT_ALIGN(FUSE_NAME_OFFSET + length);
  }
}

void Proxy::translate_open(Call& call, Buffer& body, std::size_t offset, const NodePtr& node) {
  auto out = load<fuse_open_out>(body, offset);
  if (call.is_internal()) {
    call.handle->site_id = out.fh;
    return;
  }
  call.opened = std::make_shared<Handle>(env_.executor());
  Handle& handle = *call.opened;
  handle.id = ++last_handle_;
  handle.site_id = std::exchange(out.fh, handle.id);
  handle.node = node;
  handle.flags = call.request.as<fuse_open_in>().flags;  // fuse_create_in begins alike
  handle.uid = call.request.header.uid;
  handle.gid = call.request.header.gid;
  handles_[handle.id] = call.opened;
  ++node->handles;
  if ((handle.flags & O_TRUNC) != 0) note_write(handle);
  if (std::exchange(node->has_foreign_pages, false)) out.open_flags &= ~u32{FOPEN_KEEP_CACHE};
  store(body, offset, out);
}

// Returns the inode number to show.
u64 Proxy::note_attributes(const Call& call, Node& node, u64 inode, const Version& version) {
  if (call.number > node.changed_at) node.version = version;
  if (node.inode_number == 0) node.inode_number = inode_number_of(inode);
  return node.inode_number;
}

// The sites have separate ranges, or tar and cp could take two files for hard links across a move.
u64 Proxy::inode_number_of(u64 inode) const { return inode ^ (u64{current_} << 62); }

}  // namespace claudefs::access::fuse::detail::failover
