// Notices programs that read files in the order in which these were made, and says which files follow:
// docs/architecture/client.md#file-prefetch. Files that are made one after the other have consecutive ids.
#pragma once

#include <array>
#include <vector>

#include "client/detail/prefetch/read_pace.h"

namespace claudefs::client {

// How many files are fetched ahead of a program.
inline constexpr std::size_t kWindowLeast = 4;  // a smaller window fetches nothing
inline constexpr std::size_t kWindowMost = 32;

class FileRuns {
 public:
  // A program begins to read the file. Returns the ids that are likely to follow, each only once. They are
  // guesses: there may be no such inode.
  std::vector<InodeId> note_read(InodeId file, const AheadBudget& budget);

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
