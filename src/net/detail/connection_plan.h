// How many connections a client's reactors open to each node, and which reactors carry the traffic of the
// others: docs/formats/rpc.md#connections-of-a-client. No I/O.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "base/ids.h"

namespace claudefs::net::detail {

// Of one reactor. All reactors of a client compute the same carriers.
class ConnectionPlan {
 public:
  void add_node(NodeId node) { nodes_.insert(node); }
  // `further`: the reactors that can carry calls for each other. Empty: this one is on its own.
  void set_siblings(std::vector<unsigned> further, unsigned own);
  void set_crowded(bool is_crowded) { is_crowded_ = is_crowded; }

  bool is_limited() const { return width() != 0; }
  bool uses_carriers() const { return is_limited() && !further_.empty(); }

  // The rest requires is_limited(). This reactor's connections to a node's further reactors:
  unsigned max_for_calls(NodeId node) const;
  unsigned max_for_transfers(NodeId node) const;

  // The reactor that makes this one's calls to a node. It is always the same, which keeps their order.
  unsigned carrier_of_calls(NodeId node) const;
  unsigned carrier_of_transfer(NodeId node);

 private:
  unsigned width() const;  // 0: no limit
  unsigned carrier(NodeId node, unsigned slots, unsigned slot) const;
  unsigned own_slots(NodeId node, unsigned slots) const;

  std::set<NodeId> nodes_;
  std::map<NodeId, unsigned> turns_;  // of the carriers of transfers
  std::vector<unsigned> further_;
  unsigned own_ = 0;
  bool is_crowded_ = false;
};

}  // namespace claudefs::net::detail
