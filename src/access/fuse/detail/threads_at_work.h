// Knows which threads of programs may still work with an answer about a file.
//
// Linux uses an answer in the thread that has asked, and does not say when it is done. On a busy machine that
// thread may not run for a long time.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>

#include "access/fuse/session.h"
#include "runtime/sync.h"

namespace claudefs::access::fuse::detail {

class ThreadsAtWork {
 public:
  ThreadsAtWork(runtime::Env& env, const SessionOptions& options)
      : env_(env), options_(options), changed_(env.executor()) {}

  // What a thread does with its last answer.
  struct Work {
    u32 thread = 0;
    InodeId file;
    u64 size = 0;          // that the kernel has got
    bool reads = false;    // it reads the file's pages
    bool fetches = false;  // it waits for pages, which it reads next
    bool at_end = false;   // it may hold a page with zeros after `size`
    bool resizes = false;  // it may change the kernel's size
    bool drops = false;    // that size reaches into the zeros of a page, which it has to drop
    bool clears = false;   // it may fill a page with zeros from the kernel's old size on
    bool is_late = false;  // it has had time enough, but nothing shows that it is done
    runtime::Instant since{};
  };
  void begin(Work work);
  void end(u32 thread);
  const Work* of(u32 thread) const;
  void reach_end(InodeId file);  // sets `at_end` for its readers

  // While this exists, the kernel keeps pages of the file locked for a read, and threads may wait for them.
  class [[nodiscard]] Read {
   public:
    Read(ThreadsAtWork& threads, InodeId file) : threads_(threads), at_(threads.reads_.insert(file)) {}
    Read(const Read&) = delete;
    Read& operator=(const Read&) = delete;
    ~Read() { threads_.reads_.erase(at_); }

   private:
    ThreadsAtWork& threads_;
    std::multiset<InodeId>::iterator at_;
  };

  using Which = std::function<bool(const Work&)>;
  bool any(const Which& which) const;
  // Waits until there is no such work, but for a second at most.
  runtime::Task<void> wait_for(Which which);

 private:
  struct Thread {
    Work work;
    std::optional<runtime::Duration> ran{};  // its processor time at the first look
  };
  bool is_held_back(Thread& thread, const ThreadState& state) const;
  void look_at(const Which& which, runtime::Instant answered_by);

  runtime::Env& env_;
  const SessionOptions& options_;
  std::map<u32, Thread> threads_;
  std::multiset<InodeId> reads_;
  runtime::Instant next_tidy_{};
  runtime::Condition changed_;
};

}  // namespace claudefs::access::fuse::detail
