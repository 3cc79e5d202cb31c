#include "client/detail/restore/attributes.h"

#include <fmt/format.h>

#include "meta/acl.h"
#include "meta/level.h"
#include "meta/removed_quotas.h"
#include "meta/xattr_limit.h"

namespace claudefs::client {
namespace {

using runtime::Task;

constexpr u16 kOwnerBits = 0700, kOthersSearch = 011;

std::string access_list_of(const AllAttributes& of) {
  const auto list = of.xattrs.find(std::string(meta::kAccessAcl));
  return list == of.xattrs.end() ? "" : list->second;
}

// Samba keeps its access control lists in the class `security`.
bool controls_access(std::string_view name) {
  return meta::is_acl_name(name) || name.starts_with("security.");
}

Task<Result<void>> give_xattr(const AttributeRestorer* to, InodeId inode, std::string name,
                              std::string value) {
  meta::RestoreXattr set{{inode, std::move(name), Buffer::copy_of(value), meta::XattrMode::set, to->caller}};
  const Result<void> done =
      co_await to->files.set_xattr(inode, set.name, set.value, set.mode, set.caller).result();
  if (done || done.error().code != Errc::no_space) co_return done;
  // It had more than an inode may get now.
  const bool is_set = (co_await to->router.call(inode.shard(), std::move(set)).result()).has_value();
  co_return is_set ? Result<void>() : done;
}

// The first thing that could not be restored. One that makes the inode stay private takes precedence.
class Shortfall {
 public:
  void note(const Result<void>& done, std::string_view what, bool stays_private) {
    if (done || is_private_ || (error_ && !stays_private)) return;
    is_private_ = stays_private;
    error_ = Error{done.error().code, fmt::format("{} was not restored{}: {}", what,
                                                  stays_private ? ", so only its owner has access" : "",
                                                  done.error().to_string())};
  }
  bool is_private() const { return is_private_; }
  Result<void> result() const { return error_ ? fail(*error_) : Result<void>(); }

 private:
  std::optional<Error> error_;
  bool is_private_ = false;
};

Task<Result<void>> give_owner(const AttributeRestorer* to, Inode now, Inode wanted) {
  AttributeChange change{.caller = to->caller};
  if (now.uid != wanted.uid) change.uid = wanted.uid;
  if (now.gid != wanted.gid) change.gid = wanted.gid;
  if (change.uid || change.gid) co_await to->files.set_attributes(now.id, change);
  co_return Result<void>();
}

}  // namespace

Task<Result<AllAttributes>> read_all_attributes(FileSystem* files, Inode inode, Caller caller) {
  AllAttributes all{std::move(inode), {}};
  for (const std::string& name : co_await files->list_xattrs(all.inode.id, caller))
    all.xattrs[name] = (co_await files->get_xattr(all.inode.id, name, caller)).text();
  co_return all;
}

bool has_same_access_list(const AllAttributes& one, const AllAttributes& other) {
  return access_list_of(one) == access_list_of(other);
}

bool admits_no_others(const AllAttributes& now, const AllAttributes& before, const Caller& caller) {
  const Inode &is = now.inode, &was = before.inode;
  if ((was.mode & kOthersSearch) == kOthersSearch && (was.flags & meta::kHasAccessAcl) == 0) return true;
  if (is.uid != was.uid && is.uid != 0 && is.uid != caller.uid) return false;
  if ((is.mode & kOthersSearch) == 0) return true;
  return is.gid == was.gid && has_same_access_list(now, before) && (is.mode & ~was.mode & kOthersSearch) == 0;
}

// The owner comes first, because changing it clears set-id bits and capabilities. The access list and the
// mode come last, because they let others in.
Task<Result<void>> AttributeRestorer::give(InodeId inode, AllAttributes wanted) const {
  Shortfall missing;
  const Inode& like = wanted.inode;
  const Inode now = co_await files.get_attributes(inode);
  const std::string owner = now.uid == like.uid ? fmt::format("its group {}", like.gid)
                                                : fmt::format("its owner {}:{}", like.uid, like.gid);
  missing.note(co_await give_owner(this, now, like).result(), owner, true);
  const std::string access_list = access_list_of(wanted);
  if ((like.flags & meta::kHasAccessAcl) != 0 && access_list.empty())
    missing.note(fail(Errc::too_big, "the trash did not keep it"), "its access control list", true);
  if (wanted.xattrs.erase("") != 0)
    missing.note(fail(Errc::too_big, "the trash did not keep them all"), "a part of its attributes", false);
  for (const std::string& name : co_await files.list_xattrs(inode, caller))
    if (!wanted.xattrs.contains(name))
      missing.note(co_await files.remove_xattr(inode, name, caller).result(), "the absence of " + name,
                   controls_access(name));
  wanted.xattrs.erase(std::string(meta::kAccessAcl));
  for (const auto& [name, value] : wanted.xattrs)
    missing.note(co_await give_xattr(this, inode, name, value).result(), "its attribute " + name,
                 controls_access(name));
  if (!access_list.empty() && !missing.is_private())
    missing.note(co_await give_xattr(this, inode, std::string(meta::kAccessAcl), access_list).result(),
                 "its access control list", true);
  AttributeChange rest{.accessed = like.accessed, .modified = like.modified, .caller = caller};
  if (like.type != FileType::symlink) rest.mode = missing.is_private() ? like.mode & kOwnerBits : like.mode;
  const Inode after = co_await files.set_attributes(inode, rest);
  if (rest.mode && (*rest.mode & ~after.mode & meta::kSetGroup) != 0)
    missing.note(fail(Errc::not_permitted, "you are not in its group"), "its set-group-ID bit", false);
  co_return missing.result();
}

Task<Result<void>> AttributeRestorer::give_quota(InodeId directory, Inode original) const {
  meta::RestoreQuota request{
      {meta::QuotaKind::directory, original.volume, original.id.value}, original.born, {}, caller};
  const ShardId home = meta::home_of(request.original, files.shard_count());
  Result<meta::RestoreQuota::Reply> reply = co_await router.call(home, request).result();
  if (!reply && reply.error().code == Errc::unsupported) {
    // Below level 5 the limits stay where they were.
    const meta::QuotaLimits old = (co_await router.call(home, meta::QuotaState(request.original))).limits;
    if (!old.limits_bytes() && !old.limits_inodes()) co_return Result<void>();
    reply = fail(Errc::unsupported, meta::kNeedsLevel);
  }
  if (reply && !reply->done) co_await files.flush_all();  // the servers may not know the directory yet
  request.directory = directory;
  while (reply && !reply->done) reply = co_await router.call(home, request).result();
  if (reply) co_return Result<void>();
  co_return fail(reply.error().code,
                 fmt::format("its quota was not restored; set it with `claudefs quota set --directory`: {}",
                             reply.error().to_string()));
}

}  // namespace claudefs::client
