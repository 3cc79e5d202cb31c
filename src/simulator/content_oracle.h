// Says what a read of a file may return. Content describes itself: each aligned 8-byte word contains the
// number of the write that put it there and its own offset. A zero word is a hole or comes from a truncation.
//
// The promise that it judges is that all clients see one file system. A read or stat must see every write
// that was answered before it was called, on whatever client, unless a write that is not ordered before that
// one covers it. Writes that were not synced (fsync, flush, close) when their client died or lost its session
// may be gone or not, unless another client had read them whole. Nothing else may ever be seen. A lost
// session becomes known late, so an answer that is wrong unless a session was lost is only a suspicion, which
// is judged again at the end.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/buffer.h"
#include "base/ids.h"
#include "runtime/executor.h"

namespace claudefs::simulator {

using runtime::Instant;

inline constexpr u64 kWord = 8;  // bytes; every write covers whole words

// A client process: the client's number and how often it was started.
struct Process {
  u32 client = 0;
  u64 life = 0;
  auto operator<=>(const Process&) const = default;
};

class ContentOracle {
 public:
  // The bytes of write `number` at [offset, offset + length); both are multiples of 8, and `number` is below
  // 2^24. Equal numbers give equal bytes at equal offsets in any file, so that deduplication finds them.
  static Buffer bytes_of(u64 number, u64 offset, u64 length);
  // The number of the write that this word comes from.
  static u64 writer_of(u64 word);

  // Records a write, a truncation (zeros from `begin` on: number 0) or a hole. Returns the event's id.
  u64 called(InodeId file, u64 number, u64 begin, u64 end, Process by, Instant at);
  void answered(u64 event, Instant at);
  // For a truncation by a client with NameSync::fast: durable after the next sync of anything by this client.
  void answered_and_queued(u64 event, Instant at);
  // A sync of `file` by `by`, called at `called`, has succeeded: all events that were answered before
  // `called` are stable.
  void synced(InodeId file, Process by, Instant called, Instant at);
  void stable(u64 event, Instant at);  // for a truncation, which is durable when it is answered
  // Like synced(), but a close of a client with NameSync::fast: what it covers is durable only after the next
  // sync of any file or directory by `by`.
  void queued(InodeId file, Process by, Instant called, Instant at);
  // Such a sync, called at `called`, has succeeded.
  void all_synced(Process by, Instant called, Instant at);
  // A sync or write of `file` by `by` failed: its events that are not stable may be gone, also for `by`
  // itself.
  void failed(InodeId file, Process by);
  // `by` died or lost a session: its unsynced writes to any file may be gone.
  void lost(Process by);

  struct Read {
    InodeId file{};
    u64 offset = 0;
    u64 length = 0;  // as requested; bytes missing at the end count as zeros
    Process by;
    Instant called, answered;
    u64 last_event = ~u64{0};  // when it was answered; later ones may have the same instant
  };
  // Returns a text that explains the violation, if there is one.
  std::optional<std::string> judge(const Read& read, const Buffer& got);
  // For a stat: offset and length are not used.
  std::optional<std::string> judge_size(const Read& stat, u64 size);
  // Call when all deaths and lost sessions are known.
  std::optional<std::string> judge_suspicions();
  u64 extent_of(InodeId file) const;  // largest end of any write: an audit reads up to here
  std::size_t files() const { return files_.size(); }
  std::vector<InodeId> known_files() const;
  void forget(InodeId file) { files_.erase(file); }

 private:
  struct Event {
    u64 order = 0;  // of the calls, because many have the same instant
    u64 number = 0;
    u64 begin = 0, end = 0;
    Process by;
    Instant called;
    Instant answered = Instant::never();
    Instant queued = Instant::never();
    Instant stable = Instant::never();
    bool may_be_gone = false;
  };
  struct Suspicion {
    Read read;
    Buffer got;
    std::optional<u64> size;  // only for a stat
  };
  enum class Certainty : u8 { synced_only, all };
  static bool precedes(const Event& a, const Event& b);
  static bool must_be_seen(const Event& event, const Read& read, Certainty certainty);
  // Says why the word at `offset` must not come from write `number`; nothing if it may.
  std::optional<std::string> objection(const std::vector<const Event*>& near, const Read& read, u64 offset,
                                       u64 number, Certainty certainty) const;
  static u64 below_a_torn_end(const std::vector<const Event*>& near, u64 offset, u64 word);
  void suspect(Suspicion suspicion);
  void note_seen(const Read& read, const Buffer& got);
  std::optional<std::string> wrong_content(const Read& read, const Buffer& got, Certainty certainty) const;
  std::optional<std::string> wrong_size(const Read& stat, u64 size, Certainty certainty) const;

  std::map<InodeId, std::vector<Event>> files_;
  std::map<u64, std::pair<InodeId, std::size_t>> events_;
  u64 last_event_ = 0;
  std::vector<Suspicion> suspicions_;
};

}  // namespace claudefs::simulator
