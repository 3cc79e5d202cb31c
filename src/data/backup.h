// Requests between the data plane and the backups of node/. docs/architecture/metadata-copies.md
#pragma once

#include "meta/operations.h"

namespace claudefs::data {

// To a shard's leader: is all content in the store that the backup of that moment may refer to? Errors:
// conflict (this leader has not kept that content all the time, so the backup must not count).
struct AskBackupContent {
  static constexpr u16 kKind = 0x01e8;
  struct Reply {
    bool stored = false;
    static auto fields(auto& self) { return field_list(self.stored); }
  };
  meta::Hlc at{};
  bool recheck = false;  // the store may have lost objects
  static auto fields(auto& self) { return field_list(self.at, self.recheck); }
};

// To shard 0's leader: may this cluster change the store? Errors: exists (another cluster owns it now), and
// those of the store.
struct ConfirmStoreOwner {
  static constexpr u16 kKind = 0x01e9;
  using Reply = meta::Nothing;
  static auto fields(auto&) { return field_list(); }
};

}  // namespace claudefs::data
