// A process's cache of the keys of one deduplication domain.
#pragma once

#include "data/data_keys.h"
#include "runtime/sync.h"

namespace claudefs::data {

class KeyEpochs {
 public:
  KeyEpochs(runtime::Env& env, cluster::Router& router, const codec::DomainKey& domain)
      : env_(env), router_(router), fetching_(env.executor()), keys_(1, codec::ChunkKeys(domain)) {}

  // For new chunks. Asks shard 0 once per kKeyLease.
  runtime::Task<Result<codec::ChunkKeys>> current();
  // Call this after chunks are in their segments, and before anything refers to them: re-encryption relies on
  // it. Errors: conflict (there is a newer epoch).
  runtime::Task<Result<void>> check_current(codec::KeyEpoch epoch);
  // Errors: corrupt (there is no such epoch).
  runtime::Task<Result<codec::ChunkKeys>> at(codec::KeyEpoch epoch);

 private:
  runtime::Task<Result<void>> fetch(runtime::Instant newer_than);

  runtime::Env& env_;
  cluster::Router& router_;
  runtime::Mutex fetching_;
  std::vector<codec::ChunkKeys> keys_;     // by epoch
  std::optional<runtime::Instant> asked_;  // when the last answered request was sent
};

}  // namespace claudefs::data
