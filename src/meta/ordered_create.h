// A create that a client sends right behind a batch of steps, without waiting for the batch's reply. It has
// the kind of Create: docs/architecture/held-directories.md#shared-directories.
#pragma once

#include "meta/levels.h"
#include "meta/operations.h"

namespace claudefs::meta {

// Traces show the name of the type, which must remain "Create".
namespace ordered {
struct Create : meta::Create {
  // The session's request with this sequence number must have succeeded in this shard; 0: none. Otherwise the
  // create fails with `conflict`, and may be sent again under the same ID.
  u64 after = 0;
  static auto fields(auto& self) { return join_fields(meta::Create::fields(self), field_list(self.after)); }
};
}  // namespace ordered
using OrderedCreate = ordered::Create;

}  // namespace claudefs::meta
