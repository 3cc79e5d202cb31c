// Remembers the supplementary groups of callers for a short time, because asking for them costs a system
// call.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <tuple>
#include <vector>

#include "access/fuse/session.h"
#include "client/types.h"
#include "runtime/env.h"

namespace claudefs::access::fuse::detail {

class CallerCache {
 public:
  CallerCache(runtime::Env& env, const SessionOptions& options)
      : env_(env),
        groups_of_(options.groups_of),
        identity_of_(options.identity_of),
        speaks_for_(options.speaks_for),
        valid_(options.groups_valid) {}

  // Without a uid from the kernel, returns the thread's present credentials, or nobody if they are unknown.
  client::Caller find(u32 pid, u32 uid, u32 gid);
  std::optional<ThreadIdentity> identity_of(u32 pid) const;
  // For statistics only: the thread may have changed its uid since.
  u32 recent_uid(u32 pid, u32 uid);
  // Returns false if nothing was remembered, so that the last answer was fresh.
  bool forget(u32 pid, u32 uid, u32 gid);

 private:
  struct Known {
    std::vector<u32> groups;
    runtime::Instant asked;
    bool used_again = false;
  };
  client::Caller squashed(u32 uid);

  runtime::Env& env_;
  decltype(SessionOptions::groups_of) groups_of_;
  decltype(SessionOptions::identity_of) identity_of_;
  decltype(SessionOptions::speaks_for) speaks_for_;
  runtime::Duration valid_;
  std::map<std::tuple<u32, u32, u32>, Known> known_;
  std::map<u32, u32> recent_uids_;  // by thread
  runtime::Instant recent_uids_expire_{};
  std::set<u32> reported_uids_;
};

}  // namespace claudefs::access::fuse::detail
