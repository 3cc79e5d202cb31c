#include "meta/detail/namespace.h"

#include "base/mutant.h"
#include "meta/detail/cache_index.h"
#include "meta/detail/charging.h"
#include "meta/detail/fragments.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/detail/pin.h"
#include "meta/detail/quota.h"
#include "meta/names.h"

namespace claudefs::meta {

Result<Inode> load_inode(const ReadContext& context, InodeId id) {
  if (std::optional<Inode> inode = context.load<Inode>(inode_key(id))) return std::move(*inode);
  return fail(Errc::stale, fmt::format("inode {:#x} is gone", id));
}

Result<Inode> load_directory(const ReadContext& context, InodeId id) {
  TRY_ASSIGN(Inode inode, load_inode(context, id));
  if (inode.type != FileType::directory) return fail(Errc::not_directory);
  return inode;
}

void store_new_inode(ApplyContext& context, const Inode& inode) {
  charge(context, inode.id, Charge(), charge_of(inode));
  index_cached_file(context, inode, inode);
  context.store(inode_key(inode.id), inode);
  note_pin(context, inode);
}

void store_inode(ApplyContext& context, const Inode& before, const Inode& inode) {
  charge(context, inode.id, charge_of(before), charge_of(inode));
  index_cached_file(context, before, inode);
  context.store(inode_key(inode.id), inode);
  if (is_pinned(before) && !is_pinned(inode)) forget_pin(context, before);
  note_pin(context, inode);
}

void store_inode(ApplyContext& context, const Inode& inode) {
  const std::optional<Inode> before = context.load<Inode>(inode_key(inode.id));
  return before ? store_inode(context, *before, inode) : store_new_inode(context, inode);
}

void remove_inode(ApplyContext& context, const Inode& inode) {
  charge(context, inode.id, charge_of(inode), Charge());
  if (inode.quota_directory == inode.id) tell_removed(context, inode);
  context.remove(inode_key(inode.id));
  forget_pin(context, inode);
  forget_cached_file(context, inode);
}

bool is_local(const ReadContext& context, InodeId id) { return id.shard() == context.shard(); }

Result<void> check_name(std::string_view name) {
  if (name.size() > kNameMax) return fail(Errc::name_too_long);
  if (name.empty() || name == "." || name == ".." || name.find('/') != name.npos ||
      name.find('\0') != name.npos)
    return fail(Errc::invalid_argument, "not a name that a directory can hold");
  return {};
}

Result<void> check_same_quota(InodeId of_one, InodeId of_other) {
  if (of_one == of_other || CFS_MUTANT(meta_quota_moves_freely)) return {};
  return fail(Errc::cross_device,
              "it would leave or enter a directory with a quota: copy it, then remove it");
}

// Behind a slot that is not there are no others, so most searches for a new name read one row.
DentryPlace find_place(const ReadContext& context, InodeId directory, std::string_view name,
                       u64 first_cookie) {
  std::optional<u64> nameless;
  for (u64 cookie = first_cookie; cookie < first_cookie + 256; ++cookie) {
    std::optional<Dentry> dentry = context.load<Dentry>(dentry_key(directory, cookie));
    if (!dentry) return {{}, nameless.value_or(cookie)};
    if (dentry->name == name) return {DentrySlot{cookie, std::move(*dentry)}, {}};
    if (dentry->name.empty() && !nameless) nameless = cookie;
    // A name in the last slot means full, even if there is a nameless slot before it. All releases must
    // agree.
    if (cookie == first_cookie + 255 && !dentry->name.empty()) nameless.reset();
  }
  return {{}, nameless};
}

std::optional<DentrySlot> find_dentry(const ReadContext& context, InodeId directory, std::string_view name,
                                      u64 first_cookie) {
  return find_place(context, directory, name, first_cookie).slot;
}

std::optional<DentrySlot> find_dentry(const ReadContext& context, InodeId directory, std::string_view name) {
  return find_dentry(context, directory, name, cookie_of(name));
}

Result<std::optional<DentrySlot>> find_settled(const ReadContext& context, InodeId directory,
                                               std::string_view name) {
  if (name.size() > kNameMax) return fail(Errc::name_too_long);
  TRY(check_free(context, inode_lock(directory), false));
  TRY(check_free(context, dentry_lock(directory, name), true));
  TRY_ASSIGN(const Inode inode, load_directory(context, directory));
  if (name.empty()) return std::nullopt;
  TRY(check_holds(context, inode, name));
  return find_dentry(context, directory, name);
}

void remove_dentry(ApplyContext& context, InodeId directory, u64 cookie) {
  if ((cookie & 0xff) != 0xff && context.get(dentry_key(directory, cookie + 1))) {
    context.store(dentry_key(directory, cookie), Dentry{});  // keeps the slots without a gap
    return;
  }
  context.remove(dentry_key(directory, cookie));
  for (u64 at = cookie; (at & 0xff) != 0; --at) {
    const std::optional<Dentry> before = context.load<Dentry>(dentry_key(directory, at - 1));
    if (!before || !before->name.empty()) return;
    context.remove(dentry_key(directory, at - 1));
  }
}

void change_usage(ApplyContext& context, UsageChange change) {
  if (change == UsageChange{} || !context.keeps_accounts()) return;
  ShardUsageReply usage = context.load<ShardUsageReply>(usage_key()).value_or(ShardUsageReply{});
  usage.inodes += static_cast<u64>(change.inodes);
  usage.logical_bytes += static_cast<u64>(change.logical_bytes);
  usage.inline_bytes += static_cast<u64>(change.inline_bytes);
  usage.trashed_inodes += static_cast<u64>(change.trashed_inodes);
  usage.trashed_bytes += static_cast<u64>(change.trashed_bytes);
  context.store(usage_key(), usage);
}

}  // namespace claudefs::meta
