#include "data/detail/holder/handlers.h"

#include "data/detail/segments/direct_writer.h"
#include "data/detail/segments/segment_content.h"
#include "store/strip_warming.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using net::Request;
using net::TypedReply;
using runtime::Task;

namespace {

constexpr std::size_t kKeysMax = 65536;  // in one call
constexpr std::size_t kRemovalsAtOnce = 1024;
constexpr runtime::Duration kSealWriteTimeout = 15s;
constexpr runtime::Duration kSealQueueMax = 10s;  // with the write, less than the caller's timeout
constexpr WindowTimes kSealWindow{500ms, 5s};
// Raft shares these connections, so the smallest window is only this part of a client's.
constexpr u64 kSealWeight = 16;

template <class M>
TypedReply<typename M::Reply> reply_of(typename M::Reply message = {}, Buffer payload = {}) {
  return {std::move(message), std::move(payload)};
}

}  // namespace

template <class M>
void Handlers::on(Answer<M> (Handlers::*handler)(M, Request), net::Subject::Kind least) {
  methods_.on<M>(
      [this, handler](M message, Request request) {
        return (this->*handler)(std::move(message), std::move(request));
      },
      least);
}

Handlers::Handlers(Parts parts)
    : env_(parts.env),
      nodes_(parts.nodes),
      methods_(parts.methods),
      journal_(parts.journal),
      shards_(parts.shards),
      journal_disk_(parts.journal_disk),
      self_(parts.self),
      strips_({parts.env, parts.methods, parts.shards, parts.throttle, parts.journal, parts.journal_disk,
               parts.shard_disk, parts.self}),
      seal_window_(std::make_shared<TransferWindow>(parts.env.executor(), kSealWindow)) {
  constexpr auto kClients = net::Subject::Kind::client;
  on<JournalAppend>(&Handlers::journal_append, kClients);
  on<JournalRead>(&Handlers::journal_read, kClients);
  on<JournalDrop>(&Handlers::journal_drop);
  on<SealFromJournal>(&Handlers::seal_from_journal);
  on<ShardRemove>(&Handlers::shard_remove);
  on<ShardHolds>(&Handlers::shard_holds);
  on<SumStrips>(&Handlers::sum_strips);
  on<ReserveSpace>(&Handlers::reserve_space, kClients);
}

Handlers::Answer<ReserveSpace> Handlers::reserve_space(ReserveSpace message, Request request) {
  if (message.max_bytes != 0) co_await strips_.check_disks();
  co_return reply_of<ReserveSpace>(strips_.reserve(request, message));
}

Handlers::Answer<JournalAppend> Handlers::journal_append(JournalAppend message, Request request) {
  const u64 end = u64{message.offset} + request.payload.size();
  if (request.payload.empty() || end > kSmallSegmentMax)
    co_return fail(Errc::invalid_argument, fmt::format("append up to byte {} of a segment", end));
  co_await strips_.check_disks();
  const SpaceLedger::Admission admitted = strips_.admit(request, message.writer);
  if (!admitted) co_return fail(strips_.no_space());
  std::vector<Buffer> pieces;
  pieces.push_back(std::move(request.payload));
  Result<void> done = co_await journal_.append(message.segment, message.offset, std::move(pieces)).result();
  if (!done) co_return fail(journal_disk_.note_write(std::move(done.error())));
  co_return reply_of<JournalAppend>();
}

Handlers::Answer<JournalRead> Handlers::journal_read(JournalRead message, Request) {
  if (u64{message.offset} + message.length > kSmallSegmentMax)
    co_return fail(Errc::invalid_argument, "read past the end of a segment");
  Result<Buffer> bytes = co_await journal_.read(message.segment, message.offset, message.length).result();
  if (!bytes) journal_disk_.note_read(bytes.error(), env_.now());
  co_return reply_of<JournalRead>({}, co_await std::move(bytes));
}

Handlers::Answer<JournalDrop> Handlers::journal_drop(JournalDrop message, Request) {
  for (const SegmentId segment : message.segments) co_await journal_.drop(segment);
  co_return reply_of<JournalDrop>();
}

