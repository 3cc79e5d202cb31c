// Requests between the data plane and the backups of node/. docs/architecture/metadata-copies.md
#pragma once

#include "meta/operations.h"

namespace claudefs::data {

// Why a backup may lack content. On the wire: never renumber.
struct BackupGap {
  enum class Cause : u8 {
    not_uploaded = 0,
    not_scanned = 1,
    moved = 2,
    object_lost = 3,
    no_answer = 4,
    turned_off = 5,
  };
  Cause cause = Cause::not_uploaded;
  VolumeId volume{};  // 0: any
  auto operator<=>(const BackupGap&) const = default;
  static auto fields(auto& self) { return field_list(self.cause, self.volume); }
};

// To a shard's leader: is all content in the store that the backup of that moment may refer to? Errors:
// conflict (leaders have not kept that content all the time, so the backup must not count).
struct AskBackupContent {
  static constexpr u16 kKind = 0x01e8;
  struct Reply {
    bool stored = false;
    std::vector<BackupGap> gaps;  // with `stored`, those that waiting cannot close
    static auto fields(auto& self) { return field_list(self.stored, self.gaps); }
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
