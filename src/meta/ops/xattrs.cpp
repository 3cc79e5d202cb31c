#include "base/mutant.h"
#include "meta/acl.h"
#include "meta/detail/fragments.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/detail/permission.h"
#include "meta/detail/pin.h"
#include "meta/level.h"
#include "meta/ops/ops.h"
#include "meta/ops/preconditions.h"
#include "meta/ops/propose_if_known.h"
#include "meta/retention/requests.h"
#include "meta/service/namespace_service.h"
#include "meta/xattr_limit.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kValueMax = 64 << 10;  // Linux's own limits
constexpr std::size_t kListMax = 64 << 10;

Result<void> check_xattr_name(std::string_view name) {
  if (name.size() > 255) return fail(Errc::out_of_range);
  if (name.empty() || name.find('\0') != name.npos) return fail(Errc::invalid_argument);
  return {};
}

std::vector<std::string> names_of(const ReadContext& context, InodeId inode) {
  std::vector<std::string> names;
  const std::string prefix = xattrs_key(inode);
  context.scan(prefix, prefix, [&](std::string_view key, std::string_view) {
    names.emplace_back(key.substr(prefix.size()));
    return true;
  });
  return names;
}

// Whether the change makes the attributes of its class grow beyond their limit.
bool exceeds_xattr_limit(const ReadContext& context, const SetXattr& op,
                         const std::optional<std::string>& old_value) {
  if (old_value && op.value.size() <= old_value->size()) return false;
  const bool is_of_user = op.name.starts_with("user.");
  std::size_t bytes = op.name.size() + op.value.size();
  const std::string prefix = xattrs_key(op.inode);
  context.scan(prefix, prefix, [&](std::string_view key, std::string_view value) {
    const std::string_view name = key.substr(prefix.size());
    if (name != op.name && !is_acl_name(name) && name.starts_with("user.") == is_of_user)
      bytes += name.size() + value.size();
    return bytes <= kXattrBytesMax;
  });
  return bytes > kXattrBytesMax;
}

Result<void> check_xattr_limit(const ApplyContext& context, const SetXattr& op,
                               const std::optional<std::string>& old_value) {
  const bool is_at_client = !context.keeps_accounts();
  // A step that its caller was told of must not fail, so clients leave this decision to the shard.
  if (context.is_answered() || (!is_at_client && level_of(context) < kXattrLimitLevel)) return {};
  if (!exceeds_xattr_limit(context, op, old_value)) return {};
  if (is_at_client) return fail(Errc::cross_device, "only the shard knows whether the limit applies");
  return fail(Errc::no_space,
              fmt::format("its extended attributes would exceed {} KiB; remove some", kXattrBytesMax >> 10));
}

Result<Inode> load_to_change(ApplyContext& context, InodeId id) {
  TRY(check_free(context, inode_lock(id), false));
  TRY_ASSIGN(Inode inode, load_inode(context, id));
  inode.changed = std::max(inode.changed, context.now());
  return inode;
}

u32 flag_of(std::string_view name) {
  if (name == kAccessAcl) return kHasAccessAcl;
  if (name == kDefaultAcl) return kHasDefaultAcl;
  return name == kCapability ? u32{kHasCapability} : 0;
}

// Applies an access control list to its inode. Returns true if the list must be stored: one that says no more
// than the mode need not be.
Result<bool> take_acl(Inode& inode, const SetXattr& op) {
  TRY_ASSIGN(const Acl acl, Acl::parse(op.value.text()));
  if (op.name == kDefaultAcl) {
    if (inode.type != FileType::directory && !acl.empty())
      return fail(Errc::access_denied, "only directories hand on access control lists");
    return !acl.empty();
  }
  if (acl.empty()) return false;
  if (!CFS_MUTANT(meta_permission_acl_leaves_mode)) inode.mode = acl.apply_to(inode.mode);
  if (!is_root(op.caller) && !is_member(op.caller, inode.gid)) inode.mode &= static_cast<u16>(~kSetGroup);
  return !acl.is_minimal();
}

// Replicas of an older release store a pin like any other attribute.
bool is_pin(const ReadContext& context, std::string_view name) {
  return name == kPinXattr && level_of(context) >= 2;
}
// These also hold for what is made in a directory, so its fragments must have them.
bool is_handed_on(const ReadContext& context, std::string_view name) {
  return is_acl_name(name) || is_pin(context, name);
}

