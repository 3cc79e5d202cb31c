#include "client/detail/write/flush_plan.h"

#include "codec/chunker.h"
#include "meta/types.h"

namespace claudefs::client {
namespace {

void cut_stream(const FlushRun& run, u64 large_from, FlushPlan& plan) {
  codec::Chunker chunker;
  BufferChain chunk;
  u64 begin = run.offset;
  const auto end_chunk = [&](std::vector<PlannedExtent>& into) {
    // Only the end of the run can be shorter than the least chunk. Such a rest goes into the metadata.
    into.push_back({begin, chunk.joined(), chunk.size() < kChunkLeast});
    begin += chunk.size();
    chunk = {};
  };
  const auto next_cut = [&](ByteSpan next) -> std::optional<std::size_t> {
    if (begin < large_from) return chunker.next_cut(next);
    const std::size_t missing = kLargeChunk - chunk.size();
    return missing <= next.size() ? std::optional(missing) : std::nullopt;
  };
  for (Buffer rest : run.bytes.pieces()) {
    while (const std::optional<std::size_t> cut = next_cut(rest)) {
      chunk.add(rest.slice(0, *cut));
      end_chunk(plan.extents);
      rest = rest.slice(*cut);
    }
    chunk.add(std::move(rest));
  }
  if (chunk.size() != 0) end_chunk(run.still_written ? plan.kept : plan.extents);
}

}  // namespace

FlushPlan plan_flush(const std::vector<FlushRun>& runs, u64 large_from) {
  FlushPlan plan;
  u64 inline_left = kInlineTotalMax;
  for (const FlushRun& run : runs) {
    const u64 length = run.bytes.size();
    const u64 most = run.is_awaited ? kAwaitedInlineMax : meta::kInlineMax;
    const bool small = length < kChunkLeast || (length <= most && length <= inline_left);
    if (!small) {
      cut_stream(run, large_from, plan);
      continue;
    }
    inline_left -= std::min(inline_left, length);
    const Buffer bytes = run.bytes.joined();
    for (u64 at = 0; at < length; at += meta::kInlineMax)
      plan.extents.push_back(
          {run.offset + at, bytes.slice(at, std::min(meta::kInlineMax, length - at)), true});
  }
  return plan;
}

}  // namespace claudefs::client
