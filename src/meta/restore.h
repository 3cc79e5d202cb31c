// Copies of a shard's rows outside the cluster, and how a new cluster gets them back. docs/architecture/
// metadata-copies.md. Kinds are on the wire: never renumber.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cluster/node_map.h"
#include "meta/context.h"
#include "meta/operations.h"

namespace claudefs::meta {

// Changes nothing. A shard in which nothing happens gets a command by it that is later than a cut.
struct Tick {
  static constexpr u16 kKind = 0x01d8;
  using Reply = Nothing;
  static auto fields(auto&) { return field_list(); }
};

// What a copy names was there at its moment, and lies in objects that were begun until then or soon after.
struct CopySpan {
  Hlc at{};
  Hlc complete{~u64{0}};  // from then on all that it names was in the store; the highest: not yet
  static auto fields(auto& self) { return field_list(self.at, self.complete); }
};
// Shard 0 remembers which copies there are; node/ knows how.
struct NoteCopies {
  static constexpr u16 kKind = 0x01de;
  using Reply = Nothing;
  std::vector<CopySpan> copies;  // also one that is being made
  Buffer record;
  static auto fields(auto& self) { return field_list(self.copies, self.record); }
};
std::optional<NoteCopies> noted_copies(const ReadContext& context);
struct FindCopiesReply {
  std::vector<CopySpan> copies;
  // Whether some copy may name what lay in an object. `emptied`: when the last of it went.
  bool may_name(Hlc begun, Hlc emptied) const;
  static auto fields(auto& self) { return field_list(self.copies); }
};
struct FindCopies {  // query, to shard 0
  static constexpr u16 kKind = 0x01df;
  using Reply = FindCopiesReply;
  static auto fields(auto&) { return field_list(); }
};
// How long copies are kept, in shard 0.
struct KeepCopies {
  static constexpr u16 kKind = 0x01e0;
  using Reply = Nothing;
  u64 seconds = 0;
  static auto fields(auto& self) { return field_list(self.seconds); }
};
std::optional<u64> seconds_to_keep_copies(const ReadContext& context);  // nothing: nobody has said

struct Row {
  std::string key;
  std::string value;
  static auto fields(auto& self) { return field_list(self.key, self.value); }
};
// What the counter of this name stands at, if that is its row; and in a shard.
std::optional<u64> counter_in(const Row& row, std::string_view name);
u64 count_of(const ReadContext& context, std::string_view name);
// A piece of raft::SnapshotSource. Errors: corrupt.
Result<std::vector<Row>> rows_in_piece(const Buffer& piece);

// --- A shard that is being restored does nothing but these commands, and answers nobody. ---

struct BeginRestoreReply {
  bool more = false;   // rows of an earlier try are left: call it again
  bool begun = false;  // the shard was being restored already
  static auto fields(auto& self) { return field_list(self.more, self.begun); }
};
// Removes what a new shard has. Refused (not_empty) if it has files. Ask all shards before the first one
// begins.
struct BeginRestore {
  static constexpr u16 kKind = 0x01d9;
  using Reply = BeginRestoreReply;
  bool only_asks = false;
  static auto fields(auto& self) { return field_list(self.only_asks); }
};
struct PutRows {  // leaves out what belongs to the replica or to the new cluster's nodes
  static constexpr u16 kKind = 0x01da;
  using Reply = Nothing;
  std::vector<Row> rows;
  std::vector<std::string> removed;  // keys of rows that came before, and were gone later
  static auto fields(auto& self) { return field_list(self.rows, self.removed); }
};
struct EndRestore {
  static constexpr u16 kKind = 0x01db;
  using Reply = Nothing;
  // For shard 0: the new cluster's founders, with the backup's settings. An existing map keeps its nodes.
  std::optional<cluster::NodeMap> nodes{};
  static auto fields(auto& self) { return field_list(self.nodes); }
};
// New snapshot IDs are above it, because NFS clients may have handles of snapshots that the backup lacks.
inline constexpr const char* kSnapshotFloorCounter = "snapshot_floor";
// Data commands that may run then, too, are in this range.
inline constexpr u16 kFirstRestoreKind = 0x0250, kLastRestoreKind = 0x025f;

// How a shard stands with the others, in its rows. A copy of all shards is of one moment if for each pair
// the receiver has nothing that the sender has not sent, and all that the sender keeps no more.
class ShardLinks {
 public:
  void add(const Row& row);
  struct Link {
    u64 sent = 0;       // number of the last message to that shard
    u64 kept_from = 0;  // of the first that may not have arrived; 0: all have
    u64 received = 0;   // of the last message from that shard
    static auto fields(auto& self) { return field_list(self.sent, self.kept_from, self.received); }
  };
  std::map<ShardId, Link> links;
  static auto fields(auto& self) { return field_list(self.links); }
};
bool are_of_one_moment(const std::vector<ShardLinks>& shards);  // by number

}  // namespace claudefs::meta
