#include "access/fuse/detail/credentials.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <map>

#include "access/fuse/detail/newer.h"
#include "access/fuse/detail/permission_facts.h"
#include "base/mutant.h"
#include "meta/acl.h"
#include "meta/retention.h"
#include "meta/squash.h"

namespace claudefs::access::fuse::detail {
namespace {

struct InodeAccess {
  client::Inode inode;
  std::optional<std::string> acl;
  bool allows(const client::Caller& caller, meta::Access access) const {
    return meta::allows(inode, acl, caller, access);
  }
};

Task<Result<InodeAccess>> read_inode_access(client::FileSystem& fs, InodeId inode) {
  InodeAccess out;
  out.inode = co_await fs.get_attributes(inode);
  if ((out.inode.flags & meta::kHasAccessAcl) == 0) co_return out;
  const Result<Buffer> acl = co_await fs.get_xattr(inode, std::string(meta::kAccessAcl)).result();
  if (!acl && acl.error().code != Errc::no_data) co_return fail(acl.error());
  if (acl) out.acl = std::string(acl->text());
  co_return out;
}

void add_groups_of(const InodeAccess& access, client::Caller& caller) {
  caller.groups.push_back(access.inode.gid);
  if (const Result<meta::Acl> acl = meta::Acl::parse(access.acl.value_or("")))
    for (const meta::Acl::Entry& entry : acl->entries())
      if (entry.tag == meta::Acl::kGroup) caller.groups.push_back(entry.id);
}

bool is_created_by_root(const Request& request) {
  return request.substitute && request.substitute->uid != request.header.uid;
}

// The rights on its inode for which the kernel has checked this request.
meta::Access checked_access_of(const Request& request, const PermissionFacts& facts) {
  if (facts.creates || facts.removes_names || request.opcode() == FUSE_LINK)
    return meta::kMayWrite | meta::kMayExecute;
  if (request.opcode() == FUSE_LOOKUP)
    return request.names[0] == "." || request.names[0] == ".." ? 0 : meta::kMayExecute;
  if (request.opcode() == FUSE_OPENDIR) return meta::kMayRead;
  if (request.opcode() == FUSE_SETATTR)
    return (request.as<fuse_setattr_in>().valid & (FATTR_SIZE | FATTR_FH)) == FATTR_SIZE ? meta::kMayWrite
                                                                                         : 0;
  if (request.opcode() == FUSE_GETXATTR) return request.names[0].starts_with("user.") ? meta::kMayRead : 0;
  if (request.opcode() == FUSE_SETXATTR || request.opcode() == FUSE_REMOVEXATTR)
    return request.names[0].starts_with("user.") ? meta::kMayWrite : 0;
  if (request.opcode() != FUSE_OPEN) return 0;
  const u32 flags = request.as<fuse_open_in>().flags;
  if ((flags & kRunFlag) != 0) return meta::kMayExecute;
  const u32 mode = flags & O_ACCMODE;
  return (mode != O_WRONLY ? meta::kMayRead : 0) |
         (mode != O_RDONLY || (flags & O_TRUNC) != 0 ? meta::kMayWrite : 0);
}

// One request that the servers check.
class CheckedRequest {
 public:
  CheckedRequest(Context& context, Handler handler, Request request, const PermissionFacts& facts)
      : context_(context), handler_(handler), request_(std::move(request)), facts_(facts) {}
  Task<Result<Reply>> run();

 private:
  Task<Result<Reply>> run_as(std::optional<client::Caller> substitute);
  Task<Result<Reply>> run_as_caller();
  Task<Result<Reply>> run_opendir();
  Task<Result<Reply>> run_privileged(Error denial);
  Task<Result<Reply>> run_in_sticky_directory();
  Task<Result<client::Caller>> sticky_substitute();
  Task<Result<void>> check_squashed_search();
  Task<Result<int>> check_new_permissions(InodeId inode);
  Task<Result<client::Caller>> with_granting_groups();
  client::Caller privileged_caller(const Ownership& cached) const;
  Task<Result<bool>> can_skip_caller();
  Task<Result<bool>> is_current(InodeId inode, bool owner_matters);
  Task<Result<bool>> is_kernel_check_current();
  bool may_predate_owner_change(InodeId inode) const;

