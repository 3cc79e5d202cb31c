#include "data/detail/tier/backup_requests.h"

#include <algorithm>

namespace claudefs::data {

using runtime::Task;

static Task<Result<Buffer>> answer_backup(TierTasks tasks, meta::ShardService* service, ShardId shard,
                                          Buffer body) {
  const AskBackupContent op = co_await wire::decode<AskBackupContent>(body);
  co_await service->barrier(shard);
  if (tasks.store.backup_at(shard) != op.at)
    co_return fail(Errc::conflict, fmt::format("shard {} has a new leader, or its uploads fail", shard));
  const std::optional<runtime::Instant> checked = tasks.checker.check_for_backup(shard, op);
  co_return wire::encode(
      AskBackupContent::Reply{checked && tasks.uploader.has_stored_backup(shard, *checked)});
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
