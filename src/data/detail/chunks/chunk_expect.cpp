// ChunkIo::expect: finds out where chunks lie before a stream reads them.
#include <set>

#include "data/detail/chunks/chunk_io_impl.h"
#include "data/detail/index/find_places.h"

namespace claudefs::data {

using runtime::Task;

void ChunkIoImpl::expect(std::vector<meta::ChunkRef> chunks) {
  std::erase_if(chunks, [this](const meta::ChunkRef& ref) { return cache_.find(ref.hash) != nullptr; });
  if (!chunks.empty()) scope_.spawn(prepare_reads(std::move(chunks)));
}

// This ignores errors. The reads ask again, and report them.
Task<void> ChunkIoImpl::prepare_reads(std::vector<meta::ChunkRef> chunks) {
  co_await follow_moved(chunks);
  // This also fetches the records of the new segments, which reads from flash need too.
  const std::set<SegmentId> away = co_await segments_in(SegmentState::away, std::move(chunks));
  if (direct_reader_.is_in_use()) direct_reader_.expect({away.begin(), away.end()});
}

// Compaction and reduction move most chunks sooner or later, and extents keep their hints.
Task<void> ChunkIoImpl::follow_moved(std::vector<meta::ChunkRef> chunks) {
  const std::set<SegmentId> dead = co_await segments_in(SegmentState::dead, chunks);
  std::vector<codec::ChunkHash> hashes;
  for (const meta::ChunkRef& ref : chunks)
    if (dead.contains(last_known_place(ref).segment)) hashes.push_back(ref.hash);
  if (hashes.empty()) co_return;
  const Result<Places> places = co_await find_places(&env_, &router_, std::move(hashes)).result();
  if (!places) co_return;
  for (const auto& [hash, place] : *places) moved_.put(hash, place.location, 1);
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
