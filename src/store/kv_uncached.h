// Views of a Kv without caches of their own. Unlike other views they may share keys: each sees the writes of
// all at once. Such keys must not be used through any other view, and only one view may write each.
#pragma once

#include "base/check.h"
#include "store/kv_caches.h"

namespace claudefs::store {

// A base class of every Kv that has caches in it or below it.
class LayeredKv {
 public:
  virtual std::unique_ptr<Kv> add_uncached(runtime::Env& env) = 0;

 protected:
  ~LayeredKv() = default;
};

// Like Kv::add_partition(). The result's own partitions have no caches either.
inline std::unique_ptr<Kv> add_uncached(Kv& kv, runtime::Env& env) {
  if (auto* const layered = dynamic_cast<LayeredKv*>(&kv)) return layered->add_uncached(env);
  CFS_CHECK(dynamic_cast<KvWrapper*>(&kv) == nullptr);
  return kv.add_partition(env);
}

}  // namespace claudefs::store
