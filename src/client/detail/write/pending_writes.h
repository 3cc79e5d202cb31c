// Writes that the kernel has sent, but that reads do not show yet. Linux has unlocked their pages, so it may
// drop one, read it again without the write, and keep that.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "base/ids.h"

namespace claudefs::client {

class PendingWrites {
 public:
  struct Range {
    u64 offset, end;
  };
  class [[nodiscard]] Write {
   public:
    Write(PendingWrites& all, u64 offset, u64 length)
        : all_(all), number_(all.begun_++), offset_(offset), end_(offset + length) {
      all_.writes_.push_back(this);
    }
    Write(const Write&) = delete;
    Write& operator=(const Write&) = delete;
    ~Write() { std::erase(all_.writes_, this); }
    // Spans the bytes of the reads that arrived after this write. They held their pages' locks then, so this
    // write holds none of them, and may wait for their invalidation.
    std::optional<Range> missed() const { return missed_; }
    // An older read may have been answered with EINTR. This write could then hold the lock of its page.
    bool overlaps_older_read() const { return overlaps_older_read_; }

   private:
    friend PendingWrites;
    PendingWrites& all_;
    u64 number_, offset_, end_;
    std::optional<Range> missed_;
    bool overlaps_older_read_ = false;
  };

  // Call this when a read arrives, and pass the result to note_read() when it takes its bytes.
  u64 begin_read() const { return begun_; }
  void note_read(u64 arrival, u64 offset, u64 length) {
    for (Write* write : writes_) {
      const Range both{std::max(offset, write->offset_), std::min(offset + length, write->end_)};
      if (both.offset >= both.end) continue;
      if (arrival <= write->number_) {
        write->overlaps_older_read_ = true;
        continue;
      }
      const Range before = write->missed_.value_or(both);
      write->missed_ = {std::min(before.offset, both.offset), std::max(before.end, both.end)};
    }
  }

 private:
  std::vector<Write*> writes_;
  u64 begun_ = 0;  // writes
};

}  // namespace claudefs::client
