#include "meta/service/extent_answers.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/extents.h"
#include "meta/history/clones.h"
#include "meta/ops/ops.h"

namespace claudefs::meta {
namespace {

constexpr u64 kMaxRunBytes = 256_KiB;  // more is mostly inline data
constexpr u64 kRunOverhead = 256;
constexpr std::size_t kMaxLocatedSegments = 128;

// Sets the length in the envelope, after fields were added.
Buffer close_envelope(wire::Writer& out) {
  constexpr std::size_t kLengthAt = 2, kEnvelopeBytes = 6;
  out.patch32(kLengthAt, static_cast<u32>(out.size() - kEnvelopeBytes));
  return std::move(out).finish();
}

}  // namespace

class ExtentAnswers::Builder {
 public:
  Builder(const GetExtents& op, u64 end)
      : at_(op.offset), end_(end), max_count_(std::clamp<u32>(op.extents_max, 1, kExtentsPerReply)) {}
  u64 at() const { return at_; }
  bool is_done() const { return at_ >= end_ || count_ == max_count_ || bytes_ > kExtentBytesPerReply; }

  // The run covers at().
  void add(const Run& run) {
    for (auto next = std::ranges::upper_bound(run.entries, at_, {}, &Entry::end);
         next != run.entries.end() && next->offset < end_; ++next) {
      if (is_done()) return;
      add(as_bytes(run.encoded).subspan(next->encoded_at, next->encoded_length), next->segment);
      at_ = next->end;
    }
    at_ = std::max(at_, run.end);
  }

  Answer finish(const Inode& inode) && {
    wire::Writer out;
    out.raw(wire::encode(InodeReply{inode}));  // a GetExtentsReply begins like it
    out.varint(count_);
    for (const ByteSpan piece : pieces_) out.raw(piece);
    out.put(at_ < end_);
    return {close_envelope(out), std::move(segments_)};
  }

 private:
  void add(ByteSpan encoded, SegmentId segment) {
    if (!pieces_.empty() && pieces_.back().data() + pieces_.back().size() == encoded.data())
      pieces_.back() = {pieces_.back().data(), pieces_.back().size() + encoded.size()};
    else
      pieces_.push_back(encoded);
    ++count_;
    bytes_ += encoded.size();
    if (segment != SegmentId{} && segments_.size() < kMaxLocatedSegments &&
        std::find(segments_.rbegin(), segments_.rend(), segment) == segments_.rend())
      segments_.push_back(segment);
  }

  u64 at_;
  const u64 end_;
  const u32 max_count_;
  u32 count_ = 0;
  u64 bytes_ = 0;
  std::vector<ByteSpan> pieces_;
  std::vector<SegmentId> segments_;
};

u64 ExtentAnswers::Run::memory() const {
  return kRunOverhead + entries.capacity() * sizeof(Entry) + encoded.capacity();
}

ExtentAnswers::Run ExtentAnswers::run_of(const GetExtentsReply& reply, u64 end) {
  Run run{.end = end, .data_version = reply.inode.data_version, .generation = reply.inode.extent_generation};
  run.entries.reserve(reply.extents.size());
  wire::Writer out;
  for (const Extent& extent : reply.extents) {
    const auto at = static_cast<u32>(out.size());
    out.put(extent);
    const auto* chunk = std::get_if<ChunkRef>(&extent.content);
    run.entries.push_back({extent.offset, extent.offset + extent.length,
                           chunk != nullptr ? chunk->hint.segment : SegmentId{}, at,
                           static_cast<u32>(out.size()) - at});
  }
  if (reply.truncated) run.end = run.entries.back().end;
  run.encoded = std::move(out).take();
  run.encoded.shrink_to_fit();
  return run;
}

Result<ExtentAnswers::Answer> ExtentAnswers::read(const ReadContext& state, const GetExtents& op) {
  TRY_ASSIGN(const GetExtentsReply head, read_extents(state, {op.inode, 0, 0}));
  const Inode& file = head.inode;
  const u64 end = op.offset + std::min(op.length, file.size - std::min(file.size, op.offset));
  Builder known(op, end);
  while (!known.is_done()) {
    const Run* run = find(file, known.at());
    if (run == nullptr) break;
    CFS_PROBE(meta_extents_remembered, "extents are told from memory, without their rows");
    known.add(*run);
  }
  if (known.is_done()) return std::move(known).finish(file);

  // A clone that was never written shows rows of another file, whose changes forget() does not match.
  const bool has_own_rows = !history::find_stub(state, op.inode);
  TRY_ASSIGN(const GetExtentsReply reply, read_extents(state, op));
  Run run = run_of(reply, end);
  Builder fresh(op, end);
  fresh.add(run);
  Answer answer = std::move(fresh).finish(file);
  if (has_own_rows && run.encoded.size() <= kMaxRunBytes) remember({op.inode, op.offset}, std::move(run));
  return answer;
}

const ExtentAnswers::Run* ExtentAnswers::find(const Inode& file, u64 offset) {
  const auto after = runs_.upper_bound({file.id, offset});
  if (after == runs_.begin()) return nullptr;
  const auto& [key, run] = *std::prev(after);
  if (key.first != file.id || run.end <= offset || run.data_version != file.data_version ||
      run.generation != file.extent_generation)
    return nullptr;
  order_.splice(order_.end(), order_, run.in_order);
  return &run;
}

void ExtentAnswers::remember(Key key, Run run) {
  for (auto old = runs_.lower_bound(key); old != runs_.end() && old->first.first == key.first &&
                                          (old->first == key || old->second.end <= run.end);)
    old = erase(old);
  run.in_order = order_.insert(order_.end(), key);
  bytes_ += runs_.emplace(key, std::move(run)).first->second.memory();
  while (bytes_ > max_bytes_) erase(runs_.find(order_.front()));
}

void ExtentAnswers::forget(InodeId file) {
  if (CFS_MUTANT(meta_extents_outlive_rewrite)) return;
  for (auto run = runs_.lower_bound({file, 0});
       run != runs_.end() && (file == InodeId{} || run->first.first == file);)
    run = erase(run);
}

ExtentAnswers::Runs::iterator ExtentAnswers::erase(Runs::iterator run) {
  bytes_ -= run->second.memory();
  order_.erase(run->second.in_order);
  return runs_.erase(run);
}

Buffer append_places(const Buffer& reply, const Buffer& places) {
  wire::Writer out;
  out.raw(reply);
  out.put(places);
  return close_envelope(out);
}

}  // namespace claudefs::meta
