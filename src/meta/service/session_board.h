// The table from which a node's main reactor answers keep-alives for the other reactors, and in which these
// read when a session was heard: docs/architecture/leases.md#keep-alives-on-a-node.
//
// It only repeats what a shard's own reactor has answered to that session in this term, and only while the
// shard's Raft lease holds. In every other case that reactor must be asked.
#pragma once

#include <bitset>
#include <map>

#include "meta/session_routes.h"
#include "net/partition.h"
#include "raft/leader_sign.h"
#include "runtime/thread_lock.h"

namespace claudefs::meta {

// Of a session in a shard.
enum class Standing : u8 {
  unknown,
  // The session's record was not read, so these hold only while the shard is quiescent.
  idle_absent,
  idle_attached,
  absent,  // and not fenced
  renewable,
};

// Any reactor may use it.
class SessionBoard {
 public:
  SessionBoard(u16 shards, unsigned reactors) : shards_(shards), reactors_(reactors) {}

  // For the main reactor.
  using Reactors = std::bitset<net::kPartitions>;
  struct Answer {
    RoutedKeepAliveReply reply;
    Reactors to_ask;  // the reply lacks their shards
  };
  // Records the keep-alive. `is_news`: its connection, sender or timeout has changed, which all must learn.
  Answer answer(const KeepAlive& message, bool is_news, runtime::Instant now);
  void erase(SessionId session);

  // For the reactor of the shard.
  void begin_leading(ShardId shard, Term term, std::shared_ptr<const raft::LeaderSign> sign);
  void end_leading(ShardId shard);
  void describe(ShardId shard, Hlc limited, u32 level);  // before the first vouch() that is not idle
  void vouch(ShardId shard, SessionId session, Standing standing);
  void withdraw(ShardId shard, SessionId session);
  // Returns when the session was heard, if that was at `since` or later. Otherwise withdraws its standing in
  // the same step, so that no renewal comes between this verdict and a fence.
  std::optional<runtime::Instant> heard_or_withdraw(ShardId shard, SessionId session, runtime::Instant since);
  std::optional<runtime::Instant> heard(SessionId session) const;

  // The reactor gets the next keep-alive of this session, or of each.
  void introduce_again(unsigned reactor, SessionId session);
  void introduce_again(unsigned reactor);

 private:
  struct Shard {
    Term term{};
    unsigned reactor = 0;
    std::shared_ptr<const raft::LeaderSign> sign;
    Hlc limited{};
    u32 level = 0;
  };
  struct Session {
    runtime::Instant heard{};
    Reactors introduced;
    std::vector<Standing> standings;  // by shard
  };
  static bool add_shard(RoutedKeepAliveReply& reply, ShardId id, const Shard& shard, Standing standing,
                        runtime::Instant now);

  const u16 shards_;
  const unsigned reactors_;
  mutable runtime::ThreadLock lock_;  // for the rest
  std::map<ShardId, Shard> led_;
  std::map<SessionId, Session> sessions_;
};

}  // namespace claudefs::meta
