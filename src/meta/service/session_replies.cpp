#include "meta/session_replies.h"

#include <algorithm>
#include <map>

#include "meta/session_routes.h"

namespace claudefs::meta {

Result<Buffer> join_keep_alive_replies(const std::vector<Buffer>& replies) {
  TRY_ASSIGN(RoutedKeepAliveReply all, wire::decode<RoutedKeepAliveReply>(replies.front()));
  for (std::size_t i = 1; i < replies.size(); ++i) {
    if (replies[i].empty()) {
      all.monitors_session = true;  // that reactor is late, and may need further keep-alives
      continue;
    }
    TRY_ASSIGN(const RoutedKeepAliveReply part, wire::decode<RoutedKeepAliveReply>(replies[i]));
    all.shards.insert(all.shards.end(), part.shards.begin(), part.shards.end());
    all.led.insert(all.led.end(), part.led.begin(), part.led.end());
    all.fenced |= part.fenced;
    all.monitors_session |= part.monitors_session;
    all.level = std::max(all.level, part.level);
  }
  std::ranges::sort(all.shards, {}, &KeepAliveReply::Shard::shard);
  std::ranges::sort(all.led);
  return wire::encode(all);
}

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
