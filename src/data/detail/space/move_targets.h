// Chooses where the balancer moves a strip, so that few new copysets arise: docs/decisions/0022-copysets.md.
// Pure.
#pragma once

#include "data/detail/index/placement.h"
#include "data/detail/space/balance_plan.h"

namespace claudefs::data {

struct MoveTargets {
  cluster::Racks racks;
  Copysets copysets;  // those that cost nothing; empty in a small cluster
  bool may_add_copysets = true;

  // The node that should take strip `i`. Nothing if the strip stays.
  std::optional<NodeId> choose(const std::vector<NodeId>& holders, std::size_t i,
                               const BalancePlan& plan) const;
  bool can_move(const std::vector<NodeId>& holders, const BalancePlan& plan) const;
};

}  // namespace claudefs::data
