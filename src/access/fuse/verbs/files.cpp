#include <fcntl.h>

#include <cerrno>

#include "access/fuse/detail/credentials.h"
#include "access/fuse/detail/newer.h"
#include "access/fuse/smb_ioctl.h"
#include "access/fuse/verbs/verbs.h"
#include "meta/retention.h"

namespace claudefs::access::fuse::verbs {
namespace {

client::OpenFlags flags_of(const Context& context, u32 flags, u32 open_flags) {
  client::OpenFlags out;
  const u32 mode = flags & O_ACCMODE;
  out.read = mode != O_WRONLY;
  out.write = mode != O_RDONLY;
  out.truncate = (flags & O_TRUNC) != 0;
  out.clear_set_id = (open_flags & FUSE_OPEN_KILL_SUIDGID) != 0;
  out.keep_access_time = (flags & O_NOATIME) != 0;
  out.defer_share_check = (flags & CLAUDEFS_O_DEFER_SHARE_CHECK) != 0;
  out.execute = (flags & detail::kRunFlag) != 0;
  out.past_cache = out.write && detail::opens_direct(context, flags, true);
  return out;
}

fuse_open_out open_out_of(const Context& context, const client::Opened& opened,
                          const client::OpenFlags& flags, u32 kernel_flags) {
  fuse_open_out out{};
  out.fh = opened.handle.value;
  // Without FOPEN_KEEP_CACHE the kernel drops its pages of the file. That is needed if another client has
  // written to it.
  out.open_flags = opened.keep_cache ? FOPEN_KEEP_CACHE : 0;
  if (flags.write ? flags.past_cache : detail::opens_direct(context, kernel_flags, opened.is_being_written))
    out.open_flags |= FOPEN_DIRECT_IO;
  return out;
}

Task<void> close_unused(Context& context, client::Opened file) {
  (void)co_await context.fs.release(file.handle).result();
  context.kernel.after_release(file.inode.id);
}

// Linux does not know the flag of an append-only file on FUSE.
Task<Result<client::Opened>> open_existing(Context& context, InodeId inode, client::OpenFlags flags,
                                           u32 kernel_flags) {
  const bool may_overwrite = flags.write && (kernel_flags & O_APPEND) == 0;
  flags.has_retained_content = context.kernel.has_retained_pages(inode);
  client::Opened opened = co_await context.fs.open(inode, flags);
  if (may_overwrite && meta::is_protected(opened.inode)) {
    co_await close_unused(context, opened);
    co_return meta::write_protected(opened.inode);
  }
  co_await context.kernel.after_open(opened, std::move(flags));
  // It may have waited.
  if (const auto file = context.fs.caching().open_file(inode)) opened.inode = file->attributes;
  co_return opened;
}

Task<Reply> retry_open(Context& context, client::Opened unused) {
  co_await close_unused(context, std::move(unused));
  co_return Reply::with_error(ESTALE);
}

Task<Result<Reply>> created_reply(Context& context, const Request& request, std::string name,
                                  client::Opened file, client::OpenFlags flags) {
  const Result<client::Inode> inode =
      co_await assign_to_creator(context, request, file.inode, request.as<fuse_create_in>().mode).result();
  if (!inode) {
    co_await close_unused(context, file);
    co_return fail(inode.error());
  }
  if (context.passthrough && !context.passthrough->created(file))
    co_return co_await retry_open(context, file);
  Reply reply = entry_reply(context, request.node(), name, *inode);
  reply.add(open_out_of(context, file, flags, request.as<fuse_create_in>().flags));
  reply.opened_file = file.handle;
  reply.opened_inode = inode->id;
  context.rollbacks.note_flags(inode->id, file.handle.value, request.as<fuse_create_in>().flags);
  co_return reply;
}

}  // namespace

Task<Result<Reply>> open(Context& context, Request request) {
  const auto in = request.as<fuse_open_in>();
  client::OpenFlags flags = flags_of(context, in.flags, in.open_flags);
  flags.caller = caller_of(context, request);
  flags.call = request.call();
  if (context.passthrough && context.passthrough->redirects_writer(request, flags))
    co_return Reply::with_error(ESTALE);
  Result<client::Opened> tried = co_await open_existing(context, request.node(), flags, in.flags).result();
  // After access_denied, the request may run again with other credentials.
  if (!tried && tried.error().code != Errc::access_denied && context.passthrough)
    context.passthrough->end_retry(request);
  const client::Opened opened = co_await std::move(tried);
  std::optional<fuse_open_out> out = open_out_of(context, opened, flags, in.flags);
  if (context.passthrough) out = co_await context.passthrough->open(request, flags, opened, *out);
  if (!out) co_return co_await retry_open(context, opened);
  Reply reply = Reply::of(*out);
  reply.opened_file = opened.handle;
  reply.opened_inode = request.node();
  context.rollbacks.note_flags(request.node(), opened.handle.value, in.flags);
  co_return reply;
}

Task<Result<Reply>> create(Context& context, Request request) {
  const auto in = request.as<fuse_create_in>();
  client::OpenFlags flags = flags_of(context, in.flags, in.open_flags);
  const client::NewNode node = new_node_of(context, request, in.mode, in.umask);
  flags.caller = node.caller;
  flags.call = node.call;
  for (;;) {
    Result<client::Opened> made = co_await context.fs.create_file(node, flags).result();
    if (made)
      co_await context.kernel.after_open(
          *made, {.read = flags.read, .write = flags.write, .past_cache = flags.past_cache});
    if (!made && made.error().code == Errc::exists && (in.flags & O_EXCL) == 0) {
      // Another client made the file between the kernel's lookup and this request, so this is a plain open.
      // The kernel has not checked that, so substitute credentials must not be used for it.
      if (request.substitute) co_return Reply::with_error(ESTALE);
      const Result<client::Inode> present =
          co_await context.fs.lookup(node.parent, node.name, node.caller).result();
      if (!present && present.error().code == Errc::not_found) continue;  // it was removed again
      if (!present) co_return fail(present.error());
      if (present->type == client::FileType::directory) co_return fail(Errc::is_directory, node.name);
      // The kernel accepts only a regular file here. ESTALE makes it look the name up again, and then it
      // handles a link or a pipe correctly.
      if (present->type != client::FileType::regular) co_return Reply::with_error(ESTALE);
      made = co_await open_existing(context, present->id, flags, in.flags).result();
      if (!made && made.error().code == Errc::stale) continue;
    }
    if (!made) co_return fail(std::move(made.error()));
    co_return co_await created_reply(context, request, node.name, std::move(*made), flags);
  }
}

Task<Result<Reply>> tmpfile(Context& context, Request request) {
  const auto in = request.as<fuse_create_in>();
  client::OpenFlags flags = flags_of(context, in.flags, in.open_flags);
  flags.truncate = false;
  client::NewNode node = new_node_of(context, request, in.mode, in.umask);
  flags.caller = node.caller;
  flags.call = node.call;
  const bool linkable = (in.flags & O_EXCL) == 0;
  const client::Opened made = co_await context.fs.create_unnamed(std::move(node), flags, linkable);
  co_await context.kernel.after_open(made, flags);
  co_return co_await created_reply(context, request, "", made, flags);
}

Task<Result<Reply>> release(Context& context, Request request) {
  const auto in = request.as<fuse_release_in>();
  const client::HandleId handle{in.fh};
  if (context.passthrough) context.passthrough->release(handle);
  Result<void> released = co_await context.fs.release(handle).result();
  context.kernel.after_release(request.node());
  // Linux ignores this reply, and a write-back may have failed after the last close.
  if (!released && (in.flags & O_ACCMODE) != O_RDONLY) context.fs.report_at_sync(released.error());
  co_await std::move(released);
  co_return Reply{};
}

Task<Result<Reply>> flush(Context& context, Request request) {
  const auto in = request.as<fuse_flush_in>();
  // Release the locks even if the write-back fails, because the descriptor is closed.
  const Result<void> flushed = co_await context.fs.flush_inherited(client::HandleId{in.fh}).result();
  co_await context.fs.unlock_all(client::HandleId{in.fh}, in.lock_owner);
  if (!flushed) co_return fail(flushed.error());
  co_return Reply{};
}

Task<Result<Reply>> fsync(Context& context, Request request) {
  co_await context.fs.fsync(client::HandleId{request.as<fuse_fsync_in>().fh});
  co_return Reply{};
}

Task<Result<Reply>> syncfs(Context& context, Request) {
  co_await context.fs.sync_all();
  co_return Reply{};
}

}  // namespace claudefs::access::fuse::verbs
