#include "data/detail/tier/cold_store.h"

#include <algorithm>

#include "base/mutant.h"
#include "data/backup.h"
#include "data/detail/index/promises.h"
#include "data/detail/tier/flash_rules.h"
#include "data/detail/tier/required.h"
#include "meta/level.h"
#include "meta/shard_cut.h"
#include "meta/warming.h"
#include "runtime/periodic.h"

namespace claudefs::data {

// If the store is away for longer, space has to come back all the same.
constexpr runtime::Duration kStoredWithin = std::chrono::minutes(10);

// A commit's references reach the segment table by messages. Segments without any are awaited for so long.
constexpr runtime::Duration kReferenceDelayMax = std::chrono::seconds(30);

Hlc ColdStore::backup_at(ShardId shard) const {
  const auto found = backups.find(shard);
  return found == backups.end() ? Hlc{} : found->second.at;
}

// Nothing: the level is too low for the row.
static std::optional<Hlc> stored_backup_moment(const meta::ReadContext& state) {
  if (meta::level_of(state) < meta::kResumedBackupLevel) return std::nullopt;
  return meta::awaited_backup(state).value_or(meta::LogChanges{}).at;
}

runtime::Task<void> ColdStore::load_backup(Background* background, ShardId shard) const {
  co_await background->warm(shard, meta::reads_by(stored_backup_moment));
  const meta::ReadContext* state = background->state(shard);
  const std::optional<Hlc> at = state != nullptr ? stored_backup_moment(*state) : std::nullopt;
  if (at && *at != backup_at(shard) && !CFS_MUTANT(backup_new_leader_forgets_moment)) backups[shard] = {*at};
}

runtime::Task<void> ColdStore::abandon_backup(Background* background, ShardId shard) const {
  const meta::AbandonBackup op{backup_at(shard)};
  const meta::ReadContext* state = background->state(shard);
  if (op.at == Hlc{} || state == nullptr) co_return;
  if (meta::level_of(*state) < meta::kResumedBackupLevel) {
    backups.erase(shard);
    co_return;
  }
  runtime::report_outcome("backup_abandon", co_await background->router.call(shard, op).result(), shard);
  co_await load_backup(background, shard);
}

bool ColdStore::backup_may_need(const Background& background, const SegmentRecord& record) const {
  const Hlc at = backup_at(shard_of(record.id));
  if (at == Hlc{} || record.granted > at) return false;
  if (CFS_MUTANT(data_backup_skips_deleted)) return false;
  if (record.ever_live && record.changed > at) return true;  // it died after the moment
  if (later(record.granted, kGrantUse + kReferenceDelayMax) < at) return false;
  if (record.is_final()) return record.may_be_needed();
  return !record.journals.empty() && background.wall() < later(at, kReferenceDelayMax);
}

bool ColdStore::keeps_for_backup(const Background& background, const SegmentRecord& record) const {
  const ShardId shard = shard_of(record.id);
  if (record.state != SegmentState::sealed || !backup_may_need(background, record)) return false;
  const meta::ReadContext& state = *background.state(shard);
  return !state.get(stored_key(record.id)) && is_required(state, record);
}

runtime::Task<Result<void>> confirm_store_owner(cluster::Router* router) {
  const auto confirmed = co_await router->call(ShardId{0}, ConfirmStoreOwner()).result();
  // During an upgrade shard 0's leader may not know the request.
  if (!confirmed && confirmed.error().code != Errc::unsupported) co_return fail(confirmed.error());
  co_return Result<void>();
}

std::shared_ptr<objects::ObjectStore> ColdStore::of(const Background& background, ShardId shard) const {
  const meta::ReadContext* state = background.state(shard);
  if (!now || state == nullptr || meta::level_of(*state) < 2) return nullptr;
  return now();
}

bool ColdStore::awaits_upload(const Background& background, const SegmentRecord& record) const {
  const ShardId shard = shard_of(record.id);
  if (record.state != SegmentState::sealed || later(record.granted, kStoredWithin) <= background.wall() ||
      of(background, shard) == nullptr || is_room_short(background))
    return false;
  const meta::ReadContext& state = *background.state(shard);
  return !state.get(stored_key(record.id)) &&
         FlashRules(state, background.wall()).is_awaited_in_store(record);
}

bool ColdStore::is_room_short(const Background& background) const {
  return std::ranges::any_of(background.router.map().nodes, [this](const cluster::NodeView& node) {
    const auto most = static_cast<double>(node.stats.shard_bytes_max);
    return most != 0 && static_cast<double>(node.stats.shard_bytes) > most * pace.evict_above;
  });
}

}  // namespace claudefs::data
