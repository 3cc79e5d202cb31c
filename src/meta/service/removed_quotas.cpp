// What the home's leader does with the limits of removed directories: finds, restores and expires them.
#include "meta/detail/removed_quotas.h"

#include <set>

#include "meta/commands.h"
#include "meta/detail/permission.h"
#include "meta/detail/quota.h"
#include "meta/detail/volumes.h"
#include "meta/hlc.h"
#include "meta/level.h"
#include "meta/service/namespace_service.h"
#include "meta/snapshots.h"
#include "meta/warming.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::meta {
namespace {

using runtime::Task;

constexpr runtime::Duration kRemovedQuotasRetryAfter = std::chrono::seconds(10);
constexpr runtime::Duration kRemovedQuotasExpireEvery = std::chrono::hours(1);
constexpr runtime::Duration kRetirementHeardAfter = std::chrono::milliseconds(50);
constexpr int kMaxRetirementRounds = 100;
// Covers differing clocks, the time that a snapshot takes, and a trash that expires late.
constexpr i64 kRemovedQuotaMarginSeconds = 3600;

Task<Result<std::optional<Inode>>> find_living_directory(ShardService* service, QuotaSubject subject) {
  const InodeId id{subject.id};
  const Result<InodeReply> found = co_await service->call_op(id.shard(), GetAttributes(id)).result();
  if (!found && found.error().code != Errc::stale) co_return fail(found.error());
  co_return found && found->inode.volume == subject.volume ? std::optional(found->inode) : std::nullopt;
}

Task<Result<bool>> pays_for_anything(ShardService* service, QuotaSubject subject) {
  for (u16 shard = 0; shard < service->shard_count(); ++shard)
    if (!(co_await service->call_op(ShardId{shard}, ReadQuotaRow(subject))).use.is_nothing()) co_return true;
  co_return false;
}

Task<Result<QuotaLimits>> limits_to_restore(ShardService* service, ShardId home, RestoreQuota op) {
  co_await retire_stale_quota(service, home, op.original);
  const QuotaLimits current = load_limit(service->machine(home)->reader(), op.original).limits;
  if (has_limits(current)) {
    const std::optional<Inode> living = co_await find_living_directory(service, op.original);
    if (!living) co_return fail(Errc::conflict, "the directory has just been removed");
    if (living->born == op.born) co_return current;
  }
  for (const Time born : std::array{op.born, Time{}}) {
    const auto kept =
        service->machine(home)->reader().load<RemovedQuotaRecord>(removed_quota_key(op.original, born));
    if (kept && (born == op.born || op.born < kept->removed)) co_return kept->limits;
  }
  co_return QuotaLimits();
}

Task<Result<bool>> give_limits(ShardService* service, QuotaSubject subject, QuotaLimits limits,
                               Caller caller) {
  const std::optional<Inode> directory = co_await find_living_directory(service, subject);
  if (!directory) co_return fail(Errc::not_found, "the directory was removed meanwhile");
  if (!is_owner(caller, *directory)) co_return fail(Errc::not_permitted, "the directory is another user's");
  const ShardId home = home_of(subject, service->shard_count());
  if (!(co_await service->call_op(home, CountDirectory(subject))).done) co_return false;
  if (has_limits((co_await service->call_op(home, QuotaState(subject))).limits)) co_return true;
  co_await service->call_op(home, SetQuota(subject, limits));
  co_return true;
}

// The directories whose home is this shard, and which have limits or lie in another quota directory.
std::vector<QuotaSubject> quota_directories_at_home(const ReadContext& state) {
  std::vector<QuotaSubject> out;
  const std::string prefix = Key(Table::quota_use).be16(static_cast<u16>(QuotaKind::directory)).take();
  state.scan(prefix, prefix, [&](std::string_view key, std::string_view) {
    const QuotaSubject subject = subject_of_quota_key(key);
    if (home_of(subject, state.shard_count()) == state.shard()) out.push_back(subject);
    return true;
  });
  return out;
}

Task<Result<void>> retire_stale_quotas(ShardService* service, ShardId shard) {
  for (const QuotaSubject& subject : co_await read_warmed(*service, shard, quota_directories_at_home))
    co_await retire_stale_quota(service, shard, subject);
  co_return Result<void>();
}

std::vector<RemovedQuotaRecord> all_removed_quotas(const ReadContext& state) {
  std::vector<RemovedQuotaRecord> out;
  const std::string prefix = removed_quotas_key();
  state.scan(prefix, prefix, [&](std::string_view, std::string_view value) {
    const Result<RemovedQuotaRecord> record = wire::decode<RemovedQuotaRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    out.push_back(*record);
    return true;
  });
  return out;
}

Task<Result<std::set<i64>>> snapshot_times_of(ShardService* service, VolumeId volume) {
  std::set<i64> times;
  for (ListSnapshots list{{volume, {}}};;) {
    const ListSnapshots::Reply page = co_await service->call_op(ShardId{0}, list);
    for (const Snapshot& snapshot : page.snapshots) times.insert(snapshot.created.seconds);
    if (page.end) co_return times;
    list.ref = page.snapshots.back().ref;
  }
}

Task<Result<void>> expire_removed_quotas(ShardService* service, ShardId shard, TrashPolicy trash) {
  const i64 now = time_of(hlc_of(service->env().wall_now())).seconds;
  std::map<VolumeId, std::set<i64>> snapshots;
  for (const RemovedQuotaRecord& kept : co_await read_warmed(*service, shard, all_removed_quotas)) {
    const VolumeId volume = kept.subject.volume;
    const i64 first = kept.born.seconds - kRemovedQuotaMarginSeconds;
    const i64 last = kept.removed.seconds + kRemovedQuotaMarginSeconds;
    if (now <
        last + time_in_trash(service->machine(shard)->reader(), volume, trash) / std::chrono::seconds(1))
      continue;
    if (!snapshots.contains(volume)) snapshots[volume] = co_await snapshot_times_of(service, volume);
    if (snapshots[volume].lower_bound(first) == snapshots[volume].upper_bound(last))
      co_await service->propose_op(shard, ForgetRemovedQuota(kept.subject, kept.born));
  }
  co_return Result<void>();
}

// Returns false if nothing is stale.
Task<Result<bool>> propose_retirement(ShardService* service, ShardId home, QuotaSubject subject,
                                      std::optional<InodeId> within) {
  const QuotaRecord heard = load_quota(service->machine(home)->reader(), subject);
  if (level_of(service->machine(home)->reader()) < kRemovedQuotaLevel ||
      (!heard.is_limited() && heard.within == InodeId{}))
    co_return false;
  const std::optional<Inode> living = co_await find_living_directory(service, subject);
  if (living && living->quota_directory == living->id) co_return false;
  // A living directory may have announced its place, and be about to get its first quota.
  bool leaves_enclosing = living && within && *within != heard.within;
  if (!living && heard.within != InodeId{}) leaves_enclosing = !co_await pays_for_anything(service, subject);
  if (!heard.is_limited() && !leaves_enclosing) co_return false;
  const Time removed = living ? living->born : time_of(hlc_of(service->env().wall_now()));
  const RetireQuota retire{subject, {}, removed, heard.version, false, leaves_enclosing};
  co_await service->propose_op(home, retire);
  co_return true;
}

}  // namespace

