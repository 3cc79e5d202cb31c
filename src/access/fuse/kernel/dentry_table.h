// The positive dentries that the kernel has, as far as our replies tell. The kernel may have evicted some.
#pragma once

#include <list>
#include <optional>
#include <unordered_map>

#include "access/fuse/kernel/directory_places.h"
#include "base/id_table.h"
#include "runtime/env.h"

namespace claudefs::access::fuse::detail {

struct Dentry {
  InodeId inode{};
  runtime::Instant replied_at{};
  std::optional<runtime::Instant> cached_until;  // nothing: every use of it begins with a lookup
  runtime::Instant created_at{};                 // set by the table; a revalidation does not change it
};

class DentryTable {
 public:
  const Dentry* find(const Place& place) const;
  // The most recent few: a file may have thousands of links.
  std::vector<Place> places_of(InodeId inode) const;

  void set(Place place, const Dentry& dentry);
  void expire(const Place& place);
  std::optional<Dentry> remove(const Place& place);
  void rename(const Place& from, const Place& to, bool exchange, runtime::Instant now);
  void forget(InodeId inode);

 private:
  using Places = std::list<const Place*>;  // the oldest comes first
  struct Row {
    Dentry dentry;
    Places::iterator index;
  };
  struct PlaceHash {
    std::size_t operator()(const Place& place) const { return hash_of(place); }
  };
  void unindex(const Row& row);

  std::unordered_map<Place, Row, PlaceHash> rows_;
  IdTable<InodeId, Places> by_inode_;
};

}  // namespace claudefs::access::fuse::detail
