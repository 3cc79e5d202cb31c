#include "data/detail/holder/strip_server.h"

#include "base/log.h"
#include "base/probe.h"
#include "codec/piece_proof.h"
#include "data/detail/segments/segment_content.h"
#include "runtime/reactors.h"
#include "store/strip_warming.h"

namespace claudefs::data {

using runtime::Task;

namespace {

constexpr u32 kShardMax = kSegmentMax + 4096;

SpaceLedger::Writer writer_of(const net::Request& request, SessionId session) {
  return {request.from != nullptr ? request.from->client : 0, session};
}

using ReadRange = std::function<Task<Result<Buffer>>(u32 offset, u32 length)>;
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

}  // namespace

bool BadStrips::add(store::ShardKey key, const Error& error) {
  if (const std::lock_guard lock(lock_); !keys_.insert(key).second) return false;
  log::warn(
      "data", "a shard on this node is damaged; it will be laid out anew",
      {log::kv("segment", key.segment), log::kv("shard", key.index), log::kv("error", error.to_string())});
  return true;
}

void BadStrips::erase(store::ShardKey key) {
  const std::lock_guard lock(lock_);
  keys_.erase(key);
}

bool BadStrips::contains(store::ShardKey key) const {
  const std::lock_guard lock(lock_);
  return keys_.contains(key);
}

std::vector<store::ShardKey> BadStrips::within(store::SegmentIds segments) const {
  const std::lock_guard lock(lock_);
  return {keys_.lower_bound({segments.first}), keys_.upper_bound({segments.last, UINT8_MAX, UINT32_MAX})};
}

StripServer::StripServer(Parts parts, SpaceLedger::SharedPtr space, std::shared_ptr<BadStrips> bad)
    : parts_(parts),
      space_(parts.env, parts.journal, parts.shards, std::move(space)),
      bad_(std::move(bad)),
      reader_(runtime::reactors_of(parts.env).count() > 1
                  ? store::StripReader::create(parts.env, parts.shards)
                  : nullptr) {
  parts.methods.on<ShardWrite>(std::bind_front(&StripServer::write, this), net::Subject::Kind::client);
  parts.methods.on<ShardRead>(std::bind_front(&StripServer::read, this), net::Subject::Kind::client);
  parts.methods.on<ShardReadMany>(std::bind_front(&StripServer::read_many, this), net::Subject::Kind::client);
}

StripServer::StripServer(const StripServer& main, runtime::Env& env, net::MethodTable& methods,
                         store::ShardStore& shards, Throttle& throttle)
    : StripServer({env, methods, shards, throttle, main.parts_.journal, main.parts_.journal_disk,
                   main.parts_.shard_disk, main.parts_.self},
                  main.space_.shared(), main.bad_) {}

Result<void> StripServer::check_disks() const {
  for (const DiskHealth* disk : {&parts_.journal_disk, &parts_.shard_disk})
    if (!disk->sound())
      return fail(Errc::io_error, fmt::format("node {}'s disk is taken out: {}", parts_.self, disk->fault()));
  return {};
}

SpaceLedger::Admission StripServer::admit(const net::Request& request, SessionId writer) {
  if (request.peer != NodeId{}) return space_.admit_server(request.payload.size());
  parts_.throttle.note_foreground();
  return space_.admit_client(writer_of(request, writer), request.payload.size());
}

Error StripServer::no_space() const {
  return {Errc::no_space,
          fmt::format("node {} is full: {} of {} bytes are used and {} reserved", parts_.self,
                      parts_.shards.used_bytes(), parts_.shards.capacity_bytes(), space_.reserved_bytes())};
}

ReserveSpaceReply StripServer::reserve(const net::Request& request, const ReserveSpace& message) {
  return space_.reserve(writer_of(request, message.writer), message);
}

// This frame keeps the bytes, so that they are also freed on this reactor.
StripServer::Answer StripServer::write(ShardWrite message, net::Request request) {
  if (request.payload.empty() || request.payload.size() > kShardMax)
    co_return fail(Errc::invalid_argument, fmt::format("a shard of {} bytes", request.payload.size()));
  store::PreparedStrip strip =
      store::PreparedStrip::of(message.key, std::vector(1, request.payload), request.peer != NodeId{});
  co_await store::warm_strip_rows(parts_.env, parts_.shards, std::vector(1, message.key));
  co_await check_disks();
  const SpaceLedger::Admission admitted = admit(request, message.writer);
  if (!admitted) co_return fail(no_space());
  Result<void> done = co_await parts_.shards.write_prepared(std::move(strip)).result();
  if (!done) co_return fail(parts_.shard_disk.note_write(std::move(done.error())));
  bad_->erase(message.key);
  co_return net::TypedReply<net::Empty>();
}

StripServer::Answer StripServer::read(ShardRead message, net::Request request) {
  if (request.peer == NodeId{}) parts_.throttle.note_foreground();
  if (reader_) {
    const ReadRange read_here = [this, message](u32 offset, u32 length) {
      return reader_->read(message.key, offset, length, !message.skip_checksums);
    };
    if (Result<Buffer> bytes = co_await read_shard_ranges(&parts_.env, read_here, message).result())
      co_return net::TypedReply<net::Empty>{{}, std::move(*bytes)};
    CFS_PROBE(data_read_repeated_by_owner, "a strip read fails, and the reactor of its drive repeats it");
  }
  Buffer bytes = co_await read_from_store(message);
  co_return net::TypedReply<net::Empty>{{}, std::move(bytes)};
}

Task<Result<net::TypedReply<ShardReadMany::Reply>>> StripServer::read_many(ShardReadMany message,
                                                                           net::Request request) {
  u64 bytes = 0;
  for (const ShardReadMany::Read& each : message.reads) bytes += each.alone().total_length();
  if (message.reads.size() > ShardReadMany::kMaxReads || bytes > ShardReadMany::kMaxBytes)
    co_return fail(Errc::too_big,
                   fmt::format("{} reads of {} bytes in one call", message.reads.size(), bytes));
  std::vector<Answer> reads;
  for (const ShardReadMany::Read& each : message.reads) reads.push_back(read(each.alone(), request));
  ShardReadMany::Reply reply;
  std::vector<Buffer> pieces;
  for (auto& got : co_await runtime::join_all(parts_.env.executor(), std::move(reads))) {
    reply.outcomes.push_back(
        {got ? Errc::ok : got.error().code, got ? static_cast<u32>(got->payload.size()) : 0});
    if (got) pieces.push_back(std::move(got->payload));
  }
  co_return net::TypedReply<ShardReadMany::Reply>{std::move(reply), Buffer::join(pieces)};
}

Task<Result<Buffer>> StripServer::read_from_store(ShardRead message) {
  store::ShardStore& shards = parts_.shards;
  co_await store::warm_strip_rows(parts_.env, shards, std::vector(1, message.key));
  const ReadRange read = [&shards, message](u32 offset, u32 length) {
    return message.skip_checksums ? shards.read_unverified(message.key, offset, length)
                                  : shards.read(message.key, offset, length);
  };
  Result<Buffer> bytes = co_await read_shard_ranges(&parts_.env, read, message).result();
  if (!bytes && bytes.error().code == Errc::not_found) (void)co_await note_if_missing(message.key);
  const bool failed = !bytes && bytes.error().code == Errc::io_error;
  const bool damaged = !bytes && bytes.error().code == Errc::corrupt;
  const bool news = (failed || damaged) && bad_->add(message.key, bytes.error());
  if ((failed || (damaged && news)) && !shards.judges_disks())
    parts_.shard_disk.note_read(bytes.error(), parts_.env.now());
  co_return bytes;
}

Task<bool> StripServer::note_if_missing(store::ShardKey key) {
  if (!parts_.shards.contains(key)) co_return false;
  const Result<void> found = co_await parts_.shards.probe(key);
  if (found || !parts_.shards.contains(key)) co_return false;
  if (found.error().code != Errc::not_found && found.error().code != Errc::corrupt) co_return false;
  bad_->add(key, found.error());
  co_return true;
}

Task<Result<void>> StripServer::remove(store::ShardKey key) {
  co_await parts_.shards.remove(key);
  bad_->erase(key);
  co_return Result<void>();
}

}  // namespace claudefs::data
