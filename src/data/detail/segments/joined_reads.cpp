#include "data/detail/segments/joined_reads.h"

#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::data {

using runtime::Task;

constexpr u64 kJoinedMost = 1_MiB;       // other answers on the connection wait behind it
constexpr u64 kGapMost = 4_KiB;          // a chunk's proof lies between it and the next one
constexpr u64 kMaxSecondRange = 24_KiB;  // the holder copies both ranges

Task<Result<Buffer>> read_from_holder(Nodes* nodes, NodeId holder, ShardRead read, bool encrypted,
                                      runtime::Duration timeout) {
  const net::Protection of_ciphertext = read.skip_checksums ? net::Protection::none : net::Protection::mac;
  auto reply =
      co_await nodes->call(holder, read, timeout, {}, encrypted ? of_ciphertext : net::Protection::tls);
  if (!read.may_return(reply.payload.size()))
    co_return fail(Errc::corrupt, fmt::format("node {} answered with another length", holder));
  co_return std::move(reply.payload);
}

struct JoinedReads::Call {
  Call(runtime::Executor& executor, NodeId to, const ShardRead& first)
      : holder(to), read(first), answered(executor) {}
  bool is_open_to(NodeId to, const ShardRead& next) const {
    return to == holder && next.skip_checksums == read.skip_checksums && read.second_length == 0 &&
           next.second_length == 0;
  }
  bool is_continued_by(const ShardRead& next) const {
    const u64 end = u64{read.offset} + read.length;
    return next.offset >= end && next.offset - end <= kGapMost &&
           u64{next.offset} + next.length - read.offset <= kJoinedMost;
  }

  NodeId holder;
  ShardRead read;
  runtime::Event answered;
  Result<Buffer> bytes;
};

Task<Result<Buffer>> JoinedReads::read(NodeId holder, ShardRead read, bool encrypted,
                                       const Patience* patience) {
  std::shared_ptr<Call> call = unsent_[read.key];
  const bool may_join = call != nullptr && call->is_open_to(holder, read);
  u32 in_reply = 0;
  if (may_join && call->is_continued_by(read)) {
    CFS_PROBE(data_reads_joined, "reads of neighbouring chunks share a call");
    if (CFS_MUTANT(data_joins_without_gap)) read.offset = call->read.offset + call->read.length;
    call->read.length = read.offset + read.length - call->read.offset;
    in_reply = read.offset - call->read.offset;
  } else if (may_join && std::max(read.length, call->read.length) <= kMaxSecondRange && read.length != 0 &&
             nodes_.is_at_level(meta::kDataPathLevel)) {
    CFS_PROBE(data_read_of_two_ranges, "two small reads of a strip share a call");
    call->read.second_offset = read.offset;
    call->read.second_length = read.length;
    in_reply = call->read.length;
  } else {
    unsent_[read.key] = call = std::make_shared<Call>(scope_.executor(), holder, read);
    scope_.spawn(send(call, encrypted, patience->usual() / 2));
  }
  // A read of a burst waits behind the others. Their answers raise the limit meanwhile.
  const runtime::Instant began = scope_.executor().now();
  while (!co_await call->answered.wait_until(began + patience->limit())) {
    if (scope_.executor().now() < began + patience->limit()) continue;
    nodes_.avoid(holder);
    co_return fail(Errc::timed_out, fmt::format("node {} is slow to answer", holder));
  }
  if (!call->bytes || read.may_be_trimmed()) co_return call->bytes;
  co_return call->bytes->slice(in_reply, read.length);
}

Task<void> JoinedReads::send(std::shared_ptr<Call> call, bool encrypted, runtime::Duration max_delay) {
  co_await scope_.executor().yield();
  unsent_.erase(call->read.key);
  if (!batches_) batches_.emplace(nodes_, scope_.executor());
  Task<Result<Buffer>> read =
      batches_->accepts(call->read)
          ? batches_->read(call->holder, call->read, encrypted, max_delay)
          : read_from_holder(&nodes_, call->holder, call->read, encrypted, kReadTimeout);
  call->bytes = co_await std::move(read).result();
  call->answered.set();
}

}  // namespace claudefs::data
