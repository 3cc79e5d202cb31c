// Content of files.
#include <limits>

#include "access/nfs/v4/compound.h"
#include "base/mutant.h"

namespace claudefs::access::nfs::v4 {
namespace {

constexpr u64 kOffsetMost = static_cast<u64>(std::numeric_limits<i64>::max());
constexpr u32 kBytesMost = 1 << 20;
enum Stable : u32 { kUnstable = 0, kFileSync = 2 };

// Checks I/O under the client's stateid, or with one that stands for none.
Task<Result<Target>> target_of_io(Compound* c, Buffer file, Stateid id, bool write) {
  Target target = co_await c->target_of(std::move(file));
  if (write) co_await c->context.check_writable(target);
  id = c->real(id);
  if (id.is_anonymous() || id.is_bypass()) {
    co_await c->context.check_content(target, write ? meta::kMayWrite : meta::kMayRead);
  } else {
    const Compound::Right right = co_await c->right_of(id);
    if (right.file != AllOpens::File{target.reads().identity(), target.inode.id})
      co_return c->refuse(Status::bad_stateid);
    if (write && (right.access & kWrite) == 0) co_return c->refuse(Status::open_mode);
  }
  co_await c->check_shares(target, id, write ? meta::kShareWrite : meta::kShareRead);
  co_return target;
}

// A file that is open for this operation.
struct Used {
  Target target;
  detail::OpenFiles::Use open;
  client::HandleId handle() const { return open.handle(); }
};
Task<Result<Used>> use(Compound* c, Buffer file, Stateid id, bool write) {
  Target target = co_await target_of_io(c, std::move(file), id, write);
  detail::OpenFiles::Use open =
      co_await c->context.open.get_for(target.caller, target.files(), target.inode.id, write);
  co_return Used{std::move(target), std::move(open)};
}

Done change_room(Compound& c, client::AllocateMode mode) {
  const Stateid id = co_await c.read<Stateid>();
  client::AllocateRequest request;
  request.mode = mode;
  request.keep_size = mode == client::AllocateMode::punch_hole;
  request.offset = co_await c.read<u64>();
  request.length = co_await c.read<u64>();
  if (request.length == 0 || request.offset > kOffsetMost || request.length > kOffsetMost - request.offset)
    co_return c.refuse(Status::invalid);
  const Used file = co_await use(&c, c.handle, id, true);
  co_await detail::drop_privileges(file.target);
  file.target.files().set_writer(file.handle(), file.target.caller.uid);
  co_await file.target.files().allocate(file.handle(), request);
  co_return Result<void>();
}

struct Ranges {
  Stateid from, to;
  u64 from_offset = 0, to_offset = 0, length = 0;
  static auto fields(auto& self) {
    return field_list(self.from, self.to, self.from_offset, self.to_offset, self.length);
  }
};
// Copies within the cluster. Returns how many bytes.
Task<Result<u64>> copy_range(Compound* c, Ranges args) {
  const Used from = co_await use(c, c->saved, args.from, false);
  const Used to = co_await use(c, c->handle, args.to, true);
  if (from.target.share->files != to.target.share->files) co_return c->refuse(Status::cross_device);
  const client::Inode source = co_await from.target.files().get_attributes(from.target.inode.id);
  if (args.from_offset > source.size || (args.length != 0 && args.length > source.size - args.from_offset))
    co_return c->refuse(Status::invalid);
  u64 left = args.length == 0 ? source.size - args.from_offset : args.length;
  if (args.to_offset > kOffsetMost - left) co_return c->refuse(Status::file_too_big);
  co_await detail::drop_privileges(to.target);
  u64 copied = 0;
  while (left != 0) {
    client::CopyRequest copy;
    copy.from = from.handle();
    copy.to = to.handle();
    copy.from_offset = args.from_offset + copied;
    copy.to_offset = args.to_offset + copied;
    copy.length = left;
    to.target.files().set_writer(to.handle(), to.target.caller.uid);
    const u64 done = co_await to.target.files().copy_range(copy);
    if (done == 0) break;
    copied += done;
    left -= done;
  }
  co_return copied;
}

}  // namespace

Done read(Compound& c) {
  const Stateid id = co_await c.read<Stateid>();
  const u64 offset = co_await c.read<u64>();
  const u32 count = co_await c.read<u32>();
  if (offset > kOffsetMost) co_return c.refuse(Status::invalid);
  const Target file = co_await target_of_io(&c, c.handle, id, false);
  client::ReadResult got = co_await c.context.read_content(file, offset, std::min(count, kBytesMost));
  const client::Inode now = co_await file.reads().get_attributes(file.inode.id);
  c.context.open.traffic.read += got.size();
  c.sample.bytes = got.size();
  c.out.put(offset + got.size() >= now.size);
  c.out.attach(std::move(got.pieces));
  co_return Result<void>();
}

Done write(Compound& c) {
  const Stateid id = co_await c.read<Stateid>();
  const u64 offset = co_await c.read<u64>();
  const u32 stable = co_await c.read<u32>();
  const Buffer data = co_await c.read<Buffer>();
  if (stable > kFileSync) co_return c.refuse(Status::bad_xdr);
  if (offset > kOffsetMost - data.size()) co_return c.refuse(Status::file_too_big);
  const Used file = co_await use(&c, c.handle, id, true);
  const u64 verifier = c.context.write_verifier(file.target.files());
  co_await detail::drop_privileges(file.target);
  file.target.files().set_writer(file.handle(), file.target.caller.uid);
  if (!data.empty()) co_await file.target.files().write(file.handle(), offset, data);
  c.context.open.traffic.written += data.size();
  c.sample.bytes = data.size();
  if (stable != kUnstable) co_await c.context.open.sync_write(file.target.files(), file.handle());
  c.out.put(static_cast<u32>(data.size()));
  c.out.put(stable == kUnstable ? u32{kUnstable} : u32{kFileSync});
  c.out.put(detail::verifier_of(verifier));
  co_return Result<void>();
}

Done commit(Compound& c) {
  co_await c.read<u64>();
  co_await c.read<u32>();
  const Target file = co_await c.target();
  if (file.inode.type == client::FileType::directory) co_return c.refuse(Status::is_directory);
  if (file.inode.type != client::FileType::regular) co_return c.refuse(Status::wrong_type);
  co_await c.context.open.sync(file.files(), file.inode.id);
  c.out.put(detail::verifier_of(c.context.write_verifier(file.files())));
  co_return Result<void>();
}

Done allocate(Compound& c) { return change_room(c, client::AllocateMode::allocate); }
Done deallocate(Compound& c) { return change_room(c, client::AllocateMode::punch_hole); }

Done seek(Compound& c) {
  const Stateid id = co_await c.read<Stateid>();
  const u64 offset = co_await c.read<u64>();
  const u32 what = co_await c.read<u32>();
  if (what > 1) co_return c.refuse(Status::invalid);
  const Used file = co_await use(&c, c.handle, id, false);
  const client::Inode now = co_await file.target.files().get_attributes(file.target.inode.id);
  if (offset >= now.size) co_return c.refuse(Status::no_such_address);
  const client::SeekTarget target = what == 0 ? client::SeekTarget::data : client::SeekTarget::hole;
  const Result<u64> found = co_await file.target.files().seek(file.handle(), offset, target).result();
  if (!found && found.error().code != Errc::no_data) co_return fail(found.error());
  c.out.put(!found || *found >= now.size);
  c.out.put(found ? *found : now.size);
  co_return Result<void>();
}

Done clone(Compound& c) {
  const Ranges args = co_await c.read<Ranges>();
  co_await copy_range(&c, args);
  // Some of it may have been copied through buffers, and no COMMIT follows a CLONE.
  const Target to = co_await c.target();
  if (!CFS_MUTANT(nfs_clone_not_durable)) co_await c.context.open.sync(to.files(), to.inode.id);
  co_return Result<void>();
}

Done copy(Compound& c) {
  const Ranges args = co_await c.read<Ranges>();
  co_await c.read<bool>();  // whether the bytes must be copied in order
  co_await c.read<bool>();  // whether the client wants to wait; here it always does
  const u32 servers = co_await c.read<u32>();
  if (servers != 0) co_return c.refuse(Status::unsupported);
  const Target to = co_await c.target();
  // Taken first, so that the COMMIT reveals a loss during the copy.
  const u64 verifier = c.context.write_verifier(to.files());
  const u64 copied = co_await copy_range(&c, args);
  c.out.put(std::vector<Stateid>());
  c.out.put(copied);
  c.out.put(u32{kUnstable});
  c.out.put(detail::verifier_of(verifier));
  c.out.put(true);
  c.out.put(true);
  co_return Result<void>();
}

}  // namespace claudefs::access::nfs::v4
