#include "meta/service/range_table.h"

namespace claudefs::meta {

const RangeSet* RangeTable::find(InodeId inode, SessionId session) const {
  const auto file = files_.find(inode);
  if (file == files_.end()) return nullptr;
  const auto lease = file->second.leases.find(session);
  return lease == file->second.leases.end() ? nullptr : &lease->second;
}

std::vector<SessionId> RangeTable::holders(InodeId inode) const {
  std::vector<SessionId> out;
  if (const auto file = files_.find(inode); file != files_.end())
    for (const auto& [session, ranges] : file->second.leases) out.push_back(session);
  return out;
}

std::vector<SessionId> RangeTable::conflicts(InodeId inode, SessionId session, ByteRange range) const {
  std::vector<SessionId> out;
  const auto at = files_.find(inode);
  if (at == files_.end()) return out;
  const File& file = at->second;
  const RangeSet* const own = find(inode, session);
  if (!file.leases_overlap && file.all.overlap(range) == (own == nullptr ? 0 : own->overlap(range)))
    return out;
  for (const auto& [holder, ranges] : file.leases)
    if (holder != session && ranges.overlap(range) != 0) out.push_back(holder);
  return out;
}

std::vector<InodeId> RangeTable::not_extended_since(runtime::Instant time) const {
  std::vector<InodeId> out;
  for (const auto& [inode, file] : files_)
    if (file.extended < time) out.push_back(inode);
  return out;
}

void RangeTable::add(InodeId inode, SessionId session, ByteRange range, runtime::Instant now) {
  File& file = files_[inode];
  RangeSet& own = file.leases[session];
  file.leases_overlap |= file.all.overlap(range) != own.overlap(range);
  own.add(range);
  file.all.add(range);
  file.extended = now;
}

void RangeTable::drop(InodeId inode, SessionId session) {
  const auto file = files_.find(inode);
  if (file == files_.end()) return;
  if (const auto lease = file->second.leases.extract(session))
    for (const ByteRange range : lease.mapped().ranges()) file->second.all.remove(range);
  if (file->second.leases.empty()) files_.erase(file);
}

void RangeTable::drop_session(SessionId session) {
  for (auto file = files_.begin(); file != files_.end();) drop(file++->first, session);
}

}  // namespace claudefs::meta
