#include "meta/session_replies.h"

#include <map>

#include "meta/lease_operations.h"

namespace claudefs::meta {

Result<Buffer> join_session_lists(const std::vector<Buffer>& replies) {
  std::map<SessionId, AskSessions::Session> sessions;
  for (const Buffer& reply : replies) {
    TRY_ASSIGN(const AskSessions::Reply part, wire::decode<AskSessions::Reply>(reply));
    for (const AskSessions::Session& session : part.sessions) {
      const auto [known, is_new] = sessions.try_emplace(session.id, session);
      if (is_new) continue;
      known->second.read_leases += session.read_leases;
      known->second.write_leases += session.write_leases;
    }
  }
  AskSessions::Reply all;
  for (auto& [id, session] : sessions) all.sessions.push_back(std::move(session));
  return wire::encode(all);
}

}  // namespace claudefs::meta
