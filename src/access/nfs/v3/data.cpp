#include <algorithm>

#include "access/nfs/v3/verbs.h"

namespace claudefs::access::nfs::v3 {
namespace {

constexpr u64 kOffsetMost = static_cast<u64>(INT64_MAX);
constexpr u32 kBytesMost = 1 << 20;

}  // namespace

Told read(Context& context, Asked<Read> asked) {
  const Target& target = asked.target;
  co_await context.check_content(target, meta::kMayRead);
  co_await context.check_shares(target, asked.call, meta::kShareRead);
  if (asked.args.offset > kOffsetMost) co_return fail(Errc::invalid_argument);
  const u64 length = std::min(asked.args.count, kBytesMost);
  client::ReadResult got = co_await context.read_content(target, asked.args.offset, length);
  const Result<client::Inode> inode = co_await target.reads().get_attributes(target.inode.id).result();
  const std::optional<Attributes> now =
      inode ? attributes_of(Target{target.share, *inode, {}}) : std::nullopt;
  const u64 end = asked.args.offset + got.size();
  context.open.traffic.read += got.size();
  XdrWriter out = success();
  out.put(now);
  out.put(static_cast<u32>(got.size()));
  out.put(end >= (now ? now->size : target.inode.size));
  out.attach(std::move(got.pieces));
  co_return out;
}

Told write(Context& context, Asked<Write> asked) {
  const Target& target = asked.target;
  co_await context.check_writable(target);
  co_await context.check_content(target, meta::kMayWrite);
  co_await context.check_shares(target, asked.call, meta::kShareWrite);
  const u64 length = std::min<u64>(asked.args.count, asked.args.data.size());
  if (asked.args.offset > kOffsetMost - length) co_return fail(Errc::file_too_big);
  const detail::OpenFiles::Use open =
      co_await context.open.get_for(target.caller, target.files(), target.inode.id, true);
  // Content that is lost from now on must show in the verifier of the commit.
  const u64 verifier = context.write_verifier(target.files());
  co_await detail::drop_privileges(target);
  target.files().set_writer(open.handle(), target.caller.uid);
  if (length != 0)
    co_await target.files().write(open.handle(), asked.args.offset, asked.args.data.slice(0, length));
  context.open.traffic.written += length;
  const bool durable = asked.args.stable != Stable::unstable;
  if (durable) co_await context.open.sync_write(target.files(), open.handle());
  XdrWriter out = success();
  out.put(co_await changed(target.share, target.inode.id));
  out.put(static_cast<u32>(length));
  out.put(durable ? Stable::file : Stable::unstable);
  out.put(detail::verifier_of(verifier));
  co_return out;
}

Told commit(Context& context, Asked<Commit> asked) {
  const Target& target = asked.target;
  // If something was lost, the verifier is another one now, and the client writes it again.
  co_await context.open.sync(target.files(), target.inode.id);
  XdrWriter out = success();
  out.put(co_await changed(target.share, target.inode.id));
  out.put(detail::verifier_of(context.write_verifier(target.files())));
  co_return out;
}

}  // namespace claudefs::access::nfs::v3
