#include "client/detail/delegation/entry_changes.h"

#include "base/mutant.h"
#include "meta/operations.h"

namespace claudefs::client {
namespace {

std::vector<EntryChange> entry_renamed(const meta::Rename& op, const Buffer& reply,
                                       const EntryBefore& before) {
  const Result<meta::RenameReply> done = wire::decode<meta::RenameReply>(reply);
  if (!done || op.whiteout || op.mode == meta::RenameMode::exchange) return {};
  // The answer lacks the type of the inode.
  const std::optional<meta::Dentry> moved = before(op.old_parent, op.old_name);
  if (!moved || moved->inode != done->moved) return {};
  // If both names lead to one inode, both stay. The answer is then the same as for a new name.
  const std::optional<meta::Dentry> target = before(op.new_parent, op.new_name);
  const bool has_moved = op.mode == meta::RenameMode::no_replace || done->replaced != InodeId{} ||
                         (target && target->inode != done->moved);
  if (!has_moved && !CFS_MUTANT(client_follows_idle_rename)) return {};
  return {{op.old_parent, {op.old_name}}, {op.new_parent, {op.new_name, moved->inode, moved->type}}};
}

}  // namespace

std::vector<EntryChange> entries_changed_by(const Operation& op, const Buffer& reply,
                                            const EntryBefore& before) {
  CFS_CHECK(op.changes_names());
  if (const auto* rename = op.as<meta::Rename>()) return entry_renamed(*rename, reply, before);
  if (!op.new_name) return {{op.old_names.front().first, {op.old_names.front().second}}};
  const Result<meta::InodeReply> done = wire::decode<meta::InodeReply>(reply);
  if (!done || done->inode.type == meta::FileType::none) return {};
  return {{op.new_name->first, {op.new_name->second, done->inode.id, done->inode.type}}};
}

}  // namespace claudefs::client
