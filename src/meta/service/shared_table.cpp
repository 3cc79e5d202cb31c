#include "meta/service/shared_table.h"

#include "meta/shared_directory.h"

namespace claudefs::meta {

std::size_t SharedTable::holder_count(InodeId directory) const {
  const auto at = leases_.find(directory);
  return at == leases_.end() ? 0 : at->second.size();
}

bool SharedTable::holds(InodeId directory, SessionId session) const {
  const auto at = leases_.find(directory);
  return at != leases_.end() && at->second.contains(session);
}

std::vector<SessionId> SharedTable::holders(InodeId directory) const {
  std::vector<SessionId> out;
  if (const auto at = leases_.find(directory); at != leases_.end())
    for (const auto& [session, names] : at->second) out.push_back(session);
  return out;
}

SessionId SharedTable::holder_of(Name name) const {
  const auto at = names_.find(name);
  return at == names_.end() ? SessionId{} : at->second.session;
}

bool SharedTable::delegate(Name name, SessionId session, u64 sequence) {
  std::set<u64>& own = leases_.at(name.first).at(session);
  if (own.size() >= kMaxDelegatedNames) return false;
  own.insert(name.second);
  names_[name] = {session, sequence};
  return true;
}

void SharedTable::release(Name name, SessionId session, u64 sequence) {
  const auto at = names_.find(name);
  if (at == names_.end() || at->second.session != session || at->second.sequence > sequence) return;
  names_.erase(at);
  leases_.at(name.first).at(session).erase(name.second);
}

void SharedTable::drop(InodeId directory, SessionId session) {
  const auto at = leases_.find(directory);
  if (at == leases_.end() || !at->second.contains(session)) return;
  for (const u64 cookie : at->second.at(session))
    if (holder_of({directory, cookie}) == session) names_.erase({directory, cookie});
  at->second.erase(session);
  if (at->second.empty()) leases_.erase(at);
}

void SharedTable::drop_session(SessionId session) {
  for (auto at = leases_.begin(); at != leases_.end();) drop((at++)->first, session);
}

}  // namespace claudefs::meta
