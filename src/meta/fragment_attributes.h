// GetAttributes for one range of a split directory, with a longer reply:
// docs/architecture/shared-directories.md#times.
#pragma once

#include "meta/operations.h"

namespace claudefs::meta {

struct FragmentAttributesReply : InodeReply {
  bool is_changing = false;  // a change of one of its entries has arrived and is not answered yet
  static auto fields(auto& self) {
    return join_fields(InodeReply::fields(self), field_list(self.is_changing));
  }
};

// Traces show the name of the type, which must remain "GetAttributes".
namespace of_fragment {
struct GetAttributes : meta::GetAttributes {
  using Reply = FragmentAttributesReply;
};
}  // namespace of_fragment

}  // namespace claudefs::meta
