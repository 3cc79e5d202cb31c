#include "data/detail/holder/handlers.h"

#include "base/log.h"
#include "codec/piece_proof.h"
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
constexpr runtime::Duration kSealWriteTimeout = 15s;
constexpr runtime::Duration kSealQueueMax = 10s;  // with the write, less than the caller's timeout
constexpr WindowTimes kSealWindow{500ms, 5s};
// Raft shares these connections, so the smallest window is only this part of a client's.
constexpr u64 kSealWeight = 16;
constexpr u32 kShardMax = kSegmentMax + 4096;

SpaceLedger::Writer writer_of(const Request& request, SessionId session) {
  return {request.from != nullptr ? request.from->client : 0, session};
}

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
      shard_disk_(parts.shard_disk),
      throttle_(parts.throttle),
      self_(parts.self),
      space_(parts.env, parts.journal, parts.shards),
      seal_window_(std::make_shared<TransferWindow>(parts.env.executor(), kSealWindow)) {
  constexpr auto kClients = net::Subject::Kind::client;
  on<JournalAppend>(&Handlers::journal_append, kClients);
  on<JournalRead>(&Handlers::journal_read, kClients);
  on<JournalDrop>(&Handlers::journal_drop);
  on<SealFromJournal>(&Handlers::seal_from_journal);
  on<ShardWrite>(&Handlers::shard_write, kClients);
  on<ShardRead>(&Handlers::shard_read, kClients);
  on<ShardRemove>(&Handlers::shard_remove);
  on<ShardHolds>(&Handlers::shard_holds);
  on<SumStrips>(&Handlers::sum_strips);
  on<ReserveSpace>(&Handlers::reserve_space, kClients);
}

Result<void> Handlers::check_disk() const {
  for (const DiskHealth* disk : {&journal_disk_, &shard_disk_})
    if (!disk->sound())
      return fail(Errc::io_error, fmt::format("node {}'s disk is taken out: {}", self_, disk->fault()));
  return {};
}

Result<void> Handlers::admit(const Request& request, SessionId writer) {
  const u64 bytes = request.payload.size();
  const bool is_client = request.peer == NodeId{};
  if (is_client ? space_.admit_client(writer_of(request, writer), bytes) : space_.admit_server(bytes))
    return {};
  return fail(Errc::no_space,
              fmt::format("node {} is full: {} of {} bytes are used and {} reserved", self_,
                          shards_.used_bytes(), shards_.capacity_bytes(), space_.reserved_bytes()));
}

Handlers::Answer<ReserveSpace> Handlers::reserve_space(ReserveSpace message, Request request) {
  if (message.max_bytes != 0) co_await check_disk();
  co_return reply_of<ReserveSpace>(space_.reserve(writer_of(request, message.writer), message));
}

void Handlers::note_traffic(const Request& request) {
  if (request.peer == NodeId{}) throttle_.note_foreground();
}

Handlers::Answer<JournalAppend> Handlers::journal_append(JournalAppend message, Request request) {
  const u64 end = u64{message.offset} + request.payload.size();
  if (request.payload.empty() || end > kSegmentMax)
    co_return fail(Errc::invalid_argument, fmt::format("append up to byte {} of a segment", end));
  note_traffic(request);
  co_await check_disk();
  co_await admit(request, message.writer);
  const SpaceLedger::InFlight in_flight(space_, request.payload.size());
  std::vector<Buffer> pieces;
  pieces.push_back(std::move(request.payload));
  Result<void> done = co_await journal_.append(message.segment, message.offset, std::move(pieces)).result();
  if (!done) co_return fail(journal_disk_.note_write(std::move(done.error())));
  co_return reply_of<JournalAppend>();
}

