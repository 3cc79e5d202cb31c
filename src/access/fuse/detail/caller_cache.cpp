#include "access/fuse/detail/caller_cache.h"

#include "access/fuse/detail/newer.h"
#include "base/log.h"
#include "meta/squash.h"

namespace claudefs::access::fuse::detail {
namespace {
constexpr std::size_t kKnownMax = 4096;
}  // namespace

client::Caller CallerCache::find(u32 pid, u32 uid, u32 gid) {
  if (uid == kNoCallerId) {
    const std::optional<ThreadIdentity> thread = identity_of(pid);
    if (!thread) return {meta::kNobody, meta::kNobody, {}};
    return !speaks_for_ || speaks_for_(thread->caller.uid) ? thread->caller : squashed(thread->caller.uid);
  }
  if (speaks_for_ && !speaks_for_(uid)) return squashed(uid);
  // Root needs no groups. pid 0 is a thread of the kernel or of another pid namespace.
  if (uid == 0 || pid == 0 || !groups_of_) return {uid, gid, {}};
  const std::tuple key(pid, uid, gid);
  const runtime::Instant now = env_.now();
  auto at = known_.find(key);
  if (at == known_.end() || now - at->second.asked >= valid_) {
    if (known_.size() >= kKnownMax) known_.clear();
    at = known_.insert_or_assign(key, Known{groups_of_(pid), now, false}).first;
  } else {
    at->second.used_again = true;
  }
  return {uid, gid, at->second.groups};
}

client::Caller CallerCache::squashed(u32 uid) {
  if (uid != 0 && reported_uids_.size() < kKnownMax && reported_uids_.insert(uid).second)
    log::warn("fuse",
              "a user is outside this client's --uid ranges: files that it creates belong to nobody, so it "
              "cannot change them later; enroll the client with a token that includes the user",
              {log::kv("uid", uid)});
  return {meta::kNobody, meta::kNobody, {}};
}

std::optional<ThreadIdentity> CallerCache::identity_of(u32 pid) const {
  return pid != 0 && identity_of_ ? identity_of_(pid) : std::nullopt;
}

u32 CallerCache::recent_uid(u32 pid, u32 uid) {
  if (uid != kNoCallerId) return uid;
  if (env_.now() >= recent_uids_expire_) {
    recent_uids_.clear();
    recent_uids_expire_ = env_.now() + valid_;
  }
  const auto [at, is_new] = recent_uids_.try_emplace(pid, meta::kNobody);
  if (is_new)
    if (const std::optional<ThreadIdentity> thread = identity_of(pid)) at->second = thread->caller.uid;
  return at->second;
}

bool CallerCache::forget(u32 pid, u32 uid, u32 gid) {
  const auto at = known_.find(std::tuple(pid, uid, gid));
  if (at == known_.end()) return false;
  const bool was_old = at->second.used_again;
  known_.erase(at);
  return was_old;
}

}  // namespace claudefs::access::fuse::detail
