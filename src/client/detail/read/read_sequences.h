// Finds the reads of a file that continue each other, and decides how far to read ahead of them. Several
// threads or programs may each go through their own part of the file.
#pragma once

#include <optional>
#include <vector>

#include "base/ids.h"

namespace claudefs::client {

struct ReadSequence {
  u64 begun = 0;
  u64 next = 0;       // where its next read should begin
  u64 ahead = 0;      // how far to read beyond `next`; 0 while the reads may be those of one record
  u64 until = 0;      // fetched so far
  u64 expected = 0;   // the chunk store knows that everything up to here will be read
  u64 backwards = 0;  // bytes of the reads before it that each ended where the last one began
  // What it has read lately, and what the whole client has read in that time.
  u64 own_lately = 0, all_lately = 0;
  u64 all_read = 0;  // Read::all_read of its last read

  bool goes_backwards() const;
  // Memory would drop what comes too early. So a sequence gets only its share of it, by its share of the
  // reads.
  u64 share_of(u64 memory) const {
    return static_cast<u64>(static_cast<double>(own_lately) / static_cast<double>(all_lately) *
                            static_cast<double>(memory));
  }
};

class ReadSequences {
 public:
  struct Read {
    u64 offset = 0, end = 0;
    u64 file_size = 0;
    u64 all_read = 0;  // bytes of all reads of this client so far, with this one
  };
  struct Limits {
    u64 each = 0;  // ahead of one sequence
    u64 all = 0;   // ahead of all sequences of the client together
  };
  // Returns the sequence that the read continues or begins. It is valid until the next call.
  ReadSequence& note(const Read& read, const Limits& limits);
  // True if note() would read ahead of it.
  bool is_of_stream(const Read& read) const;

 private:
  std::optional<std::size_t> find(u64 offset, u64 end) const;
  ReadSequence begin_with(const Read& read) const;

  std::vector<ReadSequence> sequences_;  // the one that was read last comes first
};

}  // namespace claudefs::client
