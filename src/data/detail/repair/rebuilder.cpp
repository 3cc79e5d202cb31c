#include "data/detail/repair/rebuilder.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "codec/stripe_layout.h"
#include "data/detail/segments/segment_content.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kWriteTimeout = 10s;

static bool is_encrypted_segment(Background& background, SegmentId segment) {
  const meta::ReadContext* const state = background.state(shard_of(segment));
  return state != nullptr && state->get(encrypted_segment_key(segment));
}

Task<Result<void>> Rebuilder::seal(SealSegments op) {
  const ShardId shard = shard_of(op.segments.front().id);
  co_await background_.router.call(shard, std::move(op));
  co_return Result<void>();
}

// A refused command may be the retry of one that was applied, with another change in between.
Task<std::vector<HeldShard>> Rebuilder::not_in_table(SegmentId segment, std::vector<HeldShard> strips) {
  FindSegments find;
  find.segments.push_back(segment);
  const auto found = co_await background_.router.call(shard_of(segment), std::move(find)).result();
  if (!found) co_return std::vector<HeldShard>();  // the sweeps will judge them
  std::vector<HeldShard> named;
  for (const SegmentRecord& record : found->records) list_shards(record, named);
  if (CFS_MUTANT(data_refused_retry_deletes_strips)) named.clear();
  std::erase_if(strips, [&named](const HeldShard& strip) {
    return std::ranges::any_of(named, [&strip](const HeldShard& other) {
      return other.node == strip.node && other.key == strip.key;
    });
  });
  co_return strips;
}

Task<Rebuilder::Outcome> Rebuilder::put(ShardTarget target, std::vector<Buffer> shards,
                                        Task<Result<void>> commit, std::vector<HeldShard> old) {
  const std::vector<ShardFailure> failures =
      co_await write_shards(background_.env, background_.nodes, target, std::move(shards), kWriteTimeout);
  Outcome outcome = Outcome::overtaken;
  if (!failures.empty()) {
    log::warn("data", "new shards of a segment could not be written; it will be tried again",
              {log::kv("segment", target.segment), log::kv("node", failures.front().node),
               log::kv("error", failures.front().error.to_string())});
    const Errc why = failures.front().error.code;
    if (why == Errc::no_space || why == Errc::too_big) outcome = Outcome::refused;
  } else {
    const auto told = co_await std::move(commit).result();
    // After a time-out, the new shards may be in the table all the same, so leave them to the sweeps of their
    // holders.
    if (told)
      outcome = Outcome::done;
    else if (told.error().code != Errc::conflict && told.error().code != Errc::stale)
      outcome = Outcome::failed;
  }
  std::vector<HeldShard> leftovers;
  if (outcome == Outcome::done) {
    leftovers = std::move(old);
  } else if (outcome != Outcome::failed) {
    CFS_PROBE(data_repair_overtaken, "a segment was changed while new shards of it were written");
    list_shards(target, leftovers);
    if (failures.empty()) leftovers = co_await not_in_table(target.segment, std::move(leftovers));
  }
  co_await remove_shards(background_.env, background_.nodes, std::move(leftovers));
  co_return outcome;
}

// --- all shards ---

Task<Result<std::vector<Buffer>>> Rebuilder::read_checked(SegmentPtr record, ShardMask without) {
  std::vector<Buffer> content = co_await background_.reader.read_pieces(record, {0, record->length}, without);
  co_await check_segment_content(background_.env, content, record->length);
  co_return content;
}

// Reads the whole segment and verifies it. If the content is wrong, some copy is wrong although its checksums
// match: tries again without the suspects.
Task<Result<std::vector<Buffer>>> Rebuilder::read_all(SegmentPtr record, ShardMask lies) {
  std::vector<Buffer> content = co_await background_.reader.read_pieces(record, {0, record->length}, lies);
  const Result<void> checked =
      co_await check_segment_content(background_.env, content, record->length).result();
  if (checked) co_return content;
  for (const ShardMask without : suspects_of(*record, {0, record->length})) {
    co_await background_.throttle.pay(record->length);
    Result<std::vector<Buffer>> other = co_await read_checked(record, without).result();
    if (other) co_return other;
  }
  co_return fail(checked.error());
}

