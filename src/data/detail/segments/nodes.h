// Calls data nodes. It remembers for a short time which nodes failed, and avoids them before the cluster map
// knows.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cluster/shard_call.h"
#include "data/layouts.h"
#include "meta/levels.h"
#include "net/transfer.h"
#include "runtime/env.h"
#include "runtime/scope.h"

namespace claudefs::data {

class Nodes {
 public:
  Nodes(runtime::Env& env, net::Client& client, cluster::Router& router, SessionId writer = {})
      : env_(env), client_(client), router_(router), writer_(writer) {}
  SessionId writer() const { return writer_; }  // whose reservations writes use

  template <class M>
  using Answer = runtime::Task<Result<net::TypedReply<typename M::Reply>>>;
  // `least`: what the payload needs, unless the cluster keeps everything in TLS.
  template <class M>
  Answer<M> call(NodeId node, M message, runtime::Duration timeout, Buffer payload = {},
                 net::Protection least = net::Protection::tls) {
    return call_and_note(&avoided_, node, std::move(message), timeout, std::move(payload),
                         map().strips_bypass_tls ? least : net::Protection::tls);
  }
  // Use this for calls that need the object store. A failure may be the store's, so the node stays usable for
  // all else.
  template <class M>
  Answer<M> call_for_store(NodeId node, M message, runtime::Duration timeout) {
    return call_and_note(&avoided_for_store_, node, std::move(message), timeout, {}, net::Protection::tls);
  }

  void avoid(NodeId node);  // as after a call that has failed

  // True if the map says that the node is up, and it has not just failed.
  bool usable(NodeId node) const;
  std::vector<NodeId> usable() const;            // sorted
  std::vector<NodeId> usable_for_store() const;  // sorted
  // True if the node is usable and its disk takes data: new shards and journals may go there.
  bool writable(NodeId node) const;
  std::vector<NodeId> writable() const;         // sorted
  std::vector<NodeId> writable_by_map() const;  // also those that have just failed
  std::vector<NodeId> up() const;               // as the map says
  std::map<NodeId, u64> sizes() const;          // how many bytes of shards each may hold
  const cluster::ClusterMap& map() const { return router_.map(); }
  bool is_at_level(u32 level);  // cheap enough for each read
  LayoutPolicy layouts() const { return LayoutPolicy(map()); }
  u32 segment_bytes(Redundancy wanted);  // that of layouts(), cached for a second
  cluster::Racks racks() const { return router_.map().racks_of_nodes(); }
  std::size_t total() const { return router_.map().nodes.size(); }
  // Fetches the map again, unless that was done within the last second.
  runtime::Task<void> refresh();

 private:
  using AvoidedUntil = std::map<NodeId, runtime::Instant>;
  template <class M>
  Answer<M> call_and_note(AvoidedUntil* avoided, NodeId node, M message, runtime::Duration timeout,
                          Buffer payload, net::Protection protection) {
    if constexpr (requires { message.payer; }) message.payer = writer_;
    // The node may have been added since the last refresh.
    if (router_.address_of(node).empty()) co_await refresh();
    const std::string address = router_.address_of(node);
    if (address.empty()) co_return fail(Errc::unavailable, fmt::format("node {} has no known address", node));
    auto reply =
        co_await net::transfer(client_, address, std::move(message), timeout, std::move(payload), protection)
            .result();
    if (!reply) note(*avoided, node, reply.error());
    co_return reply;
  }
  void note(AvoidedUntil& avoided, NodeId node, const Error& error);
  bool has_sound_disks(NodeId node) const;
  bool is_avoided(NodeId node) const;
  bool is_in(const AvoidedUntil& avoided, NodeId node) const;

  runtime::Env& env_;
  net::Client& client_;
  cluster::Router& router_;
  SessionId writer_;
  AvoidedUntil avoided_, avoided_for_store_;
  u32 level_ = 1;  // it never falls
  runtime::Instant refreshed_{INT64_MIN / 2};
  struct SegmentBytes {
    u32 bytes = 0;
    Redundancy wanted;
    runtime::Instant until{INT64_MIN / 2};
  } segment_bytes_;
};

}  // namespace claudefs::data
