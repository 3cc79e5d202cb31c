// Returns the disk space of removed rows earlier than the store's own compactions would.
#pragma once

#include "base/ids.h"

namespace claudefs::store {

// The stores from open_rocks() are.
class Compactable {
 public:
  // Starts compactions in the background if they would apply removals of at least one in `share` rows. Each
  // call moves these one level down, so repeat it while space is short.
  virtual void compact_removals(u64 share) = 0;

 protected:
  ~Compactable() = default;
};

}  // namespace claudefs::store
