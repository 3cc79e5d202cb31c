#include "data/detail/tier/backup_requests.h"
#include "base/mutant.h"
#include "data/detail/tier/required.h"
#include "meta/warming.h"

#include <algorithm>

namespace claudefs::data {

using runtime::Task;

// What was not yet required at the backup's moment although it should have been.
static std::vector<BackupGap> find_unrequired(const meta::ReadContext& state, Hlc at) {
  std::vector<BackupGap> gaps;
  const meta::ContentScan scan = meta::content_scan_of(state);
  if ((scan.pending || scan.finished > at) && !CFS_MUTANT(backup_complete_before_scan)) {
    for (const VolumeId volume : scan.volumes) gaps.push_back({BackupGap::Cause::not_scanned, volume});
    if (scan.after_upgrade) gaps.push_back({BackupGap::Cause::not_scanned, {}});
  }
  if (last_unrequired_move(state) > at) gaps.push_back({BackupGap::Cause::moved, {}});
  return gaps;
}

static Task<Result<Buffer>> answer_backup(TierTasks tasks, meta::ShardService* service, ShardId shard,
                                          Buffer body) {
  const AskBackupContent op = co_await wire::decode<AskBackupContent>(body);
  co_await service->barrier(shard);
  co_await tasks.store.load_backup(&tasks.background, shard);
  std::vector<BackupGap> unrequired = co_await meta::read_warmed(*service, shard, find_unrequired, op.at);
  if (op.at == Hlc{} || tasks.store.backup_at(shard) != op.at)
    co_return fail(Errc::conflict, fmt::format("shard {} has a new leader, or its uploads fail", shard));
  ColdStore::Backup& backup = tasks.store.backups.at(shard);
  if (!backup.required_by) backup = {op.at, service->machine(shard)->last_hlc(), std::move(unrequired)};
  const std::optional<runtime::Instant> checked = tasks.checker.check_for_backup(shard, op);
  AskBackupContent::Reply reply{checked && tasks.uploader.has_stored_backup(shard, *checked), backup.gaps};
  for (const VolumeId volume : tasks.uploader.volumes_awaited_by_backup(shard))
    reply.gaps.push_back({BackupGap::Cause::not_uploaded, volume});
  if (tasks.checker.has_lost_objects(shard)) reply.gaps.push_back({BackupGap::Cause::object_lost, {}});
  co_return wire::encode(reply);
}

static Task<Result<Buffer>> take_suspect(TierTasks tasks, meta::ShardService* service, ShardId shard,
                                         Buffer body) {
  const SuspectBlob op = co_await wire::decode<SuspectBlob>(body);
  co_await service->barrier(shard);
  tasks.checker.suspect(shard, op.blob);
  co_return wire::encode(meta::Nothing{});
}

void serve_backup_requests(meta::ShardService& service, const TierTasks& tasks) {
  service.add_procedure(AskBackupContent::kKind,
                        [tasks, &service](ShardId shard, cluster::RequestId, Buffer body) {
                          return answer_backup(tasks, &service, shard, std::move(body));
                        });
  service.add_procedure(SuspectBlob::kKind,
                        [tasks, &service](ShardId shard, cluster::RequestId, Buffer body) {
                          return take_suspect(tasks, &service, shard, std::move(body));
                        });
  service.add_alert_source([tasks, &service](std::vector<cluster::Alert>& alerts) {
    if (std::ranges::any_of(service.led(),
                            [&](ShardId shard) { return tasks.checker.has_lost_objects(shard); }))
      alerts.push_back(
          {"object_lost",
           "the object store has lost or archived objects with the only copy of content: "
           "`claudefs fsck --store` names the files. Put the objects back, or delete the files"});
  });
}

}  // namespace claudefs::data
