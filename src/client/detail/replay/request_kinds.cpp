#include "client/detail/replay/request_kinds.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/acl.h"
#include "meta/lease_operations.h"

namespace claudefs::client {
namespace {

// Nothing: the request is of another kind.
template <class Op>
std::optional<Op> request_as(u16 kind, const Buffer& body) {
  if (kind != Op::kKind) return std::nullopt;
  Result<Op> op = wire::decode<Op>(body);
  return op ? std::optional(std::move(*op)) : std::nullopt;
}

}  // namespace

bool is_query(u16 kind) {
  return kind == meta::Lookup::kKind || kind == meta::GetAttributes::kKind ||
         kind == meta::AcquireLease::kKind || kind == meta::GetExtents::kKind ||
         kind == meta::GetXattr::kKind || kind == meta::ListXattrs::kKind || kind == meta::TestLock::kKind ||
         kind == meta::ReadDirectory::kKind || kind == meta::ReadFragments::kKind;
}

bool is_of_locks(u16 kind) { return kind == meta::SetLock::kKind || kind == meta::TestLock::kKind; }

bool is_of_xattrs(u16 kind) {
  return kind == meta::GetXattr::kKind || kind == meta::ListXattrs::kKind || kind == meta::SetXattr::kKind ||
         kind == meta::RemoveXattr::kKind;
}

bool changes_names(u16 kind) {
  return kind == meta::Create::kKind || kind == meta::MakeDirectory::kKind ||
         kind == meta::RemoveDirectory::kKind || kind == meta::Unlink::kKind || kind == meta::Rename::kKind ||
         kind == meta::Link::kKind;
}

bool is_unlock(u16 kind, const Buffer& body) {
  const auto op = request_as<meta::SetLock>(kind, body);
  return op && op->unlock;
}

bool sets_only_attributes(u16 kind, const Buffer& body) {
  if (const auto op = request_as<meta::SetAttributes>(kind, body)) return !op->size;
  if (kind == meta::SetXattr::kKind || kind == meta::RemoveXattr::kKind)
    return !needs_other_xattrs(kind, body);
  const auto op = request_as<meta::TimedWrite>(kind, body);
  return op && op->keep_data_version && op->extents.empty() && op->punch.empty() && !op->then.empty();
}

bool empties_file(u16 kind, const Buffer& body) {
  const auto op = request_as<meta::SetAttributes>(kind, body);
  return op && op->size == u64{0};
}

bool needs_extents(u16 kind, const Buffer& body, u64 size) {
  if (const auto op = request_as<meta::SetAttributes>(kind, body))
    return op->size && *op->size != 0 && *op->size < size;
  const auto op = request_as<meta::TimedWrite>(kind, body);
  if (!op || !op->punch.empty()) return true;
  if (CFS_MUTANT(client_overwrites_unknown_extents, "client: bytes over older ones count as added ones"))
    return false;
  const u64 added_from = std::min(size, op->appended_from.value_or(size));
  return std::ranges::any_of(op->extents,
                             [&](const meta::Extent& extent) { return extent.offset < added_from; });
}

bool only_writes(u16 kind, const Buffer& body) {
  const auto op = request_as<meta::TimedWrite>(kind, body);
  return op && op->punch.empty();
}

// An inode that has a capability is held only with all its extended attributes.
bool needs_other_xattrs(u16 kind, const Buffer& body) {
  if (const auto op = request_as<meta::GetXattr>(kind, body))
    return !meta::is_acl_name(op->name) && op->name != meta::kCapability;
  if (const auto op = request_as<meta::SetXattr>(kind, body)) return !meta::is_acl_name(op->name);
  const auto op = request_as<meta::RemoveXattr>(kind, body);
  return !op || !meta::is_acl_name(op->name);
}

std::optional<InodeId> exchanges_into(u16 kind, const Buffer& body) {
  const auto op = request_as<meta::Rename>(kind, body);
  return op && op->mode == meta::RenameMode::exchange ? std::optional(op->new_parent) : std::nullopt;
}

bool leaves_whiteout(u16 kind, const Buffer& body) {
  const auto op = request_as<meta::Rename>(kind, body);
  return op && op->whiteout;
}

std::vector<std::pair<InodeId, std::string>> names_changed_by(u16 kind, const Buffer& body) {
  if (const auto op = request_as<meta::Unlink>(kind, body)) return {{op->parent, op->name}};
  if (const auto op = request_as<meta::RemoveDirectory>(kind, body)) return {{op->parent, op->name}};
  if (const auto op = request_as<meta::Rename>(kind, body))
    return {{op->old_parent, op->old_name}, {op->new_parent, op->new_name}};
  return {};
}

std::optional<std::pair<InodeId, std::string>> new_name_of(u16 kind, const Buffer& body) {
  if (const auto op = request_as<meta::Create>(kind, body)) return {{op->parent, op->name}};
  if (const auto op = request_as<meta::MakeDirectory>(kind, body)) return {{op->parent, op->name}};
  if (const auto op = request_as<meta::Link>(kind, body)) return {{op->new_parent, op->new_name}};
  if (const auto op = request_as<meta::Rename>(kind, body)) return {{op->new_parent, op->new_name}};
  return std::nullopt;
}

InodeId removed_by(u16 kind, const Buffer& body, const Buffer& reply) {
  if (kind == meta::Rename::kKind) {
    const Result<meta::Rename> rename = wire::decode<meta::Rename>(body);
    const Result<meta::RenameReply> done = wire::decode<meta::RenameReply>(reply);
    const bool gone =
        rename && done && done->replaced_nlink == 0 && rename->replaced_held_open_by == SessionId{};
    return gone ? done->replaced : InodeId{};
  }
  if (kind != meta::Unlink::kKind && kind != meta::RemoveDirectory::kKind) return {};
  const Result<meta::UnlinkReply> done = wire::decode<meta::UnlinkReply>(reply);
  if (!done || done->nlink != 0) return {};
  const Result<meta::Unlink> unlink =
      kind == meta::Unlink::kKind ? wire::decode<meta::Unlink>(body) : Result<meta::Unlink>(meta::Unlink());
  return unlink && unlink->held_open_by == SessionId{} ? done->inode : InodeId{};
}

}  // namespace claudefs::client
