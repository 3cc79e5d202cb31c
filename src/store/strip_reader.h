// Reads strips on a reactor that does not own their store, and without a message to the one that does:
// docs/architecture/strip-io.md.
#pragma once

#include "store/shard_store.h"

namespace claudefs::store {

class StripReader {
 public:
  // Call it on the reactor of `env`. The store and its Kv must outlive the result.
  static std::unique_ptr<StripReader> create(runtime::Env& env, const ShardStore& store);
  virtual ~StripReader() = default;
  // As ShardStore::read(), or read_unverified() without `verifies`. An error proves nothing about the strip:
  // ask the store.
  virtual runtime::Task<Result<Buffer>> read(ShardKey key, u32 offset, u32 length, bool verifies) = 0;
};

}  // namespace claudefs::store
