// Whole segments from the object store, several neighbours with one request. They are kept in memory for a
// while, and whoever wants one that is on its way waits for it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "base/lru.h"
#include "data/messages.h"
#include "runtime/scope.h"
#include "runtime/sync.h"

namespace claudefs::data {

class StoredSegments {
 public:
  using Take = std::function<void(SegmentId, Buffer)>;
  // Gets a segment, and up to `count` - 1 of those that follow it. Gives each to `take` as soon as it is
  // there, but none that is damaged. Returns how many lie in another object, and need another request.
  using Fetch = std::function<runtime::Task<Result<u32>>(SegmentId first, u32 count, Take take)>;
  static constexpr u32 kAtOnce = 12;  // segments in one request

  StoredSegments(runtime::Scope& scope, u64 memory, Fetch fetch)
      : scope_(scope), memory_(memory), known_(memory), fetch_(std::move(fetch)) {}
  // Reads follow the order in which segments came. So what came first goes first, however it is used.
  const Buffer* find(SegmentId segment) const { return known_.peek(segment); }
  bool has_or_awaits(SegmentId segment) const {
    return find(segment) != nullptr || awaited_.contains(segment);
  }
  // Errors: corrupt (twice), those of `fetch`.
  runtime::Task<Result<Buffer>> read(SegmentId segment);
  // Begins to get these, as far as they are neither there nor on their way, and there is memory for them.
  void expect(SegmentId first, u32 count);
  void forget() { known_.clear(); }
  void forget(SegmentId segment) { known_.erase(segment); }
  u64 usual_length() const;  // of the segments that have come lately, rounded up

 private:
  struct Awaited {
    explicit Awaited(runtime::Executor& executor) : done(executor) {}
    runtime::Event done;
    std::optional<Result<Buffer>> got;  // nothing: whoever wants the segment asks for it alone
  };
  using AwaitedPtr = std::shared_ptr<Awaited>;
  void begin(SegmentId first, u32 count);
  runtime::Task<void> fetch_all(SegmentId first, u32 count);
  void settle(SegmentId segment, std::optional<Result<Buffer>> got);

  runtime::Scope& scope_;
  const u64 memory_;
  u64 longest_lately_ = 0;  // of the segments that came; it stands for those that are awaited
  Lru<SegmentId, Buffer> known_;
  const Fetch fetch_;
  std::map<SegmentId, AwaitedPtr> awaited_;
};

// Gives a segment that the object store has sent to `take`, if it is undamaged.
runtime::Task<void> take_if_good(runtime::Env& env, SegmentId segment, Buffer content,
                                 StoredSegments::Take take);

}  // namespace claudefs::data
