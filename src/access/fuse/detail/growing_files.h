// Orders the answers to threads that use a file while another mount makes it longer.
//
// Linux takes a larger size first and drops its pages then, both in the thread that has asked. Another thread
// that reads in between gets the zeros of the old last page for content. And Linux ignores the size if a
// notice comes before that thread has run: docs/architecture/kernel.md#a-file-that-grows.
#pragma once

#include <map>
#include <memory>

#include "base/id_map.h"
#include "client/kernel_caches.h"
#include "client/types.h"
#include "runtime/env.h"
#include "runtime/sync.h"

namespace claudefs::access::fuse::detail {

class GrowingFiles {
 public:
  explicit GrowingFiles(runtime::Env& env) : env_(env), changed_(env.executor()) {}

  // A read into the kernel's pages has given content up to `end`. `is_short`: zeros follow it.
  void read(InodeId file, u32 thread, u64 end, bool is_short);
  void written(InodeId file, u64 end);
  // Call these before and after a notice that drops the file's pages.
  void begin_drop(InodeId file);
  void end_drop(InodeId file);
  void forget(InodeId file);

  // True if this size reaches into zeros that the kernel may still have.
  bool uncovers_zeros(const client::Inode& file) const;

  // A thread that asks for attributes.
  struct Asker {
    u32 thread = 0;
    bool reads = false;  // it goes on to read the file's pages
  };
  // A thread that sends a request has finished with its last answer.
  void asks(u32 thread);
  bool must_wait(const client::Inode& file, Asker asker) const;
  // While a Turn exists, no other thread gets a size that uncovers the zeros.
  struct [[nodiscard]] Turn {
    std::shared_ptr<runtime::Mutex> queue;
    runtime::Mutex::Guard first;
    bool is_alone = false;  // else the wait has ended because the page is gone
  };
  runtime::Task<Turn> turn(InodeId file, u64 size, Asker asker);
  void answered(const client::Inode& file, Asker asker);
  // True if the thread has to drop the old page when it takes its answer. Then run `drop_if_late`.
  bool drops(u32 thread) const;
  runtime::Task<void> drop_if_late(u32 thread, client::KernelCaches* kernel);

  // Notes the size that a reader gets. Returns true if the kernel may not have it yet.
  bool is_news(const client::Inode& file);
  // True if readers got a size below `end`.
  bool lags_behind(InodeId file, u64 end) const;
  // Keeps the question open until the thread has finished with the answer that it gets now.
  runtime::Task<void> keep_until_taken(u32 thread, std::shared_ptr<void> question);

 private:
  struct Page {
    u64 zeros_from = 0;
    u32 larger_sizes = 0;  // answers that had one
    bool leaving = false;
  };
  // What a thread does with its last answer.
  struct Work {
    InodeId file;
    bool reads = false;
    bool drops = false;
    runtime::Instant since{};
  };
  bool has_zeros_before(InodeId file, u64 size) const;
  bool is_at_work(u32 thread, runtime::Instant answered) const;
  runtime::Task<void> finishes(u32 thread, runtime::Instant answered);
  void note(u32 thread, Work work);
  runtime::Instant hindered_until(InodeId file, Asker asker) const;

  runtime::Env& env_;
  IdMap<InodeId, Page> pages_;
  IdMap<InodeId, u64> sizes_;  // by which the kernel reads
  std::map<u32, Work> threads_;
  std::map<InodeId, std::weak_ptr<runtime::Mutex>> queues_;
  runtime::Instant next_tidy_{};
  runtime::Condition changed_;
};

}  // namespace claudefs::access::fuse::detail
