// Rotation of the keys that encrypt file data: docs/decisions/0025-keys.md. Every step may be interrupted and
// repeated. Errors: unsupported (below level 3), and the router's.
#pragma once

#include "cluster/shard_call.h"
#include "codec/chunk_keys.h"

namespace claudefs::data {

// Returns the new epoch. Writers switch to it within kKeyLease.
runtime::Task<Result<codec::KeyEpoch>> rotate_data_key(runtime::Env& env, cluster::Router& router);
inline constexpr runtime::Duration kKeyLease = std::chrono::seconds(5);

// Makes all shards rewrite, in the background, what was written before the present epoch.
runtime::Task<Result<void>> start_reencryption(runtime::Env& env, cluster::Router& router);

struct DataKeyStatus {
  codec::KeyEpoch epoch = 0;   // of new chunks
  codec::KeyEpoch oldest = 0;  // that a file may still use
  bool reencrypting = false;
  u64 segments_left = 0;  // as last counted
  u64 bytes_left = 0;
  std::string problem;  // why re-encryption does not advance; empty: it does
};
runtime::Task<Result<DataKeyStatus>> data_key_status(runtime::Env& env, cluster::Router& router);

}  // namespace claudefs::data