Result<void> pin(Inode& inode, const SetXattr& op) {
  if (op.value.text() != kPinValue)
    return fail(Errc::invalid_argument, fmt::format("{} can only be {}", kPinXattr, kPinValue));
  if (is_pinned(inode) && op.mode == XattrMode::create) return fail(Errc::exists);
  if (!is_pinned(inode) && op.mode == XattrMode::replace) return fail(Errc::no_data);
  inode.flags |= kIsPinned;
  return {};
}
Result<void> unpin(Inode& inode) {
  if (!is_pinned(inode)) return fail(Errc::no_data);
  inode.flags &= ~u32{kIsPinned};
  return {};
}

Plan<Nothing> plan_lists(const ReadContext& context, const Inode& before, Newborn to, Time now) {
  return {parts_to_set(context, before, std::move(to), std::nullopt, std::nullopt, now),
          [](const After&) { return Nothing{}; },
          {}};
}

Result<Nothing> set_acl(ApplyContext& context, Inode inode, const SetXattr& op) {
  TRY_ASSIGN(const bool kept, take_acl(inode, op));
  const u32 flag = flag_of(op.name);
  std::string key = xattr_key(inode.id, op.name);
  if (kept) {
    inode.flags |= flag;
    context.put(std::move(key), std::string(op.value.text()));
  } else {
    inode.flags &= ~flag;
    context.remove(std::move(key));
  }
  store_inode(context, inode);
  return Nothing{};
}

Result<XattrReply> read_xattr(const ReadContext& context, const GetXattr& op) {
  TRY(check_free(context, inode_lock(op.inode), true));  // a transaction may still be making the directory
  TRY_ASSIGN(const Inode inode, load_inode(context, op.inode));
  TRY(check_xattr_read(context, inode, op.caller, op.name));
  if (is_pinned(inode) && op.name == kPinXattr) return XattrReply{Buffer::copy_of(kPinValue)};
  if (op.name == kRetentionXattr) return XattrReply{wire::encode(retention::status_of(context, inode))};
  std::optional<std::string> value = context.get(xattr_key(op.inode, op.name));
  if (!value) return fail(Errc::no_data);
  return XattrReply{Buffer::adopt(std::move(*value))};
}

Result<ListXattrsReply> read_xattr_names(const ReadContext& context, const ListXattrs& op) {
  TRY(check_free(context, inode_lock(op.inode), true));
  TRY_ASSIGN(const Inode inode, load_inode(context, op.inode));
  ListXattrsReply reply{names_of(context, op.inode)};
  if (is_pinned(inode)) reply.names.emplace_back(kPinXattr);
  if (!is_root(op.caller))
    std::erase_if(reply.names, [](const std::string& name) { return name.starts_with("trusted."); });
  return reply;
}

Result<Nothing> store_xattr(ApplyContext& context, const SetXattr& op, bool is_limited) {
  TRY(check_xattr_name(op.name));
  if (op.value.size() > kValueMax) return fail(Errc::too_big);
  TRY_ASSIGN(Inode inode, load_to_change(context, op.inode));
  context.note_change(EventKind::attributes, inode, op.caller.uid);
  TRY(check_xattr_change(context, inode, op.caller, op.name));
  if (is_handed_on(context, op.name) && is_split(inode))
    return fail(Errc::cross_device, "its fragments follow");
  if (is_acl_name(op.name)) return set_acl(context, std::move(inode), op);
  if (is_pin(context, op.name)) {
    TRY(pin(inode, op));
    store_inode(context, inode);
    return Nothing{};
  }
  const std::string key = xattr_key(op.inode, op.name);
  if (op.if_value && op.if_value->text() != context.get(key).value_or("") && checks_preconditions(context))
    return unmet_precondition();
  const std::optional<std::string> there = context.get(key);
  if (there && op.mode == XattrMode::create) return fail(Errc::exists);
  if (!there && op.mode == XattrMode::replace) return fail(Errc::no_data);
  if (!there) {
    std::size_t bytes = op.name.size() + 1;
    for (const std::string& name : names_of(context, op.inode)) bytes += name.size() + 1;
    if (bytes > kListMax)
      return fail(Errc::no_space, "the names of its extended attributes would exceed 64 KiB");
  }
  if (is_limited) TRY(check_xattr_limit(context, op, there));
  context.put(key, std::string(op.value.text()));
  inode.flags |= flag_of(op.name);
  store_inode(context, inode);
  return Nothing{};
}

