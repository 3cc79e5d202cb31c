// The shared leases and delegated names of one shard. Plain bookkeeping, like LeaseTable.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "base/ids.h"

namespace claudefs::meta {

class SharedTable {
 public:
  using Name = std::pair<InodeId, u64>;  // directory and cookie
  static constexpr u64 kWhole = 0;       // no cookie: the directory itself

  std::size_t holder_count(InodeId directory) const;
  bool has_any(InodeId directory) const { return holder_count(directory) != 0; }
  bool holds(InodeId directory, SessionId session) const;
  std::vector<SessionId> holders(InodeId directory) const;
  SessionId holder_of(Name name) const;  // 0: it is not delegated

  // Nothing is granted on what a request is changing.
  void begin_change(Name name) { changing_.insert(name); }
  void end_change(Name name) { changing_.erase(changing_.find(name)); }
  bool is_changing(Name name) const { return changing_.contains(name); }

  void grant(InodeId directory, SessionId session) { leases_[directory][session]; }
  // To a holder of the shared lease. Returns false if it has too many.
  bool delegate(Name name, SessionId session, u64 sequence);
  void release(Name name, SessionId session, u64 sequence);  // unless it was delegated again since
  void drop(InodeId directory, SessionId session);
  void drop_session(SessionId session);

 private:
  struct Delegated {
    SessionId session{};
    u64 sequence = 0;
  };
  std::map<InodeId, std::map<SessionId, std::set<u64>>> leases_;  // with the cookies of their names
  std::map<Name, Delegated> names_;
  std::multiset<Name> changing_;
};

}  // namespace claudefs::meta
