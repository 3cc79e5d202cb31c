// Rows that a restore reads or replaces on their way from a backup into the new cluster.
#pragma once

#include <optional>
#include <string_view>

#include "cluster/node_map.h"
#include "meta/restore.h"
#include "meta/tier.h"

namespace claudefs::meta {

// Nothing: it is another row.
std::optional<Tier> tier_in(const Row& row);
std::optional<cluster::NodeMap> node_map_in(const Row& row);
bool is_join_token(const Row& row);

Row keep_copies_row(u64 seconds);
Row tier_row(const Tier& tier);
Row counter_row(std::string_view name, u64 value);

}  // namespace claudefs::meta
