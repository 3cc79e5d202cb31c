// The oracle of the store's caches.
#pragma once

#include "store/kv.h"

namespace claudefs::simulator {

// Puts an empty store behind both caches, which are small enough to evict. Each answer and each flush is
// compared with a store without caches; a difference fails a check. `variant` selects the caches' options.
std::unique_ptr<store::Kv> make_checked_kv(std::unique_ptr<store::Kv> memory, u64 variant);

}  // namespace claudefs::simulator
