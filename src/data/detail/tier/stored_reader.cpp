#include "data/detail/tier/stored_reader.h"

#include "base/crc32c.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/tier/blob_format.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr u32 kWholeFrom = 512_KiB;  // of one read
constexpr u32 kWarmFrom = 2;         // a segment that was fetched so often is to come back to flash
constexpr int kVerifyAttempts = 3;
constexpr u64 kSegmentsAhead = 6, kBytesAhead = 30_MiB;
constexpr runtime::Duration kReadsFollow = 30s;   // two reads of a segment within that time: take all of it
constexpr runtime::Duration kReadTogether = 10s;  // who reads the same within that time

static std::unexpected<Error> no_store() {
  return fail(Errc::unavailable, "this node does not know the cluster's object store now");
}

Task<Result<Buffer>> StoredReader::read(StoredRead range) {
  // Readers also come for what flash has lost. Without a store they must not wait for the segment table.
  if (!store_.now || store_.now() == nullptr) co_return no_store();
  const bool was_known = places_.find(range.segment) != nullptr;
  Result<Buffer> got = co_await read_once(range).result();
  const Errc why = got ? Errc::ok : got.error().code;
  if (!was_known || (why != Errc::not_found && why != Errc::out_of_range && why != Errc::corrupt))
    co_return got;
  // Its object may have been lost since, and the segment stored again in another one.
  places_.erase(range.segment);
  co_return co_await read_once(range).result();
}

Task<Result<Buffer>> StoredReader::read_verified(StoredRead range) {
  const StoredPlace place = co_await find(range.segment);
  if (u64{range.offset} + range.length > place.length)
    co_return fail(Errc::out_of_range, fmt::format("segment {} has {} bytes", range.segment, place.length));
  const u32 checksum = co_await checksum_of(range.segment, place.blob);
  for (int attempt = 0; attempt < kVerifyAttempts; ++attempt) {
    const Buffer whole = co_await read_once(StoredRead(range.segment, 0, place.length, range.reader));
    if (crc32c(whole) == checksum) co_return whole.slice(range.offset, range.length);
    segments_.forget(range.segment);
  }
  co_return fail(Errc::corrupt, fmt::format("object {} has other bytes for segment {}",
                                            blob_name(store_.cluster, place.blob), range.segment));
}

Task<Result<u32>> StoredReader::checksum_of(SegmentId segment, BlobId blob) {
  for (int attempt = 0;; ++attempt) {
    if (const u32* known = checksums_.find(segment)) co_return *known;
    if (attempt == kVerifyAttempts)
      co_return fail(Errc::corrupt, fmt::format("the header of object {} does not list segment {}",
                                                blob_name(store_.cluster, blob), segment));
    const Result<Buffer> bytes = co_await fetch_range(this, StoredPlace(blob), 0, kBlobHeadBytes).result();
    if (!bytes && bytes.error().code != Errc::corrupt) co_return fail(bytes.error());
    const Result<BlobHead> head = parse_blob_head(bytes.value_or(Buffer()));
    if (!head || head->cluster != store_.cluster || head->blob != blob) continue;
    for (const BlobHead::Part& part : head->parts) checksums_.put(part.segment, part.checksum, 1);
  }
}

Task<Result<Buffer>> StoredReader::read_once(StoredRead range) {
  if (range.verify && !CFS_MUTANT(data_copies_other_object)) co_return co_await read_verified(range).result();
  const u64 end = u64{range.offset} + range.length;
  const bool again = was_read_lately(range.segment);
  const bool in_order = was_read_lately(SegmentId{range.segment.value - 1});
  note_reader(range.segment, range.reader);
  if (in_order && !again) read_ahead(range.segment);
  if (const Buffer* whole = segments_.find(range.segment); whole != nullptr && end <= whole->size())
    co_return whole->slice(range.offset, range.length);
  const StoredPlace place = co_await find(range.segment);
  if (end > place.length || range.length == 0)
    co_return fail(Errc::out_of_range, fmt::format("segment {} has {} bytes", range.segment, place.length));
  const bool wants_more =
      again || in_order || range.length >= std::min(std::max(kWholeFrom, place.length / 4), place.length);
  if (wants_more || segments_.has_or_awaits(range.segment)) {
    const Buffer whole = co_await read_segment(range.segment, place);
    co_return whole.slice(range.offset, range.length);
  }
  co_return co_await ranges_
      .get({range.segment, range.offset, range.length},
           [this, &range, &place] { return fetch_range(this, place, range.offset, range.length); })
      .result();
}

