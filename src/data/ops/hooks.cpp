#include "data/detail/index/hooks.h"

#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/index/records.h"
#include "meta/data_path.h"
#include "meta/level.h"

namespace claudefs::data {
namespace {

std::string hook_key(const codec::ChunkHash& stem) {
  return std::string(kHookPrefix) + std::string(as_text(stem.bytes).substr(0, codec::kStemBytes));
}

// The newest home wins, because its chunk is likely to live longest.
Result<meta::Nothing> apply_update_hooks(meta::ApplyContext& context, const UpdateHooks& op) {
  for (const codec::ChunkHash& stem : op.added) context.store(hook_key(stem), HookRecord{op.home});
  for (const codec::ChunkHash& stem : op.removed) {
    const std::optional<HookRecord> hook = context.load<HookRecord>(hook_key(stem));
    if (hook && hook->home == op.home && !CFS_MUTANT(data_hook_outlives_chunk))
      context.remove(hook_key(stem));
  }
  return meta::Nothing{};
}

}  // namespace

FindHome::Reply find_home(const meta::ReadContext& context, const FindHome& op) {
  FindHome::Reply reply{.is_named_by_hash = context.get(chunk_key(op.hash)).has_value()};
  if (const auto hook = context.load<HookRecord>(hook_key(op.hash))) reply.home = hook->home;
  return reply;
}

void emit_hooks(meta::ApplyContext& context, const std::vector<codec::ChunkHash>& added,
                const std::vector<codec::ChunkHash>& removed) {
  std::map<ShardId, UpdateHooks> by_shard;
  for (const auto& [names, list] :
       {std::pair(&added, &UpdateHooks::added), std::pair(&removed, &UpdateHooks::removed)})
    for (const codec::ChunkHash& name : *names) {
      if (!is_hook(name) || !codec::is_homed(name)) continue;
      const codec::ChunkHash stem = codec::stem_of_homed(name);
      (by_shard[meta::shard_of_chunk(stem, context.shard_count())].*list).push_back(stem);
    }
  // A hash may look homed by chance, and older replicas send nothing for it.
  if (by_shard.empty() || meta::level_of(context) < meta::kDataPathLevel) return;
  CFS_PROBE(data_hooks_updated, "a home announces hooks");
  for (auto& [shard, op] : by_shard) {
    op.home = context.shard();
    context.emit(shard, op);
  }
}

void register_hooks(meta::OperationTable& table) {
  table.command<UpdateHooks>(apply_update_hooks);
  table.open_to_clients(meta::ClientUse::open, {FindHome::kKind});
}

}  // namespace claudefs::data
