#include "client/detail/state.h"
#include "meta/acl.h"
#include "meta/retention.h"

namespace claudefs::client {

namespace {
using meta::kCapability;

std::vector<std::string> names_of(const meta::AccessLists& lists) {
  std::vector<std::string> names;
  if (!lists.access_acl.empty()) names.emplace_back(meta::kAccessAcl);
  if (!lists.default_acl.empty()) names.emplace_back(meta::kDefaultAcl);
  return names;
}

// An access list that says no more than the mode does is a change of mode. cp -a sets one on every file and
// directory. None: the shard must set the attribute.
Task<Result<std::optional<u16>>> mode_instead(FileSystem& fs, State& state, InodeId inode, std::string name,
                                              Buffer value) {
  const std::optional<u16> none;
  if (name != meta::kAccessAcl) co_return none;
  const Result<meta::Acl> acl = meta::Acl::parse(value.text());
  if (!acl || !acl->is_minimal()) co_return none;
  const FilePtr file = state.files.find(inode);
  if (file == nullptr && state.leases.held(inode) != LeaseMode::write) co_return none;
  Inode now;
  if (file != nullptr)
    now = state.files.visible(*file);
  else
    now = co_await fs.get_attributes(inode);
  co_return now.flags == 0 && now.type != FileType::symlink ? acl->apply_to(now.mode) : none;
}
}  // namespace

Task<Result<Buffer>> FileSystem::get_xattr(InodeId inode, std::string name, Caller caller) {
  const FilePtr file = name == kCapability ? state_->files.find(inode) : nullptr;
  if (file != nullptr && file->only_ours && state_->env.now() < file->no_capability_until)
    co_return fail(Errc::no_data);
  if (name == kCapability && state_->leases.knows_no_capability(inode)) co_return fail(Errc::no_data);
  // This comes before a write. Asking the shard would recall the range leases of all other writers.
  if (file != nullptr) {
    const bool is_current = co_await state_->range_leases.acquire(file);
    if (is_current && (file->attributes.flags & meta::kHasCapability) == 0) co_return fail(Errc::no_data);
  }
  // Everybody may read these, and ls asks for them with each file. For others the shard judges.
  const bool is_list = meta::is_acl_name(name), is_label = name.starts_with("security.");
  if (is_list || is_label) co_await state_->prefetch.on_xattr_read(inode);
  if (is_label && state_->leases.knows_no_other_xattrs(inode)) co_return fail(Errc::no_data);
  co_await state_->write_back.flush_attributes(inode);  // a new mode changes the access list
  const meta::AccessLists* const lists = state_->leases.lists(inode);
  if (is_list && lists != nullptr) {
    const std::string& list = name == meta::kAccessAcl ? lists->access_acl : lists->default_acl;
    if (list.empty()) co_return fail(Errc::no_data);
    co_return Buffer::copy_of(list);
  }
  meta::GetXattr get;
  get.inode = inode;
  get.name = std::move(name);
  get.caller = state_->session.known_as(std::move(caller));
  meta::XattrReply reply = co_await state_->session.ask(inode.shard(), std::move(get));
  co_return std::move(reply.value);
}

Task<Result<std::vector<std::string>>> FileSystem::list_xattrs(InodeId inode, Caller caller) {
  co_await state_->prefetch.on_xattr_read(inode);
  if (state_->leases.knows_no_other_xattrs(inode)) co_return names_of(*state_->leases.lists(inode));
  meta::ListXattrs list;
  list.inode = inode;
  list.caller = state_->session.known_as(std::move(caller));
  meta::ListXattrsReply reply = co_await state_->session.ask(inode.shard(), std::move(list));
  co_return std::move(reply.names);
}

Task<Result<void>> FileSystem::set_xattr(InodeId inode, std::string name, Buffer value, meta::XattrMode mode,
                                         Caller caller, std::optional<Buffer> if_value, CallId call) {
  if (state_->recovery.effect_of(call, meta::SetXattr::kKind) != nullptr) co_return Result<void>();
  const Promises::Change alone = co_await state_->promises.change(inode);
  const FilePtr file = state_->files.find(inode);
  if (file != nullptr) file->no_capability_until = {};
  if (const std::optional<u16> mode = co_await mode_instead(*this, *state_, inode, name, value)) {
    AttributeChange change;
    change.mode = mode;
    change.call = call;
    change.caller = std::move(caller);
    co_await set_attributes(inode, std::move(change));
    co_return Result<void>();
  }
  co_await state_->write_back.flush_attributes(inode);
  const bool protects = name == meta::kRetentionXattr;
  const bool sets_mode = name == meta::kAccessAcl;
  if (protects && file != nullptr) co_await state_->write_back.flush(file);
  meta::SetXattr set;
  set.inode = inode;
  set.name = std::move(name);
  set.value = std::move(value);
  set.mode = mode;
  set.if_value = std::move(if_value);
  set.caller = state_->session.known_as(std::move(caller));
  {
    const OwnChanges change(state_->leases, state_->names.fragments(), inode);
    co_await state_->session.command(inode.shard(), std::move(set), call);
  }
  if (const FilePtr open = state_->files.find(inode)) open->no_capability_until = {};
  // Open handles learn the new flags or mode.
  if (protects || (sets_mode && state_->files.find(inode) != nullptr)) co_await get_attributes(inode);
  co_return Result<void>();
}

Task<Result<void>> FileSystem::remove_xattr(InodeId inode, std::string name, Caller caller, CallId call) {
  if (state_->recovery.effect_of(call, meta::RemoveXattr::kKind) != nullptr) co_return Result<void>();
  const Promises::Change alone = co_await state_->promises.change(inode);
  co_await state_->write_back.flush_attributes(inode);
  meta::RemoveXattr remove;
  remove.inode = inode;
  remove.name = std::move(name);
  remove.caller = state_->session.known_as(std::move(caller));
  const OwnChanges change(state_->leases, state_->names.fragments(), inode);
  co_await state_->session.command(inode.shard(), std::move(remove), call);
  co_return Result<void>();
}

}  // namespace claudefs::client
