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
  const Transfer at{request.node(), client::HandleId{in.fh}, in.offset, request.call()};
  auto step = detail::fills_pages(in) ? context.kernel.read_pages(at, length)
                                      : context.kernel.read_direct(at, length);
  client::ReadResult got = co_await std::move(step);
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
  const Transfer at{request.node(), client::HandleId{in.fh}, in.offset, request.call()};
  const bool append = (in.flags & O_APPEND) != 0;
  const bool is_direct_handle =
      context.fs.caching().is_direct(at.handle) ||
      (context.passthrough && context.passthrough->is_retired(request.header.nodeid));
  if ((in.write_flags & FUSE_WRITE_CACHE) != 0) {
    co_await context.kernel.write_back(at, std::move(data));
  } else if ((in.write_flags & FUSE_WRITE_LOCKOWNER) == 0 && !is_direct_handle) {
    co_await context.kernel.write_cached(at, std::move(data), append);
  } else {
    std::optional<detail::DirectAppends::Turn> turn;
    if (append && ((in.flags & O_DIRECT) != 0 || in.size > context.options.io_bytes_max / 2 ||
                   context.direct_appends.any_under_way(at.inode))) {
      const client::Inode now = co_await context.fs.get_attributes(at.inode);
      turn.emplace(co_await context.direct_appends.turn(at.inode, in.offset, in.size, now.size));
    }
    co_await context.kernel.write_direct(at, std::move(data), append);
    // Linux syncs only the writes of cached descriptors.
    if ((in.flags & O_DSYNC) != 0 && is_direct_handle) co_await context.fs.fsync(at.handle);
  }
  co_return Reply::of(fuse_write_out{.size = in.size});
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
  co_await context.kernel.allocate(request.node(), client::HandleId{in.fh}, allocate);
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
  const u64 copied = co_await context.kernel.copy_range(context.inode_of(in.nodeid_out), copy);
  fuse_write_out out{};
  out.size = static_cast<u32>(copied);
  co_return Reply::of(out);
}

}  // namespace claudefs::access::fuse::verbs
