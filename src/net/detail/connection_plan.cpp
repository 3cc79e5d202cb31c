#include "net/detail/connection_plan.h"

namespace claudefs::net::detail {
namespace {

// With fewer nodes, it takes many connections to each to keep all of a client's reactors busy.
constexpr std::size_t kLimitedFromNodes = 6;
constexpr std::size_t kNarrowFromNodes = 12;
// For each unit of width.
constexpr unsigned kTransferSlots = 2;
constexpr unsigned kCallsWithoutSiblings = 3;

}  // namespace

void ConnectionPlan::set_siblings(std::vector<unsigned> further, unsigned own) {
  further_ = std::move(further);
  own_ = own;
}

unsigned ConnectionPlan::width() const {
  if (nodes_.size() >= kNarrowFromNodes) return 1;
  return nodes_.size() >= kLimitedFromNodes || is_crowded_ ? 2 : 0;
}

// Nodes are numbered densely, so their slots go round the reactors evenly.
unsigned ConnectionPlan::carrier(NodeId node, unsigned slots, unsigned slot) const {
  return further_[(node.value * slots + slot) % further_.size()];
}

unsigned ConnectionPlan::own_slots(NodeId node, unsigned slots) const {
  unsigned count = 0;
  for (unsigned slot = 0; slot < slots; ++slot) count += carrier(node, slots, slot) == own_ ? 1 : 0;
  return count;
}

unsigned ConnectionPlan::max_for_calls(NodeId node) const {
  if (further_.empty()) return kCallsWithoutSiblings * width();
  if (own_ == 0) return width();
  return carrier_of_calls(node) == own_ ? 1 : 0;
}

unsigned ConnectionPlan::max_for_transfers(NodeId node) const {
  const unsigned slots = kTransferSlots * width();
  return further_.empty() ? slots : own_slots(node, slots);
}

// The first further reactor appends to journals. An fsync waits for that, so it takes no detour.
unsigned ConnectionPlan::carrier_of_calls(NodeId node) const {
  if (!uses_carriers() || own_ == 0 || own_ == further_.front() || own_slots(node, width()) != 0) return own_;
  return carrier(node, width(), own_ % width());
}

unsigned ConnectionPlan::carrier_of_transfer(NodeId node) {
  const unsigned slots = kTransferSlots * width();
  if (!uses_carriers() || own_slots(node, slots) != 0) return own_;
  return carrier(node, slots, (own_ + turns_[node]++) % slots);
}

}  // namespace claudefs::net::detail
