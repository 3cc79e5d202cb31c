#include "data/detail/segments/direct_writer.h"

#include <algorithm>

#include "data/detail/index/placement.h"
#include "data/detail/index/wanted.h"
#include "data/detail/segments/segment_content.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kShardWriteTimeout = 10s;

std::vector<NodeId> PlaceSearch::candidates() const {
  std::vector<NodeId> out = nodes_.writable();
  // A node is also avoided after one slow read. If this write has not failed yet, a try is better than a
  // wait.
  if (failed_.empty() && !widest_layout(out.size(), nodes_.total())) out = nodes_.writable_by_map();
  std::erase_if(out, [this](NodeId node) { return full_.contains(node); });
  std::vector<NodeId> willing = out;
  std::erase_if(willing, [this](NodeId node) { return failed_.contains(node); });
  return widest_layout(willing.size(), nodes_.total()) ? willing : out;
}

void PlaceSearch::note(const std::vector<ShardFailure>& failures) {
  failed_.clear();
  for (const ShardFailure& failure : failures) {
    (failure.error.code == Errc::no_space ? full_ : failed_).insert(failure.node);
    timed_out_ |= failure.error.code == Errc::timed_out;
    last_ = Error{Errc::unavailable,
                  fmt::format("write to node {}: {}", failure.node, failure.error.to_string())};
  }
}

Task<Result<void>> PlaceSearch::next_round() {
  // Waiting helps if nodes are away, not if they are full.
  if (!full_.empty() && !widest_layout(nodes_.total() - full_.size(), nodes_.total()))
    co_return fail(Errc::no_space, fmt::format("{} of {} nodes are full; delete files or add a node",
                                               full_.size(), nodes_.total()));
  if (env_.now() >= deadline_) co_return fail(last_);
  co_await nodes_.refresh();
  // After the first failure try again at once, because the other nodes are there.
  const runtime::Duration pause = rounds_ == 0 ? 0ms : std::min<runtime::Duration>(50ms * rounds_, 1s);
  ++rounds_;
  co_await env_.executor().sleep(pause);
  // While others are away, a full node may get room before they come back.
  if (!widest_layout(candidates().size(), nodes_.total())) full_.clear();
  co_return Result<void>();
}

Task<Result<WrittenSegment>> DirectWriter::write(std::vector<Buffer> pieces, Redundancy wanted,
                                                 Buffer padded) {
  u32 length = 0;
  for (const Buffer& piece : pieces) length += static_cast<u32>(piece.size());
  const bool encrypted = is_ciphertext(pieces);
  PlaceSearch search(env_, nodes_);
  std::optional<Granted> granted;
  Layout encoded_as{0, 0};
  std::vector<Buffer> shards;
  u32 generation = 0;
  for (;;) {
    std::optional slot(co_await TransferWindow::enter(window_, std::min(length, kSmallSegmentMax)));
    const std::vector<NodeId> candidates = search.candidates();
    if (!widest_layout(candidates.size(), nodes_.total())) {
      co_await search.next_round();
      continue;
    }
    if (!granted || env_.now() - granted->known_at > 2 * SegmentPool::kFresh) {
      granted = co_await pool_.take(wanted);
      generation = 0;
    }
    std::optional<Stripe> stripe = nodes_.layouts().place(granted->id, granted->wanted, length, candidates);
    if (!stripe) {  // the cluster has grown meanwhile
      co_await search.next_round();
      continue;
    }
    if (stripe->layout != encoded_as) {
      shards = co_await encode_segment(env_, stripe->layout, pieces, padded);
      encoded_as = stripe->layout;
    }
    // Every attempt has its own generation, so that shards of two attempts never mix.
    ++generation;
    ShardTarget target{granted->id, generation, std::move(stripe->nodes), encrypted};
    // All strips of a large segment together could block a slow link for longer than a session lasts.
    const bool by_strip = length > kSmallSegmentMax;
    if (by_strip) slot.reset();
    const std::vector<ShardFailure> failures = co_await write_shards(
        env_, nodes_, target, shards, search.timeout(kShardWriteTimeout), by_strip ? window_ : nullptr);
    if (failures.empty()) {
      if (!by_strip) window_->note_arrived(length);
      WrittenSegment written;
      written.sealed = {granted->id, generation, encoded_as, std::move(target.nodes), length};
      written.encrypted = encrypted;
      written.granted = granted->at;
      co_return written;
    }
    search.note(failures);
    std::vector<HeldShard> leftovers;
    list_shards(target, leftovers);
    co_await remove_shards(env_, nodes_, std::move(leftovers));
    co_await search.next_round();
  }
}

}  // namespace claudefs::data
