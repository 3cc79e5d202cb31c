// What a leader knows about one follower, and how much it may send: flow control.
#pragma once

#include <cstddef>
#include <deque>

#include "raft/types.h"
#include "runtime/executor.h"

namespace claudefs::raft {

struct Progress {
  enum class State : u8 {
    probe,      // sends one append at a time, until one matches
    replicate,  // sends without waiting for answers, within the window
    snapshot,   // the follower's next entry is gone here: sends nothing until the snapshot is installed
  };
  State state = State::probe;
  LogIndex match{};              // durable at the follower
  LogIndex acknowledged_most{};  // the most that it ever said to be durable, whatever it says now
  LogIndex next{};               // the next entry to send
  u64 stamp = 0;                 // the newest stamp it echoed
  u64 quiet = 0;                 // the newest stamp at which it became quiescent
  u64 forgot_at = 0;             // its answers up to this stamp are from before it lost its memory
  LogIndex commit_sent{};
  bool paused = false;          // in `probe`: waits for an answer
  bool fetching = false;        // the host is reading entries from disk for it
  runtime::Instant moved_at{};  // when `match` last grew or the window was empty; serves to find lost appends

  struct InFlight {
    LogIndex last;
    std::size_t bytes;
  };
  std::deque<InFlight> in_flight;
  std::size_t in_flight_bytes = 0;

  void begin_probe() {
    state = State::probe;
    next = LogIndex{match.value + 1};
    paused = false;
    fetching = false;
    forget_window();
  }
  void begin_snapshot() {
    state = State::snapshot;
    fetching = false;
    forget_window();
  }
  void sent(LogIndex last, std::size_t bytes) {
    in_flight.push_back({last, bytes});
    in_flight_bytes += bytes;
  }
  void acknowledged(LogIndex upto) {
    while (!in_flight.empty() && in_flight.front().last <= upto) {
      in_flight_bytes -= in_flight.front().bytes;
      in_flight.pop_front();
    }
  }
  void forget_window() {
    in_flight.clear();
    in_flight_bytes = 0;
  }
};

}  // namespace claudefs::raft