Handlers::Answer<SealFromJournal> Handlers::seal_from_journal(SealFromJournal message, Request) {
  if (message.nodes.size() != std::size_t{message.data_shards} + message.parity_shards)
    co_return fail(Errc::invalid_argument, "the layout and the nodes do not match");
  const store::OpenSegment held = co_await journal_.close(message.segment);
  if (held.length == 0) co_return reply_of<SealFromJournal>();
  if (!held.contiguous)
    co_return fail(Errc::corrupt,
                   fmt::format("node {} lacks part of segment {}: seal it from its other journal", self_,
                               message.segment));
  const runtime::Instant queued = env_.now();
  const TransferWindow::Slot slot = co_await TransferWindow::enter(seal_window_, held.length * kSealWeight);
  if (env_.now() - queued > kSealQueueMax) co_return fail(Errc::busy, "other segments fill this node's link");
  Result<Buffer> content = co_await journal_.read(message.segment, 0, held.length).result();
  if (!content) journal_disk_.note_read(content.error(), env_.now());
  std::vector<Buffer> pieces;
  pieces.push_back(co_await std::move(content));
  co_await check_segment_content(env_, pieces, held.length);
  const bool encrypted = is_ciphertext(pieces);
  const Layout layout{message.data_shards, message.parity_shards};
  std::vector<Buffer> shards = co_await encode_segment(env_, layout, std::move(pieces));
  const ShardTarget target{message.segment, message.generation, std::move(message.nodes), encrypted};
  const std::vector<ShardFailure> failures =
      co_await write_shards(env_, nodes_, target, std::move(shards), kSealWriteTimeout);
  if (!failures.empty()) {  // the next try has another generation, and these would fill the disks meanwhile
    std::vector<HeldShard> leftovers;
    list_shards(target, leftovers);
    co_await remove_shards(env_, nodes_, std::move(leftovers));
    // The caller avoids a node that says `unavailable`.
    const Errc code = failures.front().node == self_ ? Errc::unavailable : Errc::busy;
    co_return fail(
        code, fmt::format("write to node {}: {}", failures.front().node, failures.front().error.to_string()));
  }
  seal_window_->note_arrived(held.length * kSealWeight);
  co_return reply_of<SealFromJournal>({held.length, encrypted});
}

Handlers::Answer<ShardRemove> Handlers::shard_remove(ShardRemove message, Request) {
  co_await store::warm_strip_rows(env_, shards_, message.keys);
  // Many together, so that each drive's reactor wakes seldom.
  for (auto next = message.keys.begin(); next != message.keys.end();) {
    std::vector<Task<Result<void>>> removals;
    while (next != message.keys.end() && removals.size() < kRemovalsAtOnce)
      removals.push_back(strips_.remove(*next++));
    for (Result<void>& removed : co_await runtime::join_all(env_.executor(), std::move(removals)))
      co_await std::move(removed);
  }
  co_return reply_of<ShardRemove>();
}

Handlers::Answer<ShardHolds> Handlers::shard_holds(ShardHolds message, Request) {
  if (message.keys.size() > kKeysMax) co_return fail(Errc::too_big, "too many keys in one call");
  co_await store::warm_strip_rows(env_, shards_, message.keys);
  if (shards_.is_checking_index()) co_await shards_.index_status();
  ShardHoldsReply reply;
  if (message.probe)
    for (const store::ShardKey key : message.keys)
      if (co_await strips_.note_if_missing(key)) reply.missing.push_back(key);
  for (const store::ShardKey key : message.keys)
    reply.held.push_back(shards_.contains(key) && !strips_.bad().contains(key) ? 1 : 0);
  co_return reply_of<ShardHolds>(std::move(reply));
}

Handlers::Answer<SumStrips> Handlers::sum_strips(SumStrips message, Request) {
  const store::SegmentIds within = message.within;
  if (within.first > within.last ||
      (message.is_narrow && within != store::range_around(within.first, store::RangeBits::wide)))
    co_return fail(Errc::invalid_argument, "not a range of segments that has sums");
  if (shards_.is_checking_index()) co_await shards_.index_status();
  const auto bits = message.is_narrow ? store::RangeBits::narrow : store::RangeBits::wide;
  store::RangeSums sums = co_await store::sum_strips(env_, shards_, within, bits);
  // Any change makes the leader list the range.
  for (const store::ShardKey& bad : strips_.bad().within(within))
    sums[store::range_around(bad.segment, bits).first].add(store::sum_of_one({bad.segment.value}));
  co_return reply_of<SumStrips>({std::move(sums)});
}

}  // namespace claudefs::data
