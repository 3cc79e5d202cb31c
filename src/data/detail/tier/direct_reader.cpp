#include "data/detail/tier/direct_reader.h"

#include <algorithm>

#include "base/log.h"
#include "base/probe.h"
#include "data/detail/index/placement.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr std::size_t kStoreReadersMost = 2;       // nodes that are asked, one after the other
constexpr u64 kStrideMost = 3;                     // from one segment to the next in one request; 1: no gap
constexpr u64 kMemory = 64_MiB + 2 * kSegmentMax;  // what readers announce, and the segments at its ends
constexpr runtime::Duration kLeaveWithin = 5s;
constexpr runtime::Duration kKeptFor = 10s;  // what was read, after the last read
// A client that does not reach the store tries again so much later. Its reads never wait for a try.
constexpr runtime::Duration kTryAgainAfter = 5min;

std::vector<NodeId> store_readers(const Nodes& nodes, SegmentId segment) {
  const SegmentId first{segment.value - segment.value % kSegmentsTogether};
  const std::vector<NodeId> usable = nodes.usable_for_store();
  std::vector<NodeId> readers = rank_nodes(first, usable);
  readers.resize(std::min(readers.size(), kStoreReadersMost));
  return readers;
}

DirectReader::DirectReader(Parts parts)
    : parts_(parts),
      segments_(parts.scope, kMemory, [this](SegmentId first, u32 count, StoredSegments::Take take) {
        return fetch(this, first, count, std::move(take));
      }) {}

// Whoever writes a long file gets segments with consecutive numbers, which lie side by side in the store. The
// order in the file may differ a little, so the next call often names what is missing in between.
void DirectReader::expect(std::vector<SegmentId> segments) {
  std::ranges::sort(segments);
  for (std::size_t i = 0; i < segments.size();) {
    const SegmentId first = segments[i++];
    SegmentId last = first;
    for (; i < segments.size(); last = segments[i++])
      if (segments[i].value - last.value > kStrideMost ||
          segments[i].value - first.value >= StoredSegments::kAtOnce)
        break;
    expect_run(first, static_cast<u32>(last.value - first.value + 1));
  }
}

void DirectReader::expect_run(SegmentId first, u32 count) {
  const runtime::Instant now = parts_.env.now();
  const bool tries = !reaches_store_ && parts_.gets != nullptr && now >= tries_from_;
  if (tries) tries_from_ = now + kTryAgainAfter;
  if (tries || reaches_store_) segments_.expect(first, count);
  if (!reaches_store_) parts_.scope.spawn(let_node_fetch(first, count));
}

Task<std::optional<Buffer>> DirectReader::read(SegmentId segment, u32 offset, u32 length) {
  last_read_ = parts_.env.now();
  if (!reaches_store_ || !segments_.has_or_awaits(segment)) co_return std::nullopt;
  const Result<Buffer> whole = co_await segments_.read(segment).result();
  if (!whole || u64{offset} + length > whole->size()) co_return std::nullopt;
  bytes_ += length;
  co_return whole->slice(offset, length);
}

Task<void> DirectReader::let_node_fetch(SegmentId first, u32 count) {
  const std::vector<NodeId> nodes = store_readers(parts_.nodes, first);
  if (nodes.empty()) co_return;
  (void)co_await parts_.nodes.call_for_store(nodes.front(), StoredExpect{first, count}, kLeaveWithin)
      .result();
}

// What has come of an answer.
struct DirectReader::Incoming {
  explicit Incoming(runtime::Executor& executor) : more(executor) {}
  runtime::Condition more;
  Buffer so_far;
  std::optional<Result<Buffer>> whole;
};

Task<void> DirectReader::receive(std::shared_ptr<Incoming> incoming, objects::SignedGet request, u64 length) {
  const auto on_part = [incoming](const Buffer& so_far) {
    incoming->so_far = so_far;
    incoming->more.notify_all();
  };
  incoming->whole = co_await parts_.gets->get(std::move(request), length, on_part).result();
  if (*incoming->whole) incoming->so_far = **incoming->whole;
  incoming->more.notify_all();
}

// Checks each segment while the next ones are on their way.
Task<Result<void>> DirectReader::take_all(StoredLeaveReply run, StoredSegments::Take take) {
  const auto incoming = std::make_shared<Incoming>(parts_.env.executor());
  parts_.scope.spawn(receive(incoming, std::move(run.request), run.length));
  for (const StoredPiece& piece : run.pieces) {
    const u64 end = u64{piece.offset} + piece.length;
    while (incoming->so_far.size() < end && !incoming->whole) co_await incoming->more.wait();
    if (incoming->so_far.size() < end) break;
    CFS_PROBE(data_stored_read_directly, "a client reads from the object store itself");
    reaches_store_ = true;
    co_await take_if_good(parts_.env, piece.segment, incoming->so_far.slice(piece.offset, piece.length),
                          take);
  }
  while (!incoming->whole) co_await incoming->more.wait();
  if (!*incoming->whole) co_return fail(std::move(incoming->whole->error()));
  co_return Result<void>();
}

Task<Result<u32>> DirectReader::fetch(DirectReader* self, SegmentId first, u32 count,
                                      StoredSegments::Take take) {
  const Parts& parts = self->parts_;
  const std::vector<NodeId> nodes = store_readers(parts.nodes, first);
  if (nodes.empty()) co_return fail(Errc::unavailable, "no node answers that could ask the object store");
  auto leave = co_await parts.nodes
                   .call_for_store(nodes.front(), StoredLeave{first, count, parts.session}, kLeaveWithin)
                   .result();
  if (!leave) {
    if (leave.error().code == Errc::unsupported)
      self->give_up(leave.error());  // a node of an earlier release, or a store that signs nothing
    else if (self->reaches_store_)
      parts.scope.spawn(self->let_node_fetch(first, count));
    else
      self->tries_from_ = {};  // nothing was tried
    co_return fail(std::move(leave.error()));
  }
  StoredLeaveReply run = std::move(leave->message);
  const u32 rest = run.rest;
  const Result<void> taken = co_await self->take_all(std::move(run), std::move(take)).result();
  if (!taken) {
    if (taken.error().code != Errc::stale) self->give_up(taken.error());
    co_return fail(taken.error());
  }
  if (!std::exchange(self->forgets_, true)) parts.scope.spawn(self->forget_when_idle());
  co_return rest;
}

void DirectReader::give_up(const Error& why) {
  reaches_store_ = false;
  tries_from_ = parts_.env.now() + kTryAgainAfter;
  log::info("client", "cold files come through the nodes: this machine cannot read the object store itself",
            {log::kv("error", why.to_string())});
}

Task<void> DirectReader::forget_when_idle() {
  while (parts_.env.now() < last_read_ + kKeptFor) co_await parts_.env.executor().sleep(kKeptFor);
  segments_.forget();
  forgets_ = false;
}

}  // namespace claudefs::data
