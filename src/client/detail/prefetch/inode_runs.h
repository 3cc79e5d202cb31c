// The ScanDetector's sequences for files that are read without a listing, in the order of their creation.
// Such files have consecutive inode numbers.
#pragma once

#include <array>
#include <vector>

#include "client/detail/prefetch/read_pace.h"

namespace claudefs::client {

// How many files are fetched ahead of a program.
inline constexpr std::size_t kMaxReadWindow = 32;

class InodeRuns {
 public:
  // A program begins to read the file. Returns the ids that are likely to follow, each only once. They are
  // guesses: there may be no such inode.
  std::vector<InodeId> note_read(InodeId file, const AheadBudget& budget);
  bool is_in_run() const { return runs_.front().window != 0; }  // the last read

 private:
  struct Run {
    u64 last = 0;    // the highest id that was read
    u64 told = 0;    // ids up to this one were read or returned
    u64 window = 0;  // so many ids beyond `last` may be returned
    ReadPace pace;
  };
  std::array<Run, 64> runs_{};  // of programs that read at the same time; the one that was used last is first
};

}  // namespace claudefs::client
