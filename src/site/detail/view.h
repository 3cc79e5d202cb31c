// A part of the local volume, with its records brought up to date. Valid while Replica::mutex is held.
#pragma once

#include "site/detail/record.h"
#include "site/detail/replica.h"

namespace claudefs::site {

class View {
 public:
  struct Node {
    Record record;
    meta::InodeState state;
    std::map<Place, meta::LocalName> names;
    bool is_linked() const { return state.inode.nlink != 0; }
  };

  // With a snapshot, files have the content that they have there. It must be newer than all records.
  explicit View(Replica& replica, bool with_data = false, meta::SnapshotId snapshot = {})
      : replica_(replica), with_data_(with_data), snapshot_(snapshot) {}

  // Each also adds the directories above, and stores the records that have changed.
  Task<Result<void>> add_inodes(std::set<meta::LocalId> locals);
  Task<Result<void>> add_objects(std::set<ObjectId> ids);
  // Returns the places that changed while they were read.
  Task<Result<std::set<Place>>> add_occupants(std::set<Place> places);

  const Node* find_linked(ObjectId id) const;
  Task<Result<meta::LocalName>> locate(meta::Inode directory, std::string name);

  bool is_for_older_site = false;  // which takes no object that exceeds a row
  std::map<ObjectId, Node> nodes;
  std::map<meta::LocalId, ObjectId> ids;
  // These changed while they were read, so nothing is known of them.
  std::set<ObjectId> unstable;
  std::set<meta::LocalId> skipped;
  std::set<ObjectId> from_snapshot;
  // A directory with too many extended attributes is in `nodes` with those that it had before, so that its
  // entries replicate. The others are also `unstable` and `skipped`.
  std::map<ObjectId, WaitingChange> too_large;
  std::map<meta::LocalId, ObjectId> too_large_ids;

 private:
  using States = std::map<meta::LocalId, meta::InodeState>;
  Task<Result<States>> read_states(std::set<meta::LocalId> locals);
  Task<Result<void>> find_other_names(States* states, bool everywhere);
  Task<Result<States>> read_with_ancestors(std::set<meta::LocalId> locals);
  std::optional<Node> place_node(const meta::InodeState& state) const;
  ObjectId unique_id(const Node& node, u32 attempt) const;
  ObjectId first_candidate_id(const Node& node) const;
  Task<Result<void>> load_records(std::set<ObjectId> wanted);
  Task<Result<bool>> may_take(ObjectId id, const Node* node);
  Task<Result<ObjectId>> find_shared_id(const Node* node);
  Task<Result<std::optional<ObjectId>>> identify(const Node* node);
  Task<Result<void>> use_snapshot(ObjectId id, Node* node);
  void admit(ObjectId id, Node node);
  void note_too_large(ObjectId id, const Node& node, std::string reason);
  Task<Result<void>> save();

  Replica& replica_;
  bool with_data_;
  meta::SnapshotId snapshot_;
  std::map<ObjectId, Record> stored_;
  std::set<meta::LocalId> with_many_xattrs_;
  std::map<InodeId, ObjectId> linked_;
  std::map<InodeId, meta::FragmentMap> fragments_;
  std::map<ShardId, meta::StoreRecords> bindings_, records_;
};

}  // namespace claudefs::site