// Whoever writes many files gets segments with consecutive numbers. Asks for several with one request, and
// before the last of them is used up. The next group of segments is another node's.
void StoredReader::read_ahead(SegmentId segment) {
  const u64 left = kSegmentsTogether - 1 - segment.value % kSegmentsTogether;
  const u64 ahead = std::min(kSegmentsAhead, kBytesAhead / segments_.usual_length());
  if (segments_.has_or_awaits(SegmentId{segment.value + std::min(left, ahead / 2)})) return;
  segments_.expect(SegmentId{segment.value + 1}, static_cast<u32>(std::min(left, ahead)));
}

Task<Result<Buffer>> StoredReader::read_segment(SegmentId segment, StoredPlace place) {
  Result<Buffer> whole = co_await segments_.read(segment).result();
  if (!whole && whole.error().code == Errc::corrupt)
    co_return fail(Errc::corrupt,
                   fmt::format("object {}: {}", blob_name(store_.cluster, place.blob), whole.error().text));
  co_return whole;
}

void StoredReader::expect(StoredExpect wanted) {
  if (!store_.now || store_.now() == nullptr) return;
  segments_.expect(wanted.first, std::min(wanted.count, StoredSegments::kAtOnce));
}

Task<Result<StoredPlace>> StoredReader::find(SegmentId segment) {
  if (const StoredPlace* known = places_.find(segment)) co_return *known;
  FindStored op;
  op.segments.push_back(segment);
  const FindStoredReply reply = co_await background_.router.call(shard_of(segment), std::move(op));
  if (reply.places.size() != 1 || reply.places.front().blob == BlobId{})
    co_return fail(Errc::stale, fmt::format("segment {} is not in the object store", segment));
  places_.put(segment, reply.places.front(), 1);
  co_return reply.places.front();
}

// Those behind `first` are of use only while they lie in the store alone.
Task<Result<StoredReader::Run>> StoredReader::find_run(SegmentId first, u32 count) {
  Run run{co_await find(first), {}};
  run.pieces.push_back({first, 0, run.place.length});
  if (count == 1) co_return run;
  FindSegments states;
  FindStored places;
  for (u32 i = 1; i < count; ++i) states.segments.push_back(SegmentId{first.value + i});
  places.segments = states.segments;
  const auto found = co_await background_.router.call(shard_of(first), std::move(states)).result();
  const auto stored = co_await background_.router.call(shard_of(first), std::move(places)).result();
  if (!found || !stored || found->records.size() != count - 1 || stored->places.size() != count - 1)
    co_return run;
  for (std::size_t i = 0; i + 1 < count; ++i) {
    const StoredPlace& place = stored->places[i];
    if (found->records[i].state != SegmentState::away) break;
    if (place.blob != run.place.blob || place.offset != run.place.offset + run.place.length) {
      run.rest = static_cast<u32>(count - 1 - i);
      break;
    }
    const SegmentId segment{first.value + i + 1};
    places_.put(segment, place, 1);
    run.pieces.push_back({segment, run.place.length, place.length});
    run.place.length += place.length;
  }
  co_return run;
}

