// Which inodes of a shard a request reads or changes. The leader recalls the leases on these first.
#pragma once

#include <vector>

#include "meta/context.h"

namespace claudefs::meta {

struct EntryClaim {
  InodeId directory{};
  std::string name;
  bool changes = false;
};

struct Claims {
  bool covered = false;             // leases matter for this request
  std::vector<InodeId> changes;     // nobody else may hold a lease
  std::vector<InodeId> reads;       // nobody else may hold a write lease
  SessionId session{};              // the session that the request belongs to, if it is not the sender's
  std::vector<InodeId> named;       // inodes that the request itself names
  std::vector<EntryClaim> entries;  // nobody else may have these names delegated
  // A directory is here once for each of its claims above that shared leases allow.
  std::vector<InodeId> beside_shared;

  // The directories among `inodes` (`changes` or `reads`) on which no session may hold a shared lease.
  std::vector<InodeId> whole_directories(const std::vector<InodeId>& inodes) const;
};

// Collects the claims of one request. Uses the applied state, so the inode behind a name may be another one
// when the request is executed.
class ClaimCollector {
 public:
  explicit ClaimCollector(const ReadContext& state) : state_(state) {}

  void name(InodeId inode) { claims_.named.push_back(inode); }
  void change(InodeId inode) {
    name(inode);
    add(claims_.changes, inode);
  }
  void read(InodeId inode) {
    name(inode);
    add(claims_.reads, inode);
  }
  // These do not check that the session may use the inode.
  void read_without_right(InodeId inode) { add(claims_.reads, inode); }
  void change_without_right(InodeId inode) { add(claims_.changes, inode); }
  // Shared leases allow the next four: docs/architecture/shared-directories.md.
  void read_xattrs(InodeId inode);
  void read_entry(InodeId parent, const std::string& name);  // checks no right to use `parent`
  void change_entry(InodeId parent, const std::string& name);
  // The reply must leave out a directory that may not be shown.
  void read_behind(InodeId parent, const std::string& name);
  void change_name(InodeId parent, const std::string& name) {
    change_entry(parent, name);
    add(claims_.changes, behind(parent, name));
  }
  void cover() { claims_.covered = true; }
  void on_behalf_of(SessionId session) { claims_.session = session; }
  Claims take() { return std::move(claims_); }
  const ReadContext& state() const { return state_; }

 private:
  InodeId behind(InodeId parent, const std::string& name) const;
  void add(std::vector<InodeId>& to, InodeId inode);
  bool add_beside_shared(std::vector<InodeId>& to, InodeId inode);  // false: no directory of this shard
  const ReadContext& state_;
  Claims claims_;
};

// What most rows of the OperationTable need: claims_change<&SetXattr::inode>.
template <auto... Members>
inline constexpr auto claims_change =
    [](ClaimCollector& out, const auto& op) { (out.change(op.*Members), ...); };
template <auto... Members>
inline constexpr auto claims_read = [](ClaimCollector& out, const auto& op) { (out.read(op.*Members), ...); };
template <auto Parent, auto Name>
inline constexpr auto claims_new_entry =
    [](ClaimCollector& out, const auto& op) { out.change_entry(op.*Parent, op.*Name); };
// For operations that are not about inodes, or whose inodes nobody can hold a lease on.
struct ClaimsNothing {};
inline constexpr ClaimsNothing claims_nothing;

// Returns stale if one of the inodes is in another volume than the session's.
Result<void> check_volume(const ReadContext& state, SessionId session, const std::vector<InodeId>& named);

}  // namespace claudefs::meta
