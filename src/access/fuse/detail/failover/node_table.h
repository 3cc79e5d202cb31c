// The nodes that the kernel holds. Their ids are our own and never reused, because an inode id means nothing
// at the other site. After a move, a node is bound again through one of its names.
#pragma once

#include <linux/fuse.h>

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "base/ids.h"

namespace claudefs::access::fuse::detail::failover {

struct Name {
  u64 parent = 0;
  std::string text;
  auto operator<=>(const Name&) const = default;
};

// What tells, at both sites, whether a file has the same content.
struct Version {
  u64 size = 0;
  u64 seconds = 0;
  u32 nanoseconds = 0;
  static Version of(const fuse_attr& attr) { return {attr.size, attr.mtime, attr.mtimensec}; }
  bool operator==(const Version&) const = default;
};

struct HeldLock {
  enum class Kind : u8 { posix, flock, share };
  u64 handle = 0;
  Kind kind = Kind::posix;
  u64 owner = 0, start = 0, end = 0;
  auto operator<=>(const HeldLock&) const = default;
};

struct Node {
  u64 id = 0;
  u64 generation = 0;
  u64 inode_number = 0;  // st_ino
  u64 lookups = 0;
  u32 type = 0;          // S_IFMT bits
  u32 uid = 0, gid = 0;  // of a caller who may look it up
  u32 handles = 0;
  std::set<Name> names;
  std::set<HeldLock> locks;
  std::optional<Version> version;  // unknown after a write
  u64 changed_at = 0;              // replies to calls up to this number may have an older version
  bool is_stale = false;           // for good
  bool has_foreign_pages = false;  // cached from another site, so no lease covers them

  struct Binding {
    u64 id = 0;  // at the current site; 0: not bound
    u64 generation = 0;
    u64 lookups = 0;
  } site;
};
using NodePtr = std::shared_ptr<Node>;

class NodeTable {
 public:
  NodeTable();
  const std::map<u64, NodePtr>& all() const { return nodes_; }
  // These return null if there is none.
  NodePtr find(u64 id) const;
  NodePtr find(const Name& name) const;
  NodePtr find_bound(u64 site_id) const;

  // Counts one lookup of a site's entry. The node is the one bound to it, else `candidate` if that is
  // unbound and has the same version, else a new one.
  NodePtr add_lookup(const fuse_entry_out& entry, const NodePtr& candidate);
  // Returns what the site must forget in turn.
  Node::Binding forget(u64 id, u64 count);
  Node::Binding unbind(Node& node);

  void set_name(const Name& name, const NodePtr& node);  // null removes the name
  void rename(const Name& from, const Name& to, bool exchange);
  std::string path_of(const Node& node) const;
  std::string path_of(const Name& name) const;

  // Remote renames can leave a cycle among the names that we know.
  static constexpr unsigned kMaxDepth = 2048;

 private:
  void remove_names(Node& node);

  std::map<u64, NodePtr> nodes_;
  std::map<u64, NodePtr> bound_;
  std::map<Name, NodePtr> named_;
  u64 last_id_ = FUSE_ROOT_ID;
};

}  // namespace claudefs::access::fuse::detail::failover