  bool may_act_as_root() const { return !context_.fs.options().squash_root && !context_.options.speaks_for; }
  bool is_squashed() const {
    const u32 uid = request_.header.uid;
    return (uid == 0 && context_.fs.options().squash_root) ||
           (uid != kNoCallerId && context_.options.speaks_for && !context_.options.speaks_for(uid));
  }
  bool may_be_sticky(InodeId directory) const {
    const std::optional<Ownership> cached = context_.ownership_of(directory);
    return !cached || (cached->mode & S_ISVTX) != 0;
  }
  // For a request with names, these are their directories, in the same order.
  std::vector<InodeId> inodes() const {
    if (!facts_.target_directory) return {request_.node()};
    return {request_.node(), context_.inode_of(*facts_.target_directory)};
  }

  Context& context_;
  Handler handler_;
  Request request_;
  PermissionFacts facts_;
  // By index of the name: the entries of sticky directories that the kernel has checked. Empty: absent.
  std::map<std::size_t, std::optional<client::Inode>> sticky_entries_;
};

Task<Result<Reply>> CheckedRequest::run() {
  if (!context_.options.kernel_checks_permissions) co_return co_await run_as_caller();
  for (const InodeId inode : inodes())
    if (context_.doubts_permissions(inode))
      if (const int error = co_await check_new_permissions(inode)) co_return Reply::with_error(error);
  if (is_squashed()) {
    co_await check_squashed_search();
    co_return co_await run_as(std::nullopt);
  }
  if (request_.opcode() == FUSE_OPENDIR) co_return co_await run_opendir();
  if (const std::optional<Ownership> cached = context_.ownership_of(request_.node());
      cached && co_await can_skip_caller()) {
    Result<Reply> outcome = co_await run_as(privileged_caller(*cached)).result();
    if (!is_denied(outcome)) co_return outcome;
  }
  Result<Reply> outcome = co_await run_as_caller().result();
  // Thread 0 is outside our PID namespace, so its groups are unknown. An ID mapping changes them, too.
  const bool groups_may_help = may_act_as_root() ? facts_.creates : request_.header.pid == 0;
  if (is_denied(outcome) && groups_may_help)
    outcome = co_await run_as(co_await with_granting_groups()).result();
  if (!is_denied(outcome) || !may_act_as_root()) co_return outcome;
  co_return co_await run_privileged(outcome.error());
}

// Linux checks with its old mode and owner if it has ignored the reply with the new ones. Returns an errno.
Task<Result<int>> CheckedRequest::check_new_permissions(InodeId inode) {
  constexpr std::size_t kMaxRetries = 4096;
  const meta::Access wanted = checked_access_of(request_, facts_);
  if (wanted == 0) co_return 0;
  const InodeAccess now = co_await read_inode_access(context_.fs, inode);
  const unsigned for_all = wanted * 0111U;
  if (!now.acl && (now.inode.mode & for_all) == for_all) co_return 0;
  const fuse_in_header& header = request_.header;
  const std::optional<ThreadIdentity> thread = context_.callers.identity_of(header.pid);
  KernelInode* const known = context_.kernel.find(inode);
  if (!thread || thread->has_capabilities) {
    // After ESTALE Linux looks the name up again, and that reply has the new permissions. It repeats no call
    // on a descriptor, so those whose IDs suffice must pass.
    const bool is_unchecked = known != nullptr && known->permissions.are_withheld();
    co_return is_unchecked && !now.allows(caller_of(context_, request_), wanted) ? ESTALE : 0;
  }
  (void)context_.callers.forget(header.pid, header.uid, header.gid);
  if (now.allows(caller_of(context_, request_), wanted)) co_return 0;
  if (known == nullptr || !known->permissions.are_in_doubt()) co_return ESTALE;
  // An ID mapping may give the caller rights that /proc does not show. Linux checks again after ESTALE, and
  // that check is right unless something has voided a reply since.
  auto retry = context_.permission_retries.extract({inode, header.pid});
  if (!retry) {
    if (context_.permission_retries.size() >= kMaxRetries) context_.permission_retries.clear();
    const bool revalidates =
        request_.opcode() == FUSE_LOOKUP && context_.dentries.find({inode, request_.names[0]}) != nullptr;
    context_.permission_retries[{inode, header.pid}] = {known->voidings, revalidates};
    co_return ESTALE;
  }
  if (std::exchange(retry.mapped().was_revalidation, false)) {
    context_.permission_retries.insert(std::move(retry));
    co_return ESTALE;
  }
  if (retry.mapped().voidings != known->voidings || known->is_updating ||
      known->permissions.differ_from(Ownership::of(now.inode)))
    co_return EACCES;
  known->permissions.confirm();
  co_return 0;
}

Task<Result<Reply>> CheckedRequest::run_as(std::optional<client::Caller> substitute) {
  Request attempt = request_;
  attempt.substitute = std::move(substitute);
  return handler_(context_, std::move(attempt));
}

Task<Result<Reply>> CheckedRequest::run_as_caller() {
  std::optional<client::Caller> member;
  // The kernel has cleared the set-group-ID bit of a chmod if the caller may not set it.
  const std::optional<Ownership> cached = context_.ownership_of(request_.node());
  if (facts_.sets_set_id && cached && context_.options.kernel_checks_permissions) {
    member = caller_of(context_, request_);
    member->groups.push_back(cached->gid);
  }
  Result<Reply> outcome = co_await run_as(member).result();
  // The caller may have joined another group since we read its groups.
  const fuse_in_header& header = request_.header;
  if (is_denied(outcome) && context_.callers.forget(header.pid, header.uid, header.gid))
    outcome = co_await run_as(std::nullopt).result();
  co_return outcome;
}

// The servers check only at the first read, which is too late to try other credentials.
Task<Result<Reply>> CheckedRequest::run_opendir() {
  if (may_act_as_root()) co_return co_await run_as(client::Caller());
  client::Caller caller = caller_of(context_, request_);
  if (request_.header.pid == 0) {
    const InodeAccess directory = co_await read_inode_access(context_.fs, request_.node());
    if (!directory.allows(caller, meta::kMayRead)) add_groups_of(directory, caller);
  }
  co_return co_await run_as(std::move(caller));
}

// The kernel has allowed what the servers deny. Either the caller has rights that we cannot see, or the
// kernel has used stale attributes.
Task<Result<Reply>> CheckedRequest::run_privileged(Error denial) {
  const client::Inode inode = co_await context_.fs.get_attributes(request_.node());
  const bool is_checked = co_await is_kernel_check_current();
  if (is_checked || CFS_MUTANT(fuse_trusts_stale_owner)) {
    if (!sticky_entries_.empty() && !CFS_MUTANT(fuse_sticky_retry_as_root))
      co_return co_await run_in_sticky_directory();
    co_return co_await run_as(privileged_caller(Ownership::of(inode)));
  }
  const std::optional<ThreadIdentity> thread = context_.callers.identity_of(request_.header.pid);
  if (thread && !thread->has_capabilities) co_return fail(std::move(denial));
  co_return Reply::with_error(ESTALE);  // Linux refreshes the path and checks again
}

// Another mount may put another user's file under a checked name before the request reaches the shard.
Task<Result<Reply>> CheckedRequest::run_in_sticky_directory() {
  const bool exchanges =
      request_.opcode() == FUSE_RENAME2 && (request_.as<fuse_rename2_in>().flags & RENAME_EXCHANGE) != 0;
  for (const auto& [index, entry] : sticky_entries_) {
    if (!entry && (index == 0 || exchanges)) co_return fail(Errc::not_found);
    if (index + 1 == request_.names.size()) request_.checked_victim = entry ? entry->id : InodeId{};
  }
  Result<Reply> outcome = co_await run_as(co_await sticky_substitute()).result();
  const auto is_protected = [](const auto& each) { return each.second && meta::is_protected(*each.second); };
  if (is_denied(outcome) && std::ranges::any_of(sticky_entries_, is_protected)) co_return outcome;
  if (is_denied(outcome) || (!outcome && outcome.error().code == Errc::exists))
    co_return Reply::with_error(ESTALE);
  co_return outcome;
}

// The owner of an entry, for whom the shard checks the sticky bit atomically. Root only if no such owner may
// make the change.
Task<Result<client::Caller>> CheckedRequest::sticky_substitute() {
  std::vector<InodeAccess> directories, moved;
  for (const InodeId inode : inodes()) directories.push_back(co_await read_inode_access(context_.fs, inode));
  // Moving a directory to another parent needs write permission on it.
  if (directories.front().inode.id != directories.back().inode.id)
    for (std::size_t i = 0; i < directories.size(); ++i) {
      const Result<client::Inode> named =
          co_await context_.fs.lookup(directories[i].inode.id, request_.names[i]).result();
      const client::Inode* entry = named ? &*named : nullptr;
      if (const auto checked = sticky_entries_.find(i); checked != sticky_entries_.end())
        entry = checked->second ? &*checked->second : nullptr;
      if (entry != nullptr && entry->type == client::FileType::directory)
        moved.push_back(co_await read_inode_access(context_.fs, entry->id));
    }
  const auto is_allowed = [&](const client::Caller& caller) {
    for (const auto& [index, entry] : sticky_entries_)
      if (entry && entry->uid != caller.uid && directories[index].inode.uid != caller.uid) return false;
    return std::ranges::all_of(directories,
                               [&](const InodeAccess& each) {
                                 return each.allows(caller, meta::kMayWrite | meta::kMayExecute);
                               }) &&
           std::ranges::all_of(moved,
                               [&](const InodeAccess& each) { return each.allows(caller, meta::kMayWrite); });
  };
  for (const auto& [index, entry] : sticky_entries_) {
    if (!entry) continue;
    client::Caller owner{entry->uid, entry->gid, {}};
    if (is_allowed(owner)) co_return owner;
    for (const InodeAccess& directory : directories) add_groups_of(directory, owner);
    if (is_allowed(owner)) co_return owner;
  }
  co_return client::Caller();
}

// The kernel does not know that this caller is nobody, and cached names never reach the servers' check.
Task<Result<void>> CheckedRequest::check_squashed_search() {
  std::vector<Place> places;
  if (request_.opcode() == FUSE_LOOKUP && request_.names[0] != "." && request_.names[0] != "..")
    places.push_back({request_.node(), request_.names[0]});
  if (request_.opcode() == FUSE_OPEN || request_.opcode() == FUSE_OPENDIR)
    places = context_.dentries.places_of(request_.node());
  if (places.empty()) co_return Result<void>();
  const client::Caller nobody{meta::kNobody, meta::kNobody, {}};
  for (const Place& place : places) {
    const Result<InodeAccess> parent = co_await read_inode_access(context_.fs, place.parent).result();
    if (!parent || parent->allows(nobody, meta::kMayExecute)) co_return Result<void>();
  }
  co_return fail(Errc::access_denied, "a squashed user may not search this directory");
}

// Adds every group through which the kernel may have granted the request.
Task<Result<client::Caller>> CheckedRequest::with_granting_groups() {
  client::Caller caller = caller_of(context_, request_);
  if (facts_.new_gid) caller.groups.push_back(*facts_.new_gid);
  std::vector<InodeId> involved = inodes();
  // Moving a directory needs write permission on it.
  for (std::size_t i = 0; facts_.target_directory && i < request_.names.size(); ++i)
    if (const Dentry* named = context_.dentries.find({involved[i], request_.names[i]}))
      involved.push_back(named->inode);
  for (const InodeId inode : involved) add_groups_of(co_await read_inode_access(context_.fs, inode), caller);
  co_return caller;
}

// Prefers the owner to root: the servers then deny the change atomically if the owner is another by now.
client::Caller CheckedRequest::privileged_caller(const Ownership& cached) const {
  if (facts_.creates) return {0, request_.header.gid, {}};
  if (!facts_.needs_owner || facts_.new_uid.value_or(cached.uid) != cached.uid) return {};
  return {cached.uid, cached.gid, {facts_.new_gid.value_or(cached.gid)}};
}

// A request without a uid costs a read of /proc. That is needless where the kernel's check is conclusive.
Task<Result<bool>> CheckedRequest::can_skip_caller() {
  if (request_.header.uid != kNoCallerId || !may_act_as_root() || facts_.creates) co_return false;
  // The change feed and the audit log would name the substitute.
  if (context_.fs.mounted_volume().has_feed && request_.opcode() != FUSE_LOOKUP) co_return false;
  const Ownership cached = context_.ownership_of(request_.node()).value_or(Ownership());
  if (facts_.sets_set_id || (facts_.may_clear_set_gid && (cached.mode & S_ISGID) != 0)) co_return false;
  if (facts_.removes_names)
    co_return std::ranges::none_of(inodes(), [this](InodeId directory) { return may_be_sticky(directory); });
  if (facts_.needs_owner && may_predate_owner_change(request_.node())) co_return false;
  if (facts_.new_uid.value_or(cached.uid) == cached.uid) co_return true;
  co_return co_await is_current(request_.node(), false);
}

bool CheckedRequest::may_predate_owner_change(InodeId inode) const {
  const KernelInode* const known = context_.kernel.find(inode);
  const std::optional<u32> thread =
      known != nullptr ? known->permissions.new_owner_seen_by(context_.env.now()) : std::nullopt;
  if (!thread) return false;
  // Threads outside our PID namespace all look alike. They pass only with changes that the previous owner
  // could have made just before the chown, to the same effect.
  return *thread != request_.header.pid || (*thread == 0 && (facts_.sets_set_id || facts_.new_uid));
}

Task<Result<bool>> CheckedRequest::is_current(InodeId inode, bool owner_matters) {
  const std::optional<Ownership> cached = context_.ownership_of(inode);
  if (owner_matters && may_predate_owner_change(inode)) {
    context_.kernel.row(inode).permissions.on_inode_locked();
    co_return false;
  }
  const client::Inode now = co_await context_.fs.get_attributes(inode);
  // Only an inode that the mount's previous process gave to the kernel is unknown. The kernel may still
  // have its former owner.
  if (!cached) co_return !owner_matters;
  // Linux does not refresh the mode for checks that ignore it, and a write or a new ACL may have changed it.
  const bool ignores_mode = owner_matters || facts_.needs_owner || facts_.needs_capability;
  co_return cached->uid == now.uid && cached->gid == now.gid && (ignores_mode || cached->mode == now.mode);
}

Task<Result<bool>> CheckedRequest::is_kernel_check_current() {
  const std::vector<InodeId> checked = inodes();
  for (std::size_t i = 0; i < checked.size(); ++i) {
    if (!co_await is_current(checked[i], facts_.needs_owner)) co_return false;
    if (!facts_.removes_names || !may_be_sticky(checked[i])) continue;
    const Result<client::Inode> named = co_await context_.fs.lookup(checked[i], request_.names[i]).result();
    sticky_entries_[i] = named ? std::optional(*named) : std::nullopt;
    if (!named && named.error().code == Errc::not_found) continue;
    const Dentry* cached = context_.dentries.find({checked[i], request_.names[i]});
    if (!named || cached == nullptr || cached->inode != named->id) co_return false;
    if (!co_await is_current(named->id, true)) co_return false;
  }
  co_return true;
}

Task<Result<Reply>> run_checked(CheckedRequest request) { co_return co_await request.run(); }

}  // namespace

bool is_denied(const Result<Reply>& outcome) {
  return !outcome &&
         (outcome.error().code == Errc::access_denied || outcome.error().code == Errc::not_permitted);
}

Task<Result<Reply>> run_with_credentials(Context& context, Handler handler, Request request) {
  const PermissionFacts facts = permission_facts(request);
  const bool is_root = request.header.uid == 0 && !context.fs.options().squash_root;
  if (!facts.is_checked || is_root) return handler(context, std::move(request));
  return run_checked(CheckedRequest(context, handler, std::move(request), facts));
}

client::NewNode new_node_of(Context& context, const Request& request, u32 mode, u32 umask) {
  client::NewNode node;
  node.parent = request.node();
  if (request.opcode() != kTmpfile) node.name = request.names[0];
  // The inode must not be set-user-ID while root owns it.
  node.mode = static_cast<u16>(mode & (is_created_by_root(request) ? 01777 : 07777));
  node.umask = static_cast<u16>(umask & 0777);
  node.caller = caller_of(context, request);
  node.call = request.call();
  return node;
}

Task<Result<client::Inode>> assign_to_creator(Context& context, const Request& request, client::Inode inode,
                                              u32 mode) {
  bool is_roots = is_created_by_root(request);
  if (const auto earlier = request.is_resent() ? context.fs.earlier_call(request.call()) : std::nullopt)
    is_roots = earlier->created_as == 0u && inode.uid == 0 && request.header.uid != 0;
  if (!is_roots) co_return inode;
  client::AttributeChange change;
  change.uid = request.header.uid;
  const u32 set_id = mode & (inode.gid == request.header.gid ? S_ISUID | S_ISGID : S_ISUID);
  if (set_id != 0) change.mode = static_cast<u16>(inode.mode | set_id);
  Result<client::Inode> assigned = co_await context.fs.set_attributes(inode.id, change).result();
  if (assigned || request.opcode() == kTmpfile) co_return assigned;
  if (inode.type == client::FileType::directory)
    (void)co_await context.fs.remove_directory(request.node(), request.names[0], change.caller).result();
  else
    (void)co_await context.fs.unlink(request.node(), request.names[0], change.caller).result();
  co_return assigned;
}

}  // namespace claudefs::access::fuse::detail
