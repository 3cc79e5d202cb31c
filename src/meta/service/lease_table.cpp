#include "meta/service/lease_table.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/bulk_recall.h"

namespace claudefs::meta {

void LeaseTable::Entry::set_mode(Holder& holder, LeaseMode mode) {
  if (holder.mode == LeaseMode::write) --writers;
  if (mode == LeaseMode::write) ++writers;
  holder.mode = mode;
}

std::vector<SessionId> LeaseTable::in_the_way(InodeId inode, SessionId session, bool changes) const {
  std::vector<SessionId> out = ranges_.holders(inode);
  if (!changes && CFS_MUTANT(range_leases_ignored_by_reads)) out.clear();
  const auto at = entries_.find(inode);
  if (at == entries_.end() || (!changes && at->second.writers == 0)) return out;
  for (const auto& [holder, lease] : at->second.holders)
    if (holder != session && (changes || lease.mode == LeaseMode::write)) out.push_back(holder);
  return out;
}

std::vector<SessionId> LeaseTable::holders(InodeId inode) const {
  std::vector<SessionId> out;
  if (const auto at = entries_.find(inode); at != entries_.end())
    for (const auto& [holder, lease] : at->second.holders) out.push_back(holder);
  return out;
}

LeaseMode LeaseTable::mode_of(InodeId inode, SessionId session) const {
  const auto at = entries_.find(inode);
  if (at == entries_.end()) return LeaseMode::none;
  const auto holder = at->second.holders.find(session);
  return holder == at->second.holders.end() ? LeaseMode::none : holder->second.mode;
}

std::vector<InodeId> LeaseTable::files_near(InodeId inode, SessionId session, LeaseMode mode,
                                            std::size_t most, bool upwards) const {
  constexpr std::size_t kVisitsPerFile = 8;
  std::vector<InodeId> out;
  const auto collect = [&](auto at, auto end) {
    for (std::size_t left = kVisitsPerFile * most; at != end && left != 0 && out.size() < most;
         ++at, --left) {
      const auto holder = at->second.holders.find(session);
      if (holder != at->second.holders.end() && holder->second.mode == mode && !may_be_directory(at->first))
        out.push_back(at->first);
    }
  };
  if (upwards)
    collect(entries_.upper_bound(inode), entries_.end());
  else
    collect(std::make_reverse_iterator(entries_.lower_bound(inode)), entries_.rend());
  return out;
}

bool LeaseTable::has_writer(InodeId inode) const {
  if (ranges_.has_any(inode)) return true;
  const auto at = entries_.find(inode);
  return at != entries_.end() && at->second.writers != 0;
}

void LeaseTable::begin_change(InodeId inode, SessionId session) { ++entries_[inode].changes[session]; }

void LeaseTable::end_change(InodeId inode, SessionId session) {
  const auto at = entries_.find(inode);
  if (at == entries_.end()) return;
  const auto change = at->second.changes.find(session);
  if (change != at->second.changes.end() && --change->second == 0) at->second.changes.erase(change);
  if (at->second.empty()) entries_.erase(at);
}

bool LeaseTable::changed_by_others(InodeId inode, SessionId session) const {
  const auto at = entries_.find(inode);
  if (at == entries_.end()) return false;
  return std::ranges::any_of(at->second.changes, [&](const auto& change) { return change.first != session; });
}

LeaseMode LeaseTable::grant(InodeId inode, SessionId session, LeaseMode wanted, u64 sequence) {
  if (is_recalled(inode, session) || changed_by_others(inode, session)) return LeaseMode::none;
  if (!in_the_way(inode, session, false).empty() || shared_.has_any(inode)) return LeaseMode::none;
  if (wanted == LeaseMode::write && !in_the_way(inode, session, true).empty()) wanted = LeaseMode::read;
  restore(inode, session, wanted, sequence);
  return mode_of(inode, session);
}

void LeaseTable::restore(InodeId inode, SessionId session, LeaseMode mode, u64 sequence) {
  Entry& entry = entries_[inode];
  auto [holder, is_new] = entry.holders.try_emplace(session);
  if (is_new) ++leases_;
  entry.set_mode(holder->second, std::max(holder->second.mode, mode));
  holder->second.sequence = sequence;
}

void LeaseTable::erase(std::map<InodeId, Entry>::iterator at, SessionId session) {
  if (const auto holder = at->second.holders.find(session); holder != at->second.holders.end())
    at->second.set_mode(holder->second, LeaseMode::none);
  leases_ -= at->second.holders.erase(session);
  if (at->second.empty()) entries_.erase(at);
}

void LeaseTable::reduce(InodeId inode, SessionId session, LeaseMode to) {
  ranges_.drop(inode, session);
  shared_.drop(inode, session);
  const auto at = entries_.find(inode);
  if (at == entries_.end()) return;
  const auto holder = at->second.holders.find(session);
  if (holder == at->second.holders.end()) return;
  if (to == LeaseMode::none) return erase(at, session);
  at->second.set_mode(holder->second, std::min(holder->second.mode, to));
}

void LeaseTable::release(InodeId inode, SessionId session, u64 sequence) {
  const auto at = entries_.find(inode);
  if (at == entries_.end()) return;
  const auto holder = at->second.holders.find(session);
  if (holder != at->second.holders.end() && holder->second.sequence <= sequence) erase(at, session);
}

void LeaseTable::add_counts(std::map<SessionId, Count>& to) const {
  for (const auto& [inode, entry] : entries_)
    for (const auto& [session, holder] : entry.holders) {
      Count& count = to[session];
      ++(holder.mode == LeaseMode::write ? count.write : count.read);
    }
}

void LeaseTable::drop_session(SessionId session) {
  ranges_.drop_session(session);
  shared_.drop_session(session);
  for (auto at = entries_.begin(); at != entries_.end();) erase(at++, session);
}

}  // namespace claudefs::meta