Result<Nothing> apply_set_xattr(ApplyContext& context, const SetXattr& op) {
  return store_xattr(context, op, true);
}

Result<Nothing> apply_restore_xattr(ApplyContext& context, const RestoreXattr& op) {
  return store_xattr(context, op, false);
}

Result<Nothing> apply_remove_xattr(ApplyContext& context, const RemoveXattr& op) {
  TRY_ASSIGN(Inode inode, load_to_change(context, op.inode));
  context.note_change(EventKind::attributes, inode, op.caller.uid);
  TRY(check_xattr_removal(context, inode, op.caller, op.name));
  if (is_handed_on(context, op.name) && is_split(inode))
    return fail(Errc::cross_device, "its fragments follow");
  if (is_pin(context, op.name)) {
    TRY(unpin(inode));
    store_inode(context, inode);
    return Nothing{};
  }
  std::string key = xattr_key(op.inode, op.name);
  // Removing an access control list always succeeds, even if there is none.
  if (!is_acl_name(op.name) && !context.get(key)) return fail(Errc::no_data);
  context.remove(std::move(key));
  inode.flags &= ~flag_of(op.name);
  store_inode(context, inode);
  return Nothing{};
}

Result<Plan<Nothing>> plan_set_list(const ReadContext& context, const SetXattr& op, Time now) {
  TRY(check_free(context, inode_lock(op.inode), false));
  TRY_ASSIGN(const Inode before, load_directory(context, op.inode));
  TRY(check_xattr_change(context, before, op.caller, op.name));
  Newborn to = with_lists(context, before);
  if (is_pin(context, op.name)) {
    TRY(pin(to.inode, op));
    return plan_lists(context, before, std::move(to), now);
  }
  TRY_ASSIGN(const bool kept, take_acl(to.inode, op));
  const u32 flag = flag_of(op.name);
  to.inode.flags = kept ? to.inode.flags | flag : to.inode.flags & ~flag;
  (op.name == kAccessAcl ? to.access_acl : to.default_acl) = kept ? std::string(op.value.text()) : "";
  return plan_lists(context, before, std::move(to), now);
}

Result<Plan<Nothing>> plan_remove_list(const ReadContext& context, const RemoveXattr& op, Time now) {
  TRY(check_free(context, inode_lock(op.inode), false));
  TRY_ASSIGN(const Inode before, load_directory(context, op.inode));
  TRY(check_xattr_removal(context, before, op.caller, op.name));
  Newborn to = with_lists(context, before);
  if (is_pin(context, op.name)) {
    TRY(unpin(to.inode));
    return plan_lists(context, before, std::move(to), now);
  }
  to.inode.flags &= ~flag_of(op.name);
  (op.name == kAccessAcl ? to.access_acl : to.default_acl).clear();
  return plan_lists(context, before, std::move(to), now);
}

runtime::Task<Result<Buffer>> run_set_xattr(NamespaceService& leader, Asked<SetXattr> asked) {
  if (asked.op.name == kRetentionXattr) return retention::run_xattr_change(leader, std::move(asked));
  return leader.change_directory(std::move(asked), plan_set_list);
}

runtime::Task<Result<Buffer>> run_remove_xattr(NamespaceService& leader, Asked<RemoveXattr> asked) {
  return leader.change_directory(std::move(asked), plan_remove_list);
}

}  // namespace

void register_xattrs(OperationTable& table) {
  constexpr auto claims_xattrs = [](ClaimCollector& out, const auto& op) { out.read_xattrs(op.inode); };
  table.query<GetXattr>(read_xattr, claims_xattrs);  // an access list shows the mode
  table.query<ListXattrs>(read_xattr_names, claims_xattrs);
  table.command<SetXattr>(apply_set_xattr, claims_change<&SetXattr::inode>, {.procedure = run_set_xattr});
  table.command<RestoreXattr>(apply_restore_xattr, claims_change<&RestoreXattr::inode>,
                              {.procedure = propose_if_known<RestoreXattr, kXattrLimitLevel>});
  table.command<RemoveXattr>(apply_remove_xattr, claims_change<&RemoveXattr::inode>,
                             {.procedure = run_remove_xattr});
}

}  // namespace claudefs::meta
