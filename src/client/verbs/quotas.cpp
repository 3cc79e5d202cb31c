#include "base/mutant.h"
#include "client/detail/state.h"
#include "client/quota.h"

namespace claudefs::client {

namespace {

Task<Result<void>> add_quota(State* state, meta::QuotaSubject subject, QuotaTable* out, InodeId* within) {
  meta::QuotaSubject stored = subject;
  if (subject.kind == meta::QuotaKind::tenant) stored.volume = {};  // the volume only proves the right to ask
  const ShardId home = meta::home_of(stored, state->session.router().shard_count());
  const meta::QuotaStateReply quota = co_await state->session.ask(home, meta::QuotaState(subject, true));
  *within = quota.within;
  (*out)[subject] = {quota.use, quota.limits, quota.bytes_over_since, quota.inodes_over_since};
  co_return Result<void>();
}

}  // namespace

Task<Result<QuotaTable>> FileSystem::quotas(InodeId where, Caller caller) {
  State& state = *state_;
  caller = state.session.known_as(std::move(caller));
  const Inode inode = co_await get_attributes(where);
  // The servers count only what they have got.
  if (!CFS_MUTANT(client_quotas_before_own_changes)) co_await state.held.flush();
  caller.groups.push_back(caller.gid);
  QuotaTable out;
  InodeId next = inode.quota_directory, none{};
  co_await add_quota(&state, {meta::QuotaKind::volume, inode.volume, 0}, &out, &none);
  co_await add_quota(&state, {meta::QuotaKind::user, inode.volume, caller.uid}, &out, &none);
  for (const u32 group : std::set<u32>(caller.groups.begin(), caller.groups.end()))
    co_await add_quota(&state, {meta::QuotaKind::group, inode.volume, group}, &out, &none);
  if (const u32 tenant = state.session.tenant())
    co_await add_quota(&state, {meta::QuotaKind::tenant, inode.volume, tenant}, &out, &none);
  while (next != InodeId{})
    co_await add_quota(&state, {meta::QuotaKind::directory, inode.volume, next.value}, &out, &next);
  co_return out;
}

}  // namespace claudefs::client