Task<Result<Buffer>> StoredReader::fetch_range(StoredReader* self, StoredPlace place, u32 offset,
                                               u32 length) {
  const std::shared_ptr<objects::ObjectStore> objects = self->store_.now();
  if (objects == nullptr) co_return no_store();
  const std::string name = blob_name(self->store_.cluster, place.blob);
  Result<Buffer> got = co_await objects->get(name, u64{place.offset} + offset, length).result();
  if (!got && (got.error().code == Errc::not_found || got.error().code == Errc::corrupt)) {
    const SuspectBlob report{place.blob};
    (void)co_await self->background_.router.call(shard_of(SegmentId{place.blob.value}), report).result();
  }
  // A store that refuses the credentials has not lost the data: readers wait as in any other outage.
  if (!got && got.error().code == Errc::access_denied && !CFS_MUTANT(data_refusal_counts_as_damage))
    co_return fail(Errc::unavailable, got.error().text);
  Buffer bytes = co_await std::move(got);
  if (bytes.size() != length) co_return fail(Errc::corrupt, fmt::format("object {} ends early", name));
  co_return std::move(bytes);
}

Task<Result<u32>> StoredReader::fetch_segments(StoredReader* self, SegmentId first, u32 count,
                                               StoredSegments::Take take) {
  const Run run = co_await self->find_run(first, count);
  Result<Buffer> got = co_await fetch_range(self, run.place, 0, run.place.length).result();
  if (!got && got.error().code == Errc::corrupt) co_return run.rest;
  const Buffer bytes = co_await std::move(got);
  const StoredSegments::Take count_and_take = [self, take = std::move(take)](SegmentId segment,
                                                                             Buffer content) {
    CFS_PROBE(data_segment_fetched, "a whole segment comes from the object store");
    self->count_fetch(segment);
    take(segment, std::move(content));
  };
  for (const StoredPiece& piece : run.pieces)
    co_await take_if_good(self->background_.env, piece.segment, bytes.slice(piece.offset, piece.length),
                          count_and_take);
  co_return run.rest;
}

void StoredReader::count_fetch(SegmentId segment) {
  u32* known = fetches_.find(segment);
  const u32 count = known == nullptr ? 1 : *known + 1;
  fetches_.put(segment, count, 1);
  if (count % kWarmFrom != 0) return;
  WarmSegments op;
  op.segments.push_back(segment);
  scope_.spawn([](cluster::Router* router, WarmSegments message) -> Task<void> {
    const ShardId shard = shard_of(message.segments.front());
    (void)co_await router->call(shard, std::move(message)).result();
  }(&background_.router, std::move(op)));
}

bool StoredReader::was_read_lately(SegmentId segment) {
  const Readers* known = readers_.find(segment);
  return known != nullptr && background_.env.now() - known->at < kReadsFollow;
}

void StoredReader::note_reader(SegmentId segment, SessionId reader) {
  const runtime::Instant now = background_.env.now();
  const Readers* known = readers_.find(segment);
  const bool several =
      known != nullptr && now - known->at < kReadTogether && (known->several || known->last != reader);
  readers_.put(segment, {reader, now, several}, 1);
}

bool StoredReader::has_several_readers(SegmentId segment) {
  const Readers* known = readers_.find(segment);
  return known != nullptr && known->several && background_.env.now() - known->at < kReadTogether;
}

Task<Result<StoredLeaveReply>> StoredReader::give_leave(StoredLeave wanted) {
  const std::shared_ptr<objects::ObjectStore> objects = store_.now ? store_.now() : nullptr;
  if (objects == nullptr) co_return no_store();
  const u32 count = std::clamp<u32>(wanted.count, 1, StoredSegments::kAtOnce);
  for (u32 i = 0; i < count; ++i) note_reader(SegmentId{wanted.first.value + i}, wanted.reader);
  // Those who read in step meet at one segment, and come here for all that follow.
  if (has_several_readers(wanted.first) || has_several_readers(SegmentId{wanted.first.value - 1}))
    co_return fail(Errc::busy, fmt::format("segment {} has other readers, too", wanted.first));
  const Run run = co_await find_run(wanted.first, count);
  StoredLeaveReply out{{}, run.place.length, run.pieces, run.rest};
  out.request = co_await objects->sign_get(blob_name(store_.cluster, run.place.blob), run.place.offset,
                                           run.place.length);
  for (const StoredPiece& piece : run.pieces) count_fetch(piece.segment);
  co_return out;
}

}  // namespace claudefs::data
