#include "access/fuse/verbs/verbs.h"

namespace claudefs::access::fuse::verbs {
namespace {

// Flags of renameat2(2).
constexpr u32 kNoReplace = 1;
constexpr u32 kExchange = 2;
constexpr u32 kWhiteout = 4;

// With names=fast a change is answered before the shard could check its precondition.
InodeId precondition_of(const Context& context, const Request& request) {
  const client::NameSync names = context.fs.options().names.value_or(context.fs.volume().policy.names);
  return names == client::NameSync::sync ? request.checked_victim.value_or(InodeId{}) : InodeId{};
}

Task<Result<Reply>> do_rename(Context& context, Request request, InodeId new_parent, meta::RenameMode mode,
                              bool whiteout = false) {
  client::RenameRequest rename;
  rename.old_parent = request.node();
  rename.old_name = std::move(request.names[0]);
  rename.new_parent = new_parent;
  rename.new_name = std::move(request.names[1]);
  const bool expects_no_target = mode == meta::RenameMode::replace && request.checked_victim == InodeId{};
  rename.mode = expects_no_target ? meta::RenameMode::no_replace : mode;
  rename.if_target = precondition_of(context, request);
  rename.whiteout = whiteout;
  rename.call = request.call();
  rename.caller = caller_of(context, request);
  const detail::Place from{rename.old_parent, rename.old_name};
  const detail::Place to{rename.new_parent, rename.new_name};
  const bool exchange = mode == meta::RenameMode::exchange;
  std::vector moves(1, context.renamed.begin_move({from, to, rename.caller, request.header.pid}));
  if (exchange) moves.push_back(context.renamed.begin_move({to, from, rename.caller, request.header.pid}));
  const Result<void> renamed = co_await context.fs.rename(std::move(rename)).result();
  if (renamed) {
    context.places.moved(from, to, exchange);
    context.dentries.rename(from, to, exchange, context.env.now());
  }
  context.renamed.end_rename(moves, renamed.has_value());
  if (!renamed) co_return fail(renamed.error());
  co_return Reply{};
}

}  // namespace

Task<Result<Reply>> unlink(Context& context, Request request) {
  const client::Caller caller = caller_of(context, request);
  co_await context.fs.unlink(request.node(), request.names[0], caller, precondition_of(context, request), {},
                             request.call());
  context.dentries.remove({request.node(), request.names[0]});
  context.renamed.remove({request.node(), request.names[0]});
  co_return Reply{};
}

Task<Result<Reply>> rmdir(Context& context, Request request) {
  const client::Caller caller = caller_of(context, request);
  co_await context.fs.remove_directory(request.node(), request.names[0], caller, {}, request.call());
  context.dentries.remove({request.node(), request.names[0]});
  context.renamed.remove({request.node(), request.names[0]});
  co_return Reply{};
}

Task<Result<Reply>> rename(Context& context, Request request) {
  const InodeId new_parent = context.inode_of(request.as<fuse_rename_in>().newdir);
  return do_rename(context, std::move(request), new_parent, meta::RenameMode::replace);
}

Task<Result<Reply>> rename2(Context& context, Request request) {
  const auto in = request.as<fuse_rename2_in>();
  meta::RenameMode mode = meta::RenameMode::replace;
  const u32 how = in.flags & ~kWhiteout;
  const bool whiteout = (in.flags & kWhiteout) != 0;
  if (how == kNoReplace)
    mode = meta::RenameMode::no_replace;
  else if (how == kExchange && !whiteout)
    mode = meta::RenameMode::exchange;
  else if (how != 0)
    co_return fail(Errc::invalid_argument, "rename: unknown flags");
  co_return co_await do_rename(context, std::move(request), context.inode_of(in.newdir), mode, whiteout);
}

}  // namespace claudefs::access::fuse::verbs
