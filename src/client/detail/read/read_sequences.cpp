#include "client/detail/read/read_sequences.h"

#include <algorithm>
#include <utility>

namespace claudefs::client {
namespace {

constexpr std::size_t kSequencesMost = 32;
// A program reads the head of a record, and then its body. The kernel adds its own read-ahead to that.
constexpr u64 kRecordMost = 256_KiB;
constexpr u64 kReadAheadFirst = 1_MiB;
constexpr u64 kReadAheadLeast = 128_KiB;
constexpr u64 kLargeRead = 64_KiB;
constexpr u64 kLately = 32_MiB;  // of all reads
constexpr u64 kReordered = 2_MiB;

// A sequence in the middle of a file may end anywhere, so it gets no more than it has used before.
u64 wanted_ahead(const ReadSequence& sequence, const ReadSequences::Read& read) {
  const u64 before = sequence.next - sequence.begun;
  const bool is_stream = before >= kRecordMost || sequence.ahead != 0;
  if (sequence.begun != 0) return is_stream ? before : 0;
  const bool wants_all = read.end - read.offset >= kLargeRead || read.file_size <= kReadAheadFirst;
  return is_stream || wants_all ? std::max(kReadAheadFirst, 4 * before) : 0;
}

void count_lately(ReadSequence& sequence, const ReadSequences::Read& read) {
  for (; sequence.all_lately > kLately; sequence.all_lately /= 2) sequence.own_lately /= 2;
  sequence.own_lately += read.end - read.offset;
  sequence.all_lately += read.all_read - std::exchange(sequence.all_read, read.all_read);
}

}  // namespace

bool ReadSequence::goes_backwards() const { return backwards >= kRecordMost; }

// The kernel sends several large reads at once, and they may arrive in another order.
std::optional<std::size_t> ReadSequences::find(u64 offset, u64 end) const {
  std::optional<std::size_t> near;
  for (std::size_t i = 0; i < sequences_.size(); ++i) {
    const ReadSequence& sequence = sequences_[i];
    if (offset == sequence.next) return i;
    const u64 away = std::max(offset, sequence.next) - std::min(offset, sequence.next);
    const bool may_be_reordered = end - offset >= kLargeRead && (i == 0 || sequence.ahead != 0);
    if (!near && may_be_reordered && away <= std::min(kReordered, 2 * (sequence.next - sequence.begun)))
      near = i;
  }
  return near;
}

ReadSequence ReadSequences::begin_with(const Read& read) const {
  const u64 length = read.end - read.offset;
  ReadSequence out{.begun = read.offset, .next = read.offset, .all_read = read.all_read - length};
  if (!sequences_.empty() && sequences_.front().begun == read.end)
    out.backwards = sequences_.front().backwards + length;
  return out;
}

bool ReadSequences::is_of_stream(const Read& read) const {
  const std::optional<std::size_t> found = find(read.offset, read.end);
  return wanted_ahead(found ? sequences_[*found] : begin_with(read), read) != 0;
}

ReadSequence& ReadSequences::note(const Read& read, const Limits& limits) {
  const std::optional<std::size_t> found = find(read.offset, read.end);
  if (!found) {
    if (sequences_.size() == kSequencesMost) sequences_.pop_back();
    sequences_.push_back(begin_with(read));
  }
  const auto at = sequences_.begin() + static_cast<std::ptrdiff_t>(found.value_or(sequences_.size() - 1));
  std::rotate(sequences_.begin(), at, std::next(at));
  ReadSequence& sequence = sequences_.front();
  count_lately(sequence, read);
  const u64 share = std::max(kReadAheadLeast, sequence.share_of(limits.all));
  sequence.ahead = std::min({wanted_ahead(sequence, read), limits.each, share});
  sequence.next = std::max(sequence.next, read.end);
  sequence.until = std::max(sequence.until, sequence.next);
  return sequence;
}

}  // namespace claudefs::client