Task<Rebuilder::Outcome> Rebuilder::lay_out(SegmentRecord record, ShardMask lies, Layout layout,
                                            std::vector<NodeId> nodes) {
  record.encrypted = is_encrypted_segment(background_, record.id);
  co_await background_.throttle.pay(u64{record.length} * 2);
  Result<std::vector<Buffer>> content =
      co_await read_all(std::make_shared<const SegmentRecord>(record), lies).result();
  if (!content) {
    log::warn("data", "a segment that is to be laid out anew cannot be read now",
              {log::kv("segment", record.id), log::kv("error", content.error().to_string())});
    co_return Outcome::failed;
  }
  Result<std::vector<Buffer>> shards =
      co_await encode_segment(background_.env, layout, std::move(*content)).result();
  if (!shards) co_return Outcome::failed;
  ShardTarget target{record.id, background_.next_generation(record.generation), std::move(nodes),
                     record.encrypted};
  SealSegments op;
  op.segments.push_back({record.id, target.generation, layout, target.nodes, record.length});
  std::vector<HeldShard> old;
  list_shards(record, old);
  const Outcome outcome =
      co_await put(std::move(target), std::move(*shards), seal(std::move(op)), std::move(old));
  if (outcome == Outcome::done) {
    CFS_PROBE(data_laid_out_anew, "a segment that lacked redundancy is encoded anew");
    log::debug("data", "segment laid out anew",
               {log::kv("segment", record.id), log::kv("data", layout.data_shards),
                log::kv("parity", layout.parity_shards)});
  }
  co_return outcome;
}

// --- some shards ---

// The new shards by their places; empty for those that stay.
Task<Result<std::vector<Buffer>>> Rebuilder::make_shards(SegmentPtr record, std::vector<NodeId> nodes,
                                                         ShardMask lost) {
  std::vector<Buffer> shards(nodes.size());
  if (lost == 0) {
    for (unsigned i = 0; i < nodes.size(); ++i)
      if (nodes[i] != NodeId{}) shards[i] = co_await background_.reader.read_shard(record, i);
    co_return shards;
  }
  ShardMask wanted = 0;
  for (unsigned i = 0; i < nodes.size(); ++i)
    if (nodes[i] != NodeId{}) wanted |= ShardMask{1} << i;
  shards = co_await background_.reader.read_shards(record, wanted, lost);
  // Make nothing from a copy that is wrong although its checksums match.
  const auto parity = shards.begin() + record->layout.data_shards;
  co_await check_segment_content(background_.env, std::vector(shards.begin(), parity), record->length);
  if (CFS_MUTANT(data_rebuilt_shard_is_another)) std::reverse(shards.begin(), parity);
  co_return shards;
}

Task<Rebuilder::Outcome> Rebuilder::replace(SegmentRecord record, std::vector<NodeId> nodes, ShardMask lost,
                                            Replacement* job) {
  record.encrypted = is_encrypted_segment(background_, record.id);
  const auto count = nodes.size() - static_cast<std::size_t>(std::ranges::count(nodes, NodeId{}));
  const u64 written = count * codec::StripeLayout::shard_length(record.layout.data_shards, record.length);
  co_await background_.throttle.pay(written + (lost == 0 ? written : record.length));
  Result<std::vector<Buffer>> shards =
      co_await make_shards(std::make_shared<const SegmentRecord>(record), nodes, lost).result();
  if (!shards) {
    log::info("data", "some shards of a segment cannot be made anew by themselves now",
              {log::kv("segment", record.id), log::kv("error", shards.error().to_string())});
    co_return Outcome::failed;
  }
  const ShardTarget target{record.id, background_.next_generation(record.generation), std::move(nodes),
                           record.encrypted};
  const ReplaceShards op{record.id, record.generation, target.generation, target.nodes};
  std::vector<HeldShard> old;
  for (std::size_t i = 0; i < target.nodes.size(); ++i)
    if (target.nodes[i] != NodeId{}) old.push_back({record.nodes[i], record.key_of(i)});
  const Outcome outcome = co_await put(target, std::move(*shards), job->commit(op), std::move(old));
  if (outcome == Outcome::done)
    CFS_PROBE(data_shards_replaced, "only some shards of a segment are made anew");
  co_return outcome;
}

}  // namespace claudefs::data
