// What a node tells about its scrubbing (docs/architecture/background.md), and how to make it begin a pass.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "net/rpc.h"

namespace claudefs::data {

inline constexpr runtime::Duration kScrubEvery = std::chrono::hours(14 * 24);  // unless told otherwise

// A file of this node that holds neither shards nor segments. Its owner checks it, and repairs it if it is
// damaged.
struct ScrubFile {
  std::string name;
  u64 bytes = 0;
  // Errors: not_found (the file is gone), cancelled. Any other error means that the file is damaged: its
  // owner repairs it, or the text says how to.
  std::function<runtime::Task<Result<void>>()> verify;
};

struct ScrubReply {
  bool running = false;    // a pass is under way, or about to begin
  u64 pass = 0;            // number of the pass since the node started; 0: none yet
  u64 pass_bytes = 0;      // that it has read
  u64 pass_total = 0;      // that it must read
  u64 verified_bytes = 0;  // by all passes since the node started
  i64 last_complete = 0;   // when a pass last ended, in seconds since 1970; 0: none since the start
  u64 found = 0;           // damaged copies, since the start
  u64 repaired = 0;        // of these: laid out anew from good copies, or not needed any more
  static auto fields(auto& self) {
    return field_list(self.running, self.pass, self.pass_bytes, self.pass_total, self.verified_bytes,
                      self.last_complete, self.found, self.repaired);
  }
};
struct Scrub {  // to each node; the answer shows the state after it
  static constexpr u16 kMethod = 0x0314;
  using Reply = ScrubReply;
  bool begin = false;  // begin a pass over everything, at full speed while clients are idle
  static auto fields(auto& self) { return field_list(self.begin); }
};

}  // namespace claudefs::data
