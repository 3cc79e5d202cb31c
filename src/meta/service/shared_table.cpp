#include "meta/service/shared_table.h"

namespace claudefs::meta {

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
  return at == names_.end() ? SessionId{} : at->second;
}

void SharedTable::restore(InodeId directory, SessionId session, const std::vector<u64>& cookies) {
  leases_[directory][session].insert(cookies.begin(), cookies.end());
  for (const u64 cookie : cookies) names_[{directory, cookie}] = session;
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
