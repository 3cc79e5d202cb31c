#include "simulator/quota_limits.h"

#include "base/probe.h"
#include "meta/audit.h"
#include "meta/quota_changes.h"
#include "meta/volumes.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;

namespace {

// Mostly small limits: some are used up at once, some never.
meta::QuotaLimits draw_limits(sim::RandomStream& random) {
  meta::QuotaLimits out;
  if (random.chance(250'000)) return out;
  if (random.coin()) out.hard.bytes = static_cast<i64>(u64{4096} << random.between(0, 10));
  if (random.coin()) out.hard.inodes = static_cast<i64>(random.between(1, 40));
  if (random.chance(250'000)) out.soft.inodes = static_cast<i64>(random.between(1, 20));
  out.grace_seconds = random.between(0, 60);
  return out;
}

// For a directory, the last field chooses one of those that exist when the limit is set.
meta::QuotaSubject draw_subject(sim::RandomStream& random, VolumeId volume, bool directories) {
  const u64 kind = random.between(0, 9);
  if (directories && random.coin()) return {meta::QuotaKind::directory, volume, random.between(0, 1000)};
  if (kind == 0) return {meta::QuotaKind::volume, volume, 0};
  if (kind < 7) return {meta::QuotaKind::user, volume, random.between(0, 4)};
  return {meta::QuotaKind::group, volume, random.between(0, 2)};
}

// Returns a directory on some shard; 0 if there is none.
runtime::Task<Result<InodeId>> some_directory(meta::ShardService& service, VolumeId volume, u64 draw) {
  const ShardId shard{static_cast<u16>(draw % service.shard_count())};
  meta::AuditInodes every;
  every.rows_max = 10'000;
  const meta::AuditInodes::Reply all = co_await service.call_op(shard, every);
  std::vector<InodeId> out;
  for (const auto& row : all.rows)
    if (row.inode.type == meta::FileType::directory && row.inode.volume == volume && !is_fragment(row.inode))
      out.push_back(row.inode.id);
  co_return out.empty() ? InodeId() : out[draw % out.size()];
}

runtime::Task<void> set_later(Server* server, runtime::Duration after, meta::SetQuota op) {
  co_await server->machine->executor().sleep(after);
  if (!server->serves()) co_return;
  meta::ShardService& service = server->node->service();
  if (op.subject.kind == meta::QuotaKind::directory) {
    const Result<InodeId> drawn = co_await some_directory(service, op.subject.volume, op.subject.id).result();
    if (!drawn || *drawn == InodeId()) co_return;
    op.subject.id = drawn->value;
    CFS_PROBE(sim_quota_of_directory, "a directory with whatever is in it gets a quota");
  }
  (void)co_await service.call_op(meta::home_of(op.subject, service.shard_count()), op).result();
}

runtime::Task<void> import_later(Server* server, runtime::Duration after, meta::ChangeQuotas op) {
  co_await server->machine->executor().sleep(after);
  if (!server->serves()) co_return;
  if (co_await server->node->service().call_op(ShardId{0}, op).result())
    CFS_PROBE(sim_quotas_imported, "defaults and several limits are changed at once");
}

meta::ChangeQuotas draw_import(sim::RandomStream& random, VolumeId volume) {
  meta::ChangeQuotas op{random.between(1, u64{1} << 62), {}};
  for (u64 left = random.between(1, 4); left != 0; --left) {
    meta::QuotaSubject subject = draw_subject(random, volume, false);
    if (meta::is_owner_kind(subject.kind) && random.coin()) subject = meta::default_subject_of(subject);
    op.changes.push_back(
        {subject, random.chance(250'000) ? std::nullopt : std::optional(draw_limits(random))});
  }
  return op;
}

}  // namespace

void change_limits(Cluster& cluster, const Plan& plan, u32 round) {
  sim::RandomStream random(plan.seed, "limits", round);
  // The volume in which all clients work; the second volume is the first one that is created.
  const VolumeId volume{meta::kDefaultVolume.value + (plan.cluster.second_volume ? 1 : 0)};
  // Only in some runs, because names cannot move between such directories.
  const bool directories = sim::RandomStream(plan.seed, "quotas of directories").chance(400'000);
  for (u32 i = 0; i < plan.limits; ++i) {
    Server& server = *cluster.servers()[random.between(0, cluster.servers().size() - 1)];
    const runtime::Duration after = random.between_times(0s, plan.round_time);
    const meta::QuotaSubject subject = draw_subject(random, volume, directories);
    const meta::SetQuota op{subject, draw_limits(random)};
    if (server.serves()) server.scope->spawn(set_later(&server, after, op));
  }
  sim::RandomStream imports(plan.seed, "imports of quotas", round);
  if (plan.limits == 0 || !sim::RandomStream(plan.seed, "default quotas").coin()) return;
  Server& server = *cluster.servers()[imports.between(0, cluster.servers().size() - 1)];
  const runtime::Duration after = imports.between_times(0s, plan.round_time);
  if (server.serves()) server.scope->spawn(import_later(&server, after, draw_import(imports, volume)));
}

}  // namespace claudefs::simulator
