#include "meta/claims.h"

#include <algorithm>

#include "meta/bulk_recall.h"
#include "meta/detail/keys.h"
#include "meta/detail/namespace.h"
#include "meta/session_volume.h"

namespace claudefs::meta {

InodeId ClaimCollector::behind(InodeId parent, const std::string& name) const {
  if (!is_local(state_, parent) || name.empty()) return {};
  const std::optional<DentrySlot> slot = find_dentry(state_, parent, name);
  return slot ? slot->dentry.inode : InodeId{};
}

void ClaimCollector::add(std::vector<InodeId>& to, InodeId inode) {
  claims_.covered = true;
  if (inode != InodeId{} && is_local(state_, inode)) to.push_back(inode);
}

bool ClaimCollector::add_beside_shared(std::vector<InodeId>& to, InodeId inode) {
  add(to, inode);
  if (!may_be_directory(inode) || !is_local(state_, inode)) return false;
  claims_.beside_shared.push_back(inode);
  return true;
}

void ClaimCollector::read_xattrs(InodeId inode) {
  name(inode);
  add_beside_shared(claims_.reads, inode);
}

void ClaimCollector::read_entry(InodeId parent, const std::string& name) {
  if (add_beside_shared(claims_.reads, parent)) claims_.entries.push_back({parent, name, false});
}

void ClaimCollector::change_entry(InodeId parent, const std::string& name) {
  claims_.named.push_back(parent);
  if (add_beside_shared(claims_.changes, parent)) claims_.entries.push_back({parent, name, true});
}

void ClaimCollector::read_behind(InodeId parent, const std::string& name) {
  add_beside_shared(claims_.reads, behind(parent, name));
}

std::vector<InodeId> Claims::whole_directories(const std::vector<InodeId>& inodes) const {
  using std::ranges::count;
  std::vector<InodeId> out;
  for (const InodeId inode : inodes)
    if (may_be_directory(inode) && count(changes, inode) + count(reads, inode) > count(beside_shared, inode))
      out.push_back(inode);
  return out;
}

Result<void> check_volume(const ReadContext& state, SessionId session, const std::vector<InodeId>& named) {
  const VolumeId volume = volume_of(session);
  if (volume == VolumeId{}) return {};
  for (const InodeId id : named) {
    if (!is_local(state, id)) continue;
    const std::optional<Inode> inode = state.load<Inode>(inode_key(id));
    if (inode && inode->volume != volume)
      return fail(Errc::stale, fmt::format("inode {:#x} is in another volume", id));
  }
  return {};
}

}  // namespace claudefs::meta
