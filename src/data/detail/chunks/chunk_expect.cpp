// ChunkIo::expect and prefetch_places: find out where chunks lie before they are read.
#include <set>

#include "data/detail/chunks/chunk_io_impl.h"
#include "data/detail/index/find_places.h"

namespace claudefs::data {

using runtime::Task;

void ChunkIoImpl::expect(std::vector<meta::ChunkRef> chunks) {
  std::erase_if(chunks, [this](const meta::ChunkRef& ref) { return cache_.find(ref.hash).has_value(); });
  if (!chunks.empty()) scope_.spawn(prepare_reads(std::move(chunks)));
}

void ChunkIoImpl::prefetch_places(std::vector<meta::ChunkRef> chunks) {
  for (auto& [reactor, own] : by_reader(chunks)) scope_.spawn(follow_moved_on(reactor, std::move(own)));
}

void ChunkIoImpl::take_hints(const Buffer& places) {
  if (places.empty()) return;
  if (Result<SegmentsReply> hints = wire::decode<SegmentsReply>(places))
    shared_->hints.put(hints->take_records(), env_.now());
}

Task<void> ChunkIoImpl::follow_moved_on(unsigned reactor, std::vector<meta::ChunkRef> chunks) {
  auto follow = [chunks = std::move(chunks)](ChunkIoImpl& io) mutable {
    return io.follow_moved(std::move(chunks));
  };
  (void)co_await on<void>(reactor, std::move(follow));
}

Task<void> ChunkIoImpl::prefetch_records(std::vector<meta::ChunkRef> chunks) {
  std::set<SegmentId> segments;
  for (const meta::ChunkRef& ref : chunks) segments.insert(last_known_place(ref).segment);
  segments.erase(SegmentId{});
  return directory_.fetch_missing(std::move(segments));
}

// This ignores errors. The reads ask again, and report them.
Task<void> ChunkIoImpl::prepare_reads(std::vector<meta::ChunkRef> chunks) {
  std::vector<Task<Result<std::set<SegmentId>>>> asked;
  for (auto& [reactor, own] : by_reader(chunks))
    asked.push_back(on<std::set<SegmentId>>(
        reactor, [own = std::move(own)](ChunkIoImpl& io) mutable { return io.find_away(std::move(own)); }));
  // All together, so that neighbours in the object store share a request.
  std::set<SegmentId> away;
  for (Result<std::set<SegmentId>>& some : co_await runtime::join_all(env_.executor(), std::move(asked)))
    if (some) away.merge(*some);
  if (away.empty() || !reads_cold_data()) co_return;
  tell_main([away = std::move(away)](ChunkIoImpl& main) {
    main.direct_reader_.expect({away.begin(), away.end()});
  });
}

Task<Result<std::set<SegmentId>>> ChunkIoImpl::find_away(std::vector<meta::ChunkRef> chunks) {
  co_await follow_moved(chunks);
  co_return co_await segments_in(SegmentState::away, std::move(chunks));
}

// Compaction and reduction move most chunks sooner or later, and extents keep their hints.
Task<Result<void>> ChunkIoImpl::follow_moved(std::vector<meta::ChunkRef> chunks) {
  if (router_.shard_count() == 0) co_await router_.refresh();
  co_await prefetch_records(chunks);
  const std::set<SegmentId> dead = co_await segments_in(SegmentState::dead, chunks);
  std::vector<codec::ChunkHash> hashes;
  for (const meta::ChunkRef& ref : chunks)
    if (dead.contains(last_known_place(ref).segment)) hashes.push_back(ref.hash);
  if (hashes.empty()) co_return Result<void>();
  std::vector<codec::ChunkHash> bases;
  for (const meta::ChunkRef& base : co_await learn_places(std::move(hashes))) {
    if (moved_.find(base.hash) == nullptr) bases.push_back(base.hash);
    chunks.push_back(base);
  }
  if (!bases.empty()) (void)co_await learn_places(std::move(bases));
  co_await prefetch_records(std::move(chunks));
  co_return Result<void>();
}

// Returns the bases of the deltas among them, without hints.
Task<std::vector<meta::ChunkRef>> ChunkIoImpl::learn_places(std::vector<codec::ChunkHash> hashes) {
  std::vector<meta::ChunkRef> bases;
  const Result<Places> places = co_await find_places(&env_, &router_, std::move(hashes)).result();
  if (!places) co_return bases;
  for (const auto& [hash, place] : *places) {
    moved_.put(hash, place.location, 1);
    if (!place.base) continue;
    bases_.put(hash, *place.base, 1);
    bases.emplace_back().hash = *place.base;
  }
  co_return bases;
}

Task<std::set<SegmentId>> ChunkIoImpl::segments_in(SegmentState state, std::vector<meta::ChunkRef> chunks) {
  std::set<SegmentId> seen, out;
  for (const meta::ChunkRef& ref : chunks) {
    const SegmentId segment = last_known_place(ref).segment;
    if (segment == SegmentId{} || !seen.insert(segment).second) continue;
    const Result<SegmentPtr> record = co_await directory_.find(segment).result();
    if (record && (*record)->state == state) out.insert(segment);
  }
  co_return out;
}

}  // namespace claudefs::data
