// Writes that the kernel has sent, but that reads do not show yet. Linux has unlocked their pages, so it may
// drop one, read it again without the write, and keep that.
#pragma once

#include <vector>

#include "base/ids.h"

namespace claudefs::client {

class PendingWrites {
 public:
  class [[nodiscard]] Write {
   public:
    Write(PendingWrites& all, u64 offset, u64 length) : all_(all), offset_(offset), end_(offset + length) {
      all_.writes_.push_back(this);
    }
    Write(const Write&) = delete;
    Write& operator=(const Write&) = delete;
    ~Write() { std::erase(all_.writes_, this); }
    bool was_missed() const { return was_missed_; }

   private:
    friend PendingWrites;
    PendingWrites& all_;
    u64 offset_, end_;
    bool was_missed_ = false;
  };

  void note_read(u64 offset, u64 length) {
    for (Write* write : writes_)
      write->was_missed_ |= offset < write->end_ && write->offset_ < offset + length;
  }

 private:
  std::vector<Write*> writes_;
};

}  // namespace claudefs::client
