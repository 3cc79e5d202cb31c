#include "meta/level.h"

#include "meta/data_path.h"
#include "meta/detail/keys.h"
#include "meta/detail/last_use.h"
#include "meta/detail/namespace.h"
#include "meta/detail/records.h"
#include "meta/detail/volumes.h"
#include "meta/exports.h"
#include "meta/nodes.h"
#include "meta/operation_table.h"
#include "meta/renamed_at.h"

namespace claudefs::meta {
namespace {

constexpr i64 kNewFor = 3600;  // seconds

void raise_level(ApplyContext& context, u32 level) {
  if (level >= kRenamedAtLevel && level_of(context) < kRenamedAtLevel) note_renames_stamped(context);
  if (level > level_of(context)) context.store(level_key(), NumberRecord{level});
}

// A node that has lost its disk may take an old cluster for a new one.
bool is_young(const ApplyContext& context, const Inode& root) {
  return context.now().seconds - root.born.seconds <= kNewFor;
}

// Only while the level rises: releases that know only level 1 cannot read this policy.
Result<void> begin_with_fast_names(ApplyContext& context) {
  if (context.get(volume_key(kDefaultVolume))) return {};  // somebody has chosen
  const Result<Inode> root = load_inode(context, kRootInode);
  if (!root) return fail(Errc::unavailable, "the root directory is not made yet; try again");
  if (!is_young(context, *root)) return {};
  Volume volume = *load_volume(context, kDefaultVolume);
  volume.policy.names = NameSync::fast;
  ++volume.version;
  context.store(volume_key(kDefaultVolume), volume);
  return {};
}

void set_defaults_of_level_4(ApplyContext& context, u32 level) {
  static_assert(kReplicasByLayoutLevel == kDataPathLevel);
  std::optional<cluster::NodeMap> map = load_nodes(context);
  if (!map) return;
  map->metadata_replicas = kReplicasByLayout;
  const Result<Inode> root = load_inode(context, kRootInode);
  if (level_of(context) == 1 && root && is_young(context, *root)) {
    map->min_client_level = std::min(level, kLargeDataLevel);
    map->strips_bypass_tls = true;
  }
  ++map->epoch;
  context.store(nodes_key(), *map);
}

Result<Nothing> apply_set_level(ApplyContext& context, const SetLevel& op) {
  if (context.shard() != ShardId{0}) return fail(Errc::invalid_argument, "shard 0 decides the level");
  if (op.level <= level_of(context)) return Nothing{};
  if (op.new_cluster) TRY(begin_with_fast_names(context));
  if (op.new_cluster && op.level >= 3 && level_of(context) == 1) require_reserved_ports_by_default(context);
  if (op.new_cluster && op.level >= kReplicasByLayoutLevel) set_defaults_of_level_4(context, op.level);
  raise_level(context, op.level);
  for (u16 shard = 1; shard < context.shard_count(); ++shard)
    context.emit(ShardId{shard}, TellLevel{op.level});
  return Nothing{};
}

Result<Nothing> apply_tell_level(ApplyContext& context, const TellLevel& op) {
  raise_level(context, op.level);
  return Nothing{};
}

}  // namespace

u32 level_of(const ReadContext& context) {
  return static_cast<u32>(context.load<NumberRecord>(level_key()).value_or(NumberRecord{1}).value);
}

void register_level(OperationTable& table) {
  table.command<SetLevel>(apply_set_level, claims_nothing);
  table.command<TellLevel>(apply_tell_level, claims_nothing);
}

}  // namespace claudefs::meta
