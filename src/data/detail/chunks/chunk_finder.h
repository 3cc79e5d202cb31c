// Finds and pins the stored chunks that have given content, and names those that are new:
// docs/architecture/chunk-index.md#homes.
#pragma once

#include "cluster/shard_call.h"
#include "data/chunk_io.h"
#include "data/operations.h"
#include "runtime/sync.h"
#include "runtime/thread_lock.h"

namespace claudefs::data {

class ChunkFinder {
  using Home = std::optional<ShardId>;  // none: each chunk is in the shard of its hash

 public:
  // The reactors of a client share these, so that the parts of a file get one home.
  class Homes {
    friend ChunkFinder;
    struct Recent {
      Home home;
      u32 misses = 0;  // searches since its last hit
    };
    void remember(Home home);

    runtime::ThreadLock lock_;
    Home own_;  // for the new chunks of large files
    u64 own_bytes_ = 0;
    std::vector<Recent> recent_;  // the latest hit comes first
  };
  ChunkFinder(runtime::Env& env, cluster::Router& router, Homes& homes)
      : env_(env), router_(router), homes_(homes), asking_(env.executor()) {}

  struct Chunk {
    codec::ChunkHash name;
    ChunkPlace place;  // as PinChunks has answered for that name
  };
  struct Found {
    std::vector<Chunk> chunks;  // in the order of the request
    Hlc valid_until{};
  };
  // Each name of the result has been pinned, so a lost chunk is never mistaken for a
  // new one. Errors: the router's.
  runtime::Task<Result<Found>> find_and_pin(std::vector<codec::ChunkHash> hashes, Source source,
                                            bool briefly = false);
  // For content that no other chunk has.
  codec::ChunkHash name_unique(const codec::ChunkHash& hash, Source source);
  void note_stored(u64 bytes);
  // Call this after homed chunks have been written. False: they must get other names, because the cluster is
  // about to admit older clients. Errors: the router's, if no node tells for a minute.
  runtime::Task<Result<bool>> confirm_homes();

 private:
  struct Search;

  bool uses_homes() const;
  Home home_for(Source source);
  codec::ChunkHash name_in(Home home, const codec::ChunkHash& hash) const;
  runtime::Task<Result<void>> pin_in(Home home, std::shared_ptr<Search> search);
  runtime::Task<Result<void>> follow_hook(codec::ChunkHash hash, Home claim, std::shared_ptr<Search> search);
  runtime::Task<Result<void>> pin_in_lost_homes(std::shared_ptr<Search> search);
  std::vector<Home> recent_homes();
  void remember_hits(const Search& search, Source source);

  runtime::Env& env_;
  cluster::Router& router_;
  Homes& homes_;
  std::optional<runtime::Instant> confirmed_;
  runtime::Mutex asking_;
  std::vector<ShardId> lost_homes_;
  std::optional<runtime::Instant> lost_homes_asked_;
};

}  // namespace claudefs::data
