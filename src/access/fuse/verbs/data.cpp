#include <fcntl.h>
#include <linux/falloc.h>
#include <unistd.h>

#include "access/fuse/detail/spread_device.h"
#include "access/fuse/verbs/verbs.h"

namespace claudefs::access::fuse::verbs {
namespace {

constexpr u64 kOffsetMax = static_cast<u64>(INT64_MAX);
constexpr u64 kBulkRead = 128_KiB;

enum class RootKeepsSetId : bool { no, yes };

Task<Result<void>> drop_set_id(Context& context, const Request& request, InodeId inode, RootKeepsSetId root) {
  if (root == RootKeepsSetId::yes && request.header.uid == 0) co_return Result<void>();
  const bool possible = co_await context.fs.may_have_set_id(inode);
  if (!possible) co_return Result<void>();
  client::AttributeChange change;
  change.clear_set_id = true;
  change.caller = caller_of(context, request);
  if (root == RootKeepsSetId::yes && change.caller.uid == 0) co_return Result<void>();
  co_await context.fs.set_attributes(inode, std::move(change));
  co_return Result<void>();
}

}  // namespace

Task<Result<Reply>> read(Context& context, Request request) {
  const auto in = request.as<fuse_read_in>();
  if (in.offset > kOffsetMax) co_return fail(Errc::invalid_argument, "read: offset beyond every file");
  const u64 length = std::min(in.size, context.options.io_bytes_max);
  const client::HandleId handle{in.fh};
  const bool is_direct = !detail::fills_pages(in);
  if (!is_direct) context.lookups.note_cached_read(request.node(), request.call().value);
  client::ReadResult got = co_await (is_direct ? context.fs.read_past_cache(handle, in.offset, length)
                                               : context.fs.read(handle, in.offset, length));
  Reply reply;
  // A full read says nothing about the size, and its pages stay locked until the reply.
  reply.bulk = got.size() == length && length >= kBulkRead && detail::spreads_requests(context.env);
  reply.pieces = std::move(got.pieces);
  co_return reply;
}

Task<Result<Reply>> write(Context& context, Request request) {
  const auto in = request.as<fuse_write_in>();
  if (request.data.size() < in.size)
    co_return fail(Errc::invalid_argument, "write: less data than announced");
  if (in.offset > kOffsetMax - in.size) co_return fail(Errc::file_too_big, "write: beyond the largest file");
  if ((in.write_flags & FUSE_WRITE_KILL_SUIDGID) != 0)
    co_await drop_set_id(context, request, request.node(), RootKeepsSetId::no);
  Buffer data = request.data.slice(0, in.size);
  // The kernel may have an old idea of where the file ends. But a write-back of its pages says where the
  // bytes belong.
  const bool of_pages = (in.write_flags & FUSE_WRITE_CACHE) != 0;
  const bool append = (in.flags & O_APPEND) != 0 && !of_pages;
  std::optional<detail::DirectAppends::Turn> turn;
  // A write through the page cache comes in order. It may hold a page's lock, for which a turn's owner waits.
  const bool is_direct_io = (in.flags & O_DIRECT) != 0 || (in.write_flags & FUSE_WRITE_LOCKOWNER) != 0 ||
                            context.fs.is_past_cache(client::HandleId{in.fh});
  if (append && is_direct_io &&
      ((in.flags & O_DIRECT) != 0 || in.size > context.options.io_bytes_max / 2 ||
       context.direct_appends.any_under_way(request.node()))) {
    const client::Inode now = co_await context.fs.get_attributes(request.node());
    turn.emplace(co_await context.direct_appends.turn(request.node(), in.offset, in.size, now.size));
  }
  // The client notices only the reads that reach it after this write: PendingWrites.
  const bool is_overtaken = !is_direct_io && !of_pages && detail::spreads_requests(context.env) &&
                            context.lookups.is_overtaken_by_read(request.node(), request.call().value);
  co_await context.fs.write(client::HandleId{in.fh}, in.offset, std::move(data), append, of_pages,
                            request.call());
  if (is_overtaken) context.fs.changed_past_kernel(request.node());
  // After a write past its pages (files.cpp) the kernel leaves it to us to make the bytes durable.
  const bool is_direct = context.passthrough && context.passthrough->is_retired(request.header.nodeid);
  if ((in.flags & O_DSYNC) != 0 && (is_direct || context.fs.is_past_cache(client::HandleId{in.fh})))
    co_await context.fs.fsync(client::HandleId{in.fh});
  fuse_write_out out{};
  out.size = in.size;
  co_return Reply::of(out);
}

Task<Result<Reply>> lseek(Context& context, Request request) {
  const auto in = request.as<fuse_lseek_in>();
  if (in.whence != SEEK_DATA && in.whence != SEEK_HOLE)
    co_return fail(Errc::invalid_argument, "lseek: the kernel asks for data and holes only");
  if (in.offset > kOffsetMax) co_return Reply::with_error(ENXIO);
  const auto target = in.whence == SEEK_DATA ? client::SeekTarget::data : client::SeekTarget::hole;
  const Result<u64> found = co_await context.fs.seek(client::HandleId{in.fh}, in.offset, target).result();
  if (!found && found.error().code == Errc::no_data) co_return Reply::with_error(ENXIO);
  if (!found) co_return fail(found.error());
  fuse_lseek_out out{};
  out.offset = *found;
  co_return Reply::of(out);
}

Task<Result<Reply>> fallocate(Context& context, Request request) {
  const auto in = request.as<fuse_fallocate_in>();
  if (in.offset > kOffsetMax || in.length > kOffsetMax - in.offset)
    co_return fail(Errc::file_too_big, "fallocate: beyond the largest file");
  client::AllocateRequest allocate;
  allocate.call = request.call();
  allocate.offset = in.offset;
  allocate.length = in.length;
  allocate.keep_size = (in.mode & FALLOC_FL_KEEP_SIZE) != 0;
  switch (in.mode & ~u32{FALLOC_FL_KEEP_SIZE}) {
    case 0:
      break;
    case FALLOC_FL_PUNCH_HOLE:
      allocate.mode = client::AllocateMode::punch_hole;
      break;
    case FALLOC_FL_ZERO_RANGE:
      allocate.mode = client::AllocateMode::zero_range;
      break;
    default:
      co_return fail(Errc::unsupported, "fallocate: collapsing and inserting ranges is not supported");
  }
  // For fallocate the kernel leaves this to us, and does not say whether the caller may keep the bits.
  co_await drop_set_id(context, request, request.node(), RootKeepsSetId::yes);
  co_await context.fs.allocate(client::HandleId{in.fh}, allocate);
  co_return Reply{};
}

Task<Result<Reply>> copy_file_range(Context& context, Request request) {
  const auto in = request.as<fuse_copy_file_range_in>();
  if (in.off_in > kOffsetMax || in.off_out > kOffsetMax ||
      in.len > kOffsetMax - std::max(in.off_in, in.off_out))
    co_return fail(Errc::invalid_argument, "copy_file_range: beyond the largest file");
  client::CopyRequest copy;
  copy.from = client::HandleId{in.fh_in};
  copy.from_offset = in.off_in;
  copy.to = client::HandleId{in.fh_out};
  copy.to_offset = in.off_out;
  // The answer has only 32 bits for the length.
  copy.length = std::min<u64>(in.len, 1u << 30);
  co_await drop_set_id(context, request, context.inode_of(in.nodeid_out), RootKeepsSetId::yes);
  const u64 copied = co_await context.fs.copy_range(copy);
  fuse_write_out out{};
  out.size = static_cast<u32>(copied);
  co_return Reply::of(out);
}

}  // namespace claudefs::access::fuse::verbs
