// A request to the leader of a shard, and the router that finds the leader. Servers and clients use the same
// code.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/ids.h"
#include "cluster/membership.h"
#include "net/rpc.h"

namespace claudefs::cluster {

// Makes sure that a mutation happens once, however often it is sent. sequence 0: not deduplicated (reads,
// idempotent operations). If a session is given, it is the one that asks, and it gets leases with the answer.
struct RequestId {
  SessionId session{};
  u64 sequence = 0;
  u64 done_below = 0;  // the caller has all answers to lower sequences, so their records may be deleted
  static auto fields(auto& self) { return field_list(self.session, self.sequence, self.done_below); }
};

// Leases that come with an answer: docs/architecture/leases.md.
enum class LeaseMode : u8 { none = 0, read = 1, write = 2 };
struct LeaseGrant {
  InodeId inode{};
  LeaseMode mode = LeaseMode::none;
  static auto fields(auto& self) { return field_list(self.inode, self.mode); }
};
struct LeaseGrants {
  Term term{};
  // Counted by the leader: a recall of the same inode with a higher sequence voids the grant.
  u64 sequence = 0;
  std::vector<LeaseGrant> leases;
  static auto fields(auto& self) { return field_list(self.term, self.sequence, self.leases); }
};

struct ShardReply {
  Errc code = Errc::ok;
  std::string text;
  NodeId leader_hint{};  // with not_leader
  Buffer body;
  LeaseGrants grants;
  u64 hlc = 0;  // of a shard that has a change feed
  static auto fields(auto& self) {
    return field_list(self.code, self.text, self.leader_hint, self.body, self.grants, self.hlc);
  }
};
struct ShardRequest {
  static constexpr u16 kMethod = 0x0210;
  using Reply = ShardReply;
  ShardId shard{};
  u16 kind = 0;  // an operation's kKind
  RequestId id;
  Buffer body;  // the encoded operation
  u64 seen_hlc = 0;
  static auto fields(auto& self) {
    return field_list(self.shard, self.kind, self.id, self.body, self.seen_hlc);
  }
};

struct RouterOptions {
  runtime::Duration attempt_timeout{2'000'000'000};
  // Then the call fails with Errc::timed_out, naming the shard.
  runtime::Duration give_up_after{60'000'000'000};
  bool knows_cluster = false;  // an earlier process has reached it with these seeds and credentials
  // For callers that do not repeat refresh(): if all nodes are too slow for the first map, it waits for them.
  bool waits_for_first_map = false;
};

// Finds a shard's leader and follows its hints. Repeats what may be repeated (with the same RequestId), with
// back-off, until the operation's deadline. Errors: the operation's own, or timed_out / unavailable at the
// deadline.
class Router {
 public:
  // `seeds`: the first addresses to ask for the map.
  static std::unique_ptr<Router> create(runtime::Env& env, net::Client& client,
                                        std::vector<std::string> seeds, RouterOptions options = {});
  virtual ~Router() = default;
  // Fetches the map, which the router also does when it needs to. Errors: unavailable, naming the seeds that
  // were tried.
  virtual runtime::Task<Result<void>> refresh() = 0;
  virtual const ClusterMap& map() const = 0;  // last known
  virtual u16 shard_count() const = 0;        // 0 before the first map
  virtual std::string address_of(NodeId node) const = 0;
  // Also for calls under way.
  virtual void set_give_up_after(runtime::Duration) {}
  virtual runtime::Task<Result<Buffer>> call_raw(ShardId shard, u16 kind, RequestId id, Buffer body) = 0;
  // Also returns the leases that were granted, even with an error like not_found. The default is for routers
  // without leases.
  virtual runtime::Task<Result<ShardReply>> call_for_leases(ShardId shard, u16 kind, RequestId id,
                                                            Buffer body) {
    ShardReply reply;
    reply.body = co_await call_raw(shard, kind, id, std::move(body));
    co_return reply;
  }

  // Takes a map that a router on another reactor has fetched.
  virtual void learn(ClusterMap /*map*/) {}

  // `Op` has kKind, Reply, fields(). auto attr = co_await router.call(shard, GetAttr{ino});
  template <class Op>
  runtime::Task<Result<typename Op::Reply>> call(ShardId shard, Op op, RequestId id = {}) {
    return call_and_decode<typename Op::Reply>(shard, Op::kKind, id, wire::encode(op));
  }

  // The highest clock in any reply. Requests carry it, so that change feeds order effects after their causes.
  u64 seen_hlc() const { return seen_hlc_; }
  void observe_hlc(u64 hlc) { seen_hlc_ = std::max(seen_hlc_, hlc); }

 private:
  // Coroutines are slow to compile, so operations with the same reply share one.
  template <class Reply>
  runtime::Task<Result<Reply>> call_and_decode(ShardId shard, u16 kind, RequestId id, Buffer body) {
    const Buffer reply = co_await call_raw(shard, kind, id, std::move(body));
    co_return wire::decode<Reply>(reply);
  }

  u64 seen_hlc_ = 0;
};

}  // namespace claudefs::cluster
