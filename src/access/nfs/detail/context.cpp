#include "access/nfs/detail/context.h"

#include "base/log.h"
#include "base/mutant.h"
#include "client/proxy.h"
#include "meta/acl.h"

namespace claudefs::access::nfs::detail {

Task<Result<Target>> Context::find(Buffer handle, const Call& call) const {
  const std::optional<FileHandle> read = handles.read(handle);
  if (!read) co_return fail(Errc::wrong_cluster, "no server of this cluster made the file handle");
  Target out;
  out.share = co_await exports.find(read->volume, read->root, call.peer);
  if (!out.share->takes(call.who.by) && !CFS_MUTANT(nfs_weak_call_gets_in))
    co_return fail(Errc::access_denied, "the export needs other security");
  co_await check_port(*out.share, call);
  if (proxy_of && read->in_snapshot) co_return client::needs_main();
  if (proxy_of) out.proxy = co_await proxy_of(out.share->files);
  const InodeId inode = read->in_snapshot ? out.files().id_in_snapshot(*read->in_snapshot) : read->inode;
  out.inode = co_await out.reads().get_attributes(inode);
  if (proxy_of && out.inode.nlink == 0) co_return client::needs_main();
  // A file that was removed can be used while it is open.
  const bool is_removed = out.inode.nlink == 0 && !open.has(out.files(), inode);
  if (generation_of(out.inode) != read->generation || is_removed)
    co_return fail(Errc::stale, "the file is gone");
  out.caller = out.share->caller_of(call.who.known, {call.who.uid, call.who.gid, call.who.groups});
  co_return out;
}

Result<void> Context::check_port(const Share& share, const Call& call) const {
  if (call.reserved_port || call.who.by != meta::Security::sys ||
      share.options.ports != meta::ClientPorts::reserved)
    return {};
  if (env.now() >= next_port_warning_) {
    next_port_warning_ = env.now() + std::chrono::seconds(10);
    log::warn("nfs", "request from an unprivileged port refused; see export add --client-ports",
              {log::kv("client", call.peer), log::kv("export", path_of(share.rule))});
  }
  return fail(Errc::access_denied, "the export requires a source port below 1024");
}

void Context::note_refused_reclaim(const std::string& client, InodeId inode) {
  ++reclaims_refused;
  log::warn("nfs", "reclaim refused: the client has lost its lock",
            {log::kv("client", client), log::kv("inode", inode)});
}

Task<Result<bool>> Context::shares_allow(const Target& target, u8 access) const {
  if (!meta::may_deny(target.inode, access)) co_return true;
  const client::ShareReservation none{.access = access};
  co_return co_await target.files().reserve_share(target.inode.id, none);
}

Task<Result<void>> Context::check_shares(const Target& target, const Call& call, u8 access) const {
  if (target.proxy != nullptr && meta::may_deny(target.inode, access)) co_return client::needs_main();
  if (!meta::may_deny(target.inode, access) ||
      nlm_shares.contains({&target.files(), target.inode.id, call.peer}))
    co_return Result<void>();
  if (co_await shares_allow(target, access)) co_return Result<void>();
  co_return fail(Errc::access_denied, "another client has the file open and denies this access");
}

Result<SharePtr> Context::share_of(const Buffer& handle, const Call& call) const {
  const std::optional<FileHandle> read = handles.read(handle);
  if (!read) return fail(Errc::wrong_cluster, "no server of this cluster made the file handle");
  return exports.find(read->volume, read->root, call.peer);
}

bool Context::is_too_weak(const Buffer& handle, const Call& call) const {
  const Result<SharePtr> share = share_of(handle, call);
  return share && !(*share)->takes(call.who.by);
}

// With an ACL the group bits are its mask, so the mode alone could allow too much.
Task<Result<bool>> Context::may(const Target& target, meta::Access want) const {
  if ((target.inode.flags & meta::kHasAccessAcl) == 0)
    co_return meta::allows(target.inode, std::nullopt, target.caller, want);
  const Result<Buffer> list =
      co_await target.reads().get_xattr(target.inode.id, std::string(meta::kAccessAcl)).result();
  if (list) co_return meta::allows(target.inode, std::string(list->text()), target.caller, want);
  if (list.error().code != Errc::no_data) co_return fail(list.error());
  const client::Inode without_list = co_await target.reads().get_attributes(target.inode.id);
  co_return meta::allows(without_list, std::nullopt, target.caller, want);
}

Task<Result<void>> Context::check(const Target& target, meta::Access want) const {
  const bool allowed = co_await may(target, want);
  if (!allowed) co_return fail(Errc::access_denied);
  co_return Result<void>();
}

Task<Result<void>> Context::check_content(const Target& target, meta::Access want) const {
  if (target.inode.type != client::FileType::regular)
    co_return fail(target.inode.type == client::FileType::directory ? Errc::is_directory
                                                                    : Errc::invalid_argument);
  if (target.caller.uid == target.inode.uid) co_return Result<void>();
  const Result<void> allowed = co_await check(target, want).result();
  // A program is read by who may run it.
  if (allowed || allowed.error().code != Errc::access_denied || want != meta::kMayRead) co_return allowed;
  co_return co_await check(target, meta::kMayExecute).result();
}

Task<Result<client::ReadResult>> Context::read_content(const Target& target, u64 offset, u64 length) {
  if (target.proxy != nullptr)
    co_return co_await target.proxy->read_unopened(target.inode.id, offset, length).result();
  const OpenFiles::Use file = co_await open.get_for(target.caller, target.files(), target.inode.id, false);
  co_return co_await target.files().read(file.handle(), offset, length).result();
}

Result<void> Context::check_writable(const Target& target) const {
  if (target.share->rule.read_only) return fail(Errc::read_only, "the export is read-only");
  if (client::is_in_snapshot(target.inode.id)) return fail(Errc::read_only, "a snapshot cannot be changed");
  return {};
}

}  // namespace claudefs::access::nfs::detail