Handlers::Answer<JournalRead> Handlers::journal_read(JournalRead message, Request) {
  if (u64{message.offset} + message.length > kSegmentMax)
    co_return fail(Errc::invalid_argument, "read past the end of a segment");
  Result<Buffer> bytes = co_await journal_.read(message.segment, message.offset, message.length).result();
  if (!bytes) journal_disk_.note_read(bytes.error());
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
  if (!content) journal_disk_.note_read(content.error());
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

Result<store::PreparedStrip> prepare_shard_write(const ShardWrite& message, const Request& request) {
  if (request.payload.empty() || request.payload.size() > kShardMax)
    return fail(Errc::invalid_argument, fmt::format("a shard of {} bytes", request.payload.size()));
  return store::PreparedStrip::of(message.key, std::vector(1, request.payload), request.peer != NodeId{});
}

Handlers::Answer<ShardWrite> Handlers::shard_write(ShardWrite message, Request request) {
  store::PreparedStrip strip = co_await prepare_shard_write(message, request);
  co_await store::warm_strip_rows(env_, shards_, std::vector(1, message.key));
  co_return co_await write_prepared(message, std::move(request), std::move(strip)).result();
}

Handlers::Answer<ShardWrite> Handlers::write_prepared(ShardWrite message, Request request,
                                                      store::PreparedStrip strip) {
  note_traffic(request);
  co_await check_disk();
  co_await admit(request, message.writer);
  const SpaceLedger::InFlight in_flight(space_, request.payload.size());
  Result<void> done = co_await shards_.write_prepared(std::move(strip)).result();
  if (!done) co_return fail(shard_disk_.note_write(std::move(done.error())));
  bad_.erase(message.key);
  co_return reply_of<ShardWrite>();
}

Task<Result<Buffer>> read_shard_ranges(runtime::Env* env, ReadRange read, ShardRead message) {
  if (u64{message.offset} + message.length > kShardMax ||
      u64{message.second_offset} + message.second_length > kShardMax)
    co_return fail(Errc::out_of_range, "read past the end of a shard");
  if (message.may_be_trimmed()) {
    const Buffer behind = co_await read(message.second_offset, message.second_length);
    codec::ByteRange range{0, message.length};
    if (const auto layout = codec::find_piece_proof(message.length, behind))
      range = layout->stored_range({message.part_offset, message.part_length}).value_or(range);
    const Buffer pieces = co_await read(message.offset + range.offset, range.length);
    co_return Buffer::join(std::vector{pieces, behind});
  }
  Task<Result<Buffer>> first = read(message.offset, message.length);
  if (message.second_length == 0) co_return co_await std::move(first).result();
  std::vector<Task<Result<Buffer>>> reads;
  reads.push_back(std::move(first));
  reads.push_back(read(message.second_offset, message.second_length));
  std::vector<Buffer> ranges;
  for (Result<Buffer>& range : co_await runtime::join_all(env->executor(), std::move(reads)))
    ranges.push_back(co_await std::move(range));
  co_return Buffer::join(ranges);
}

Handlers::Answer<ShardRead> Handlers::shard_read(ShardRead message, Request request) {
  note_traffic(request);
  co_await store::warm_strip_rows(env_, shards_, std::vector(1, message.key));
  const ReadRange read = [this, message](u32 offset, u32 length) {
    return message.skip_checksums ? shards_.read_unverified(message.key, offset, length)
                                  : shards_.read(message.key, offset, length);
  };
  Result<Buffer> bytes = co_await read_shard_ranges(&env_, read, message).result();
  if (!bytes && bytes.error().code == Errc::not_found) (void)co_await note_if_missing(message.key);
  const bool failed = !bytes && bytes.error().code == Errc::io_error;
  const bool damaged = !bytes && bytes.error().code == Errc::corrupt;
  const bool news = (failed || damaged) && note_bad(message.key, bytes.error());
  if ((failed || (damaged && news)) && !shards_.judges_disks()) shard_disk_.note_read(bytes.error());
  co_return reply_of<ShardRead>({}, co_await std::move(bytes));
}

bool Handlers::note_bad(store::ShardKey key, const Error& error) {
  if (!bad_.insert(key).second) return false;
  log::warn(
      "data", "a shard on this node is damaged; it will be laid out anew",
      {log::kv("segment", key.segment), log::kv("shard", key.index), log::kv("error", error.to_string())});
  return true;
}

Task<bool> Handlers::note_if_missing(store::ShardKey key) {
  if (!shards_.contains(key)) co_return false;
  const Result<void> found = co_await shards_.probe(key);
  if (found || !shards_.contains(key)) co_return false;
  if (found.error().code != Errc::not_found && found.error().code != Errc::corrupt) co_return false;
  note_bad(key, found.error());
  co_return true;
}

Task<Result<void>> Handlers::remove(store::ShardKey key) {
  co_await shards_.remove(key);
  bad_.erase(key);
  co_return Result<void>();
}

Handlers::Answer<ShardRemove> Handlers::shard_remove(ShardRemove message, Request) {
  co_await store::warm_strip_rows(env_, shards_, message.keys);
  for (const store::ShardKey key : message.keys) co_await remove(key);
  co_return reply_of<ShardRemove>();
}

Handlers::Answer<ShardHolds> Handlers::shard_holds(ShardHolds message, Request) {
  if (message.keys.size() > kKeysMax) co_return fail(Errc::too_big, "too many keys in one call");
  co_await store::warm_strip_rows(env_, shards_, message.keys);
  if (shards_.is_checking_index()) co_await shards_.index_status();
  ShardHoldsReply reply;
  if (message.probe)
    for (const store::ShardKey key : message.keys)
      if (co_await note_if_missing(key)) reply.missing.push_back(key);
  for (const store::ShardKey key : message.keys)
    reply.held.push_back(shards_.contains(key) && !bad_.contains(key) ? 1 : 0);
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
  for (auto bad = bad_.lower_bound({within.first}); bad != bad_.end() && bad->segment <= within.last; ++bad)
    sums[store::range_around(bad->segment, bits).first].add(store::sum_of_one({bad->segment.value}));
  co_return reply_of<SumStrips>({std::move(sums)});
}

}  // namespace claudefs::data
