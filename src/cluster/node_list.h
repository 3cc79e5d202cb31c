// The newest node map that this server knows, and the birth of the cluster that it belongs to. Both are
// stored with the server's metadata. So a server that starts with the first cluster file still knows the
// nodes that were added later.
#pragma once

#include <memory>

#include "cluster/node_map.h"
#include "net/rpc.h"
#include "store/kv.h"

namespace claudefs::cluster {

// What a server answers to AskNodes. The birth is the payload, because the map itself is also a row of
// shard 0, which older releases write.
struct ToldNodes {
  NodeMap map;
  net::Birth birth = net::Birth::none;

  net::TypedReply<NodeMap> to_reply() const;
  static Result<ToldNodes> from(const net::Reply& reply);
};
runtime::Task<Result<ToldNodes>> ask_nodes(net::Client* client, std::string address,
                                           runtime::Duration timeout);

class NodeList {
 public:
  // Takes the map from `kv` or, if there is none, from the cluster file. `kv` must outlive this.
  static Result<std::shared_ptr<NodeList>> open(store::Kv& kv, const ClusterSpec& spec);

  // For nodes in the cluster file, the address is the one from the file, where an operator can change it.
  const NodeMap& map() const { return map_; }
  std::string address_of(NodeId id) const;  // empty: not known
  net::Birth birth() const { return birth_; }
  bool is_birth_durable() const { return birth_is_durable_; }  // also while there is none
  // Takes `map` if it is newer. It is in use at once, and durable when this ends.
  runtime::Task<Result<void>> learn(NodeMap map);
  // The same, and takes the birth if this server has none. What comes from another birth is ignored.
  runtime::Task<Result<void>> learn(ToldNodes told);
  // For others. They must not hear of a birth that this server could forget.
  runtime::Task<Result<ToldNodes>> tell();
  // `changed` is called as soon as the map or the birth is another.
  void on_change(std::function<void()> changed) { changed_ = std::move(changed); }

 private:
  NodeList(store::Kv& kv, const ClusterSpec& spec) : kv_(kv), spec_(spec) {}
  void take(NodeMap map);
  runtime::Task<Result<void>> flush();

  store::Kv& kv_;
  const ClusterSpec spec_;
  NodeMap map_;
  net::Birth birth_ = net::Birth::none;
  bool birth_is_durable_ = true;
  std::function<void()> changed_;
};

}  // namespace claudefs::cluster
