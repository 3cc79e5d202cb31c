#include "data/detail/index/hooks.h"

#include <algorithm>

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

// In the home of a chunk that only serves as a hook.
std::string substitute_key(const codec::ChunkHash& name) {
  return std::string(kHookPrefix) + std::string(as_text(name.bytes));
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

FindHome::Reply find_home(const meta::ReadContext& context, const FindHome& op, HomeClaims& claims) {
  FindHome::Reply reply{.is_named_by_hash = context.get(chunk_key(op.hash)).has_value()};
  if (const auto hook = context.load<HookRecord>(hook_key(op.hash))) reply.home = hook->home;
  if (reply.home || !op.claim) return reply;
  const ShardId* const first = CFS_MUTANT(data_home_claim_ignored) ? nullptr : claims.find(op.hash);
  reply.claimed = first != nullptr ? *first : *op.claim;
  claims.put(op.hash, *reply.claimed, 1);
  return reply;
}

void emit_hooks(meta::ApplyContext& context, const std::vector<codec::ChunkHash>& added,
                const std::vector<codec::ChunkHash>& removed) {
  std::vector<codec::ChunkHash> entering, leaving;
  std::ranges::copy_if(added, std::back_inserter(entering), codec::is_homed);
  std::ranges::copy_if(removed, std::back_inserter(leaving), codec::is_homed);
  // A hash may look homed by chance, and older replicas send nothing for it.
  if ((entering.empty() && leaving.empty()) || meta::level_of(context) < meta::kDataPathLevel) return;
  std::map<ShardId, UpdateHooks> by_shard;
  const auto announce = [&](const codec::ChunkHash& name, std::vector<codec::ChunkHash> UpdateHooks::* list) {
    const codec::ChunkHash stem = codec::stem_of_homed(name);
    (by_shard[meta::shard_of_chunk(stem, context.shard_count())].*list).push_back(stem);
  };
  for (const codec::ChunkHash& name : entering)
    if (is_hook(name)) announce(name, &UpdateHooks::added);
  if (by_shard.empty() && entering.size() >= kMinChunksForHook && !CFS_MUTANT(data_batch_without_hook)) {
    const codec::ChunkHash name = std::ranges::min(entering, {}, codec::stem_of_homed);
    context.put(substitute_key(name), {});
    announce(name, &UpdateHooks::added);
  }
  for (const codec::ChunkHash& name : leaving) {
    const bool is_substitute = !is_hook(name) && context.get(substitute_key(name));
    if (is_substitute) context.remove(substitute_key(name));
    if (is_substitute || is_hook(name)) announce(name, &UpdateHooks::removed);
  }
  if (by_shard.empty()) return;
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
