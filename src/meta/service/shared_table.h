// The shared leases and delegated names that a leader of release 0.4.0 has granted in one shard.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "base/ids.h"

namespace claudefs::meta {

class SharedTable {
 public:
  using Name = std::pair<InodeId, u64>;  // directory and cookie

  bool has_any(InodeId directory) const { return leases_.contains(directory); }
  bool holds(InodeId directory, SessionId session) const;
  std::vector<SessionId> holders(InodeId directory) const;
  SessionId holder_of(Name name) const;  // 0: it is not delegated

  void restore(InodeId directory, SessionId session, const std::vector<u64>& cookies);
  void drop(InodeId directory, SessionId session);
  void drop_session(SessionId session);

 private:
  std::map<InodeId, std::map<SessionId, std::set<u64>>> leases_;  // with the cookies of their names
  std::map<Name, SessionId> names_;
};

}  // namespace claudefs::meta
