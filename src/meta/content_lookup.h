// A lookup that can bring a small file's extents. It has the kind of Lookup, and an older server answers it
// as one: docs/architecture/client.md#lookup-with-content.
#pragma once

#include "meta/operations.h"

namespace claudefs::meta {

struct ContentLookupReply : InodeReply {
  std::optional<std::vector<Extent>> extents;  // all of them, at the inode's data version
  static auto fields(auto& self) { return join_fields(InodeReply::fields(self), field_list(self.extents)); }
};

// Traces show the name of the type, which must remain "Lookup".
namespace with_content {
struct Lookup : meta::Lookup {
  using Reply = ContentLookupReply;
  // A regular file of at most this size comes with its extents, if they are few and the caller may read it.
  u64 extents_up_to = 0;
  static auto fields(auto& self) {
    return join_fields(meta::Lookup::fields(self), field_list(self.extents_up_to));
  }
};
}  // namespace with_content
using ContentLookup = with_content::Lookup;

}  // namespace claudefs::meta