// A new directory waits until the home has heard, because its announcement would keep the old place.
Task<Result<void>> retire_stale_quota(ShardService* service, ShardId home, QuotaSubject subject,
                                      std::optional<InodeId> within) {
  for (int round = 0; round < kMaxRetirementRounds; ++round) {
    const bool was_stale = co_await propose_retirement(service, home, subject, within);
    if (!was_stale || !within) co_return Result<void>();
    co_await service->env().executor().sleep(kRetirementHeardAfter);
  }
  co_return fail(Errc::busy, "the quota of a removed directory with this id has not ended yet; try again");
}

Task<Result<Buffer>> restore_quota(NamespaceService& leader, Asked<RestoreQuota> asked) {
  ShardService* const service = &leader.service();
  const RestoreQuota& op = asked.op;
  if (op.original.kind != QuotaKind::directory || home_of(op.original, service->shard_count()) != asked.shard)
    co_return fail(Errc::invalid_argument, "this shard is not the home of such a directory");
  co_await service->barrier(asked.shard);
  if (level_of(leader.state(asked.shard)) < kRemovedQuotaLevel)
    co_return fail(Errc::unsupported, kNeedsLevel);
  const QuotaLimits limits = co_await limits_to_restore(service, asked.shard, op);
  RestoreQuota::Reply reply{!has_limits(limits)};
  const QuotaSubject restored{QuotaKind::directory, op.original.volume, op.directory.value};
  if (!reply.done && op.directory != InodeId{})
    reply.done = co_await give_limits(service, restored, limits, op.caller);
  co_return wire::encode(reply);
}

// The search finds directories that were removed below level 5 or while they got their limits, and those
// whose last file has gone.
Task<void> clean_up_removed_quotas(ShardService* service, ShardId shard, TrashPolicy trash) {
  for (bool has_searched = false;;) {
    co_await runtime::sleep_until_round(service->env().executor(),
                                        has_searched ? kRemovedQuotasExpireEvery : kRemovedQuotasRetryAfter);
    if (co_await read_warmed(*service, shard, level_of) < kRemovedQuotaLevel) continue;
    Result<void> done = co_await retire_stale_quotas(service, shard).result();
    has_searched = done.has_value();
    if (done) done = co_await expire_removed_quotas(service, shard, trash).result();
    runtime::report_outcome("removed_quotas", done, shard);
  }
}

}  // namespace claudefs::meta
