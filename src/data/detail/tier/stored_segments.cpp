#include "data/detail/tier/stored_segments.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/segments/segment_content.h"
#include "data/layouts.h"

namespace claudefs::data {

using runtime::Task;

static SegmentId behind(SegmentId segment, u32 count) { return SegmentId{segment.value + count}; }

Task<Result<Buffer>> StoredSegments::read(SegmentId segment) {
  for (int own_tries = 0; own_tries < 2;) {
    if (const Buffer* known = find(segment)) co_return *known;
    if (!awaited_.contains(segment)) {
      begin(segment, 1);
      ++own_tries;
    }
    const AwaitedPtr awaited = awaited_.at(segment);
    co_await awaited->done.wait();
    if (awaited->got) co_return *awaited->got;
  }
  co_return fail(Errc::corrupt, fmt::format("the object store has wrong bytes for segment {}", segment));
}

u64 StoredSegments::usual_length() const { return std::max<u64>(longest_lately_, kSmallSegmentMax); }

void StoredSegments::expect(SegmentId first, u32 count) {
  for (u32 at = 0; at < count; ++at) {
    const u64 room = memory_ / usual_length();
    const u64 most = std::min<u64>(count - at, room - std::min<u64>(room, awaited_.size()));
    u32 wanted = 0;
    while (wanted < most && !has_or_awaits(behind(first, at + wanted))) ++wanted;
    if (wanted == 0) continue;
    CFS_PROBE(data_stored_read_ahead, "segments come from the object store before they are asked for");
    begin(behind(first, at), wanted);
    at += wanted;
  }
}

void StoredSegments::begin(SegmentId first, u32 count) {
  for (u32 i = 0; i < count; ++i) awaited_[behind(first, i)] = std::make_shared<Awaited>(scope_.executor());
  scope_.spawn(fetch_all(first, count));
}

Task<void> StoredSegments::fetch_all(SegmentId first, u32 count) {
  const Take take = [this](SegmentId segment, Buffer content) {
    longest_lately_ = std::max<u64>(longest_lately_ / 8 * 7, content.size());
    known_.put(segment, content, content.size());
    settle(segment, std::move(content));
  };
  while (count != 0) {
    const Result<u32> rest = co_await fetch_(first, count, take).result();
    const Errc why = rest ? Errc::ok : rest.error().code;
    const bool is_of_first = why == Errc::stale || why == Errc::not_found || why == Errc::out_of_range;
    const u32 asked = rest ? count - std::min(*rest, count - 1) : count;
    for (u32 i = 0; i < asked; ++i) {
      std::optional<Result<Buffer>> got;
      if (!rest && (i == 0 || !is_of_first)) got = fail(rest.error());
      settle(behind(first, i), std::move(got));
    }
    first = behind(first, asked);
    count -= asked;
  }
}

// Does nothing for a segment that came before.
void StoredSegments::settle(SegmentId segment, std::optional<Result<Buffer>> got) {
  const auto found = awaited_.find(segment);
  if (found == awaited_.end()) return;
  const AwaitedPtr awaited = std::move(found->second);
  awaited_.erase(found);
  awaited->got = std::move(got);
  awaited->done.set();
}

Task<void> take_if_good(runtime::Env& env, SegmentId segment, Buffer content, StoredSegments::Take take) {
  const Result<void> checked =
      co_await check_segment_content(env, std::vector(1, content), content.size()).result();
  if (checked || CFS_MUTANT(data_store_believed))
    take(segment, std::move(content));
  else
    CFS_PROBE(data_store_answers_wrong, "the object store answers with wrong bytes");
}

}  // namespace claudefs::data
