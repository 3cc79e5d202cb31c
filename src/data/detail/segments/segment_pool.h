// Segment ids that are granted ahead, so that a full segment waits for no grant.
#pragma once

#include <deque>
#include <span>

#include "cluster/shard_call.h"
#include "data/redundancy.h"
#include "runtime/env.h"
#include "runtime/sync.h"
#include "runtime/thread_lock.h"

namespace claudefs::data {

struct Granted {
  SegmentId id{};
  Hlc at{};
  runtime::Instant known_at{};
  Redundancy wanted;  // for what is written there
};

class SegmentPool {
 public:
  // The reactors of a client share one, so that a long file gets consecutive segments.
  class Stock {
    friend SegmentPool;
    runtime::ThreadLock lock_;
    std::deque<Granted> ready_;
    u32 next_count_ = kGrantLeast;
    std::optional<Redundancy> wanted_;
  };
  SegmentPool(runtime::Env& env, cluster::Router& router, SessionId owner,
              std::shared_ptr<Stock> stock = nullptr);
  // A segment without journals, granted so recently that its data and the commit can follow in time. Its
  // shard says which redundancy is wanted, by the owner's volume. A server that writes for others passes
  // `wanted` itself.
  runtime::Task<Result<Granted>> take(Redundancy wanted = {});
  // A segment that `journals` mirror.
  runtime::Task<Result<Granted>> grant_open(std::vector<NodeId> journals);
  Redundancy wanted() const;                   // as the last grant said
  runtime::Task<Result<void>> learn_wanted();  // gets the first grant ahead, if there was none

  static constexpr runtime::Duration kFresh{30'000'000'000};

 private:
  std::optional<Granted> take_ready();
  u32 next_count();
  void keep(std::span<const Granted> granted);
  runtime::Task<Result<std::vector<Granted>>> grant(u32 count, std::vector<NodeId> journals);
  static constexpr u32 kGrantLeast = 2;
  static constexpr u32 kGrantMost = 32;

  runtime::Env& env_;
  cluster::Router& router_;
  SessionId owner_;
  runtime::Mutex asking_;
  std::shared_ptr<Stock> stock_;
};

}  // namespace claudefs::data
