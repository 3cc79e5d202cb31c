#include "client/detail/delegation/entry_changes.h"

#include "base/mutant.h"
#include "meta/operations.h"

namespace claudefs::client {
namespace {

template <class Op>
std::vector<EntryChange> entry_added(const Buffer& body, const Buffer& reply, InodeId Op::* parent,
                                     std::string Op::* name) {
  const Result<Op> op = wire::decode<Op>(body);
  const Result<meta::InodeReply> done = wire::decode<meta::InodeReply>(reply);
  if (!op || !done || done->inode.type == meta::FileType::none) return {};
  return {{(*op).*parent, {(*op).*name, done->inode.id, done->inode.type}}};
}

template <class Op>
std::vector<EntryChange> entry_removed(const Buffer& body) {
  const Result<Op> op = wire::decode<Op>(body);
  if (!op) return {};
  return {{op->parent, {op->name}}};
}

std::vector<EntryChange> entry_renamed(const Buffer& body, const Buffer& reply, const EntryBefore& before) {
  const Result<meta::Rename> op = wire::decode<meta::Rename>(body);
  const Result<meta::RenameReply> done = wire::decode<meta::RenameReply>(reply);
  if (!op || !done || op->whiteout || op->mode == meta::RenameMode::exchange) return {};
  // The answer lacks the type of the inode.
  const std::optional<meta::Dentry> moved = before(op->old_parent, op->old_name);
  if (!moved || moved->inode != done->moved) return {};
  // If both names lead to one inode, both stay. The answer is then the same as for a new name.
  const std::optional<meta::Dentry> target = before(op->new_parent, op->new_name);
  const bool has_moved = op->mode == meta::RenameMode::no_replace || done->replaced != InodeId{} ||
                         (target && target->inode != done->moved);
  if (!has_moved &&
      !CFS_MUTANT(client_follows_idle_rename,
                  "client: a name seems gone after its rename to another name of the same file"))
    return {};
  return {{op->old_parent, {op->old_name}}, {op->new_parent, {op->new_name, moved->inode, moved->type}}};
}

}  // namespace

std::vector<EntryChange> entries_changed_by(u16 kind, const Buffer& body, const Buffer& reply,
                                            const EntryBefore& before) {
  switch (kind) {
    case meta::Create::kKind:
      return entry_added(body, reply, &meta::Create::parent, &meta::Create::name);
    case meta::MakeDirectory::kKind:
      return entry_added(body, reply, &meta::MakeDirectory::parent, &meta::MakeDirectory::name);
    case meta::Link::kKind:
      return entry_added(body, reply, &meta::Link::new_parent, &meta::Link::new_name);
    case meta::Unlink::kKind:
      return entry_removed<meta::Unlink>(body);
    case meta::RemoveDirectory::kKind:
      return entry_removed<meta::RemoveDirectory>(body);
    case meta::Rename::kKind:
      return entry_renamed(body, reply, before);
    default:
      return {};
  }
}

}  // namespace claudefs::client
