#include "meta/nodes.h"

#include "base/mutant.h"
#include "meta/detail/keys.h"
#include "meta/ops/ops.h"

namespace claudefs::meta {

std::optional<cluster::NodeMap> load_nodes(const ReadContext& context) {
  return context.load<cluster::NodeMap>(nodes_key());
}

namespace {

Result<Nothing> apply_put_nodes(ApplyContext& context, const PutNodes& op) {
  if (context.shard() != ShardId{0}) return fail(Errc::invalid_argument, "the list of nodes is in shard 0");
  const u64 epoch = load_nodes(context).value_or(cluster::NodeMap{}).epoch;
  if (op.map.epoch != epoch + 1 && !CFS_MUTANT(meta_nodes_overwritten))
    return fail(Errc::conflict, fmt::format("the list of nodes has epoch {} already", epoch));
  context.store(nodes_key(), op.map);
  return Nothing{};
}

}  // namespace

void register_nodes(OperationTable& table) {
  table.command<PutNodes>(apply_put_nodes, claims_nothing);  // KeepAlive tells clients about this
}

}  // namespace claudefs::meta
