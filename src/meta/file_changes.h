// GetAttributes for a reader of a file that others keep writing: docs/architecture/leases.md#followers. An
// older server answers it as a plain one.
#pragma once

#include "meta/fragment_attributes.h"

namespace claudefs::meta {

struct FileChanges {                           // cannot grow
  std::vector<CommitWrite::Range> ranges;      // ascending; all other bytes are as they were
  std::optional<std::vector<Extent>> extents;  // all within the ranges, unless they are many or cold
  static auto fields(auto& self) { return field_list(self.ranges, self.extents); }
};
struct FileChangesReply : FragmentAttributesReply {
  std::optional<FileChanges> changes;  // nothing: the leader does not know them
  static auto fields(auto& self) {
    return join_fields(FragmentAttributesReply::fields(self), field_list(self.changes));
  }
};

// Traces show the name of the type, which must remain "GetAttributes".
namespace with_changes {
struct GetAttributes : meta::GetAttributes {
  using Reply = FileChangesReply;
  std::optional<u64> since;  // the data version that the client has cached
  static auto fields(auto& self) {
    return join_fields(meta::GetAttributes::fields(self), field_list(self.since));
  }
};
}  // namespace with_changes

}  // namespace claudefs::meta
