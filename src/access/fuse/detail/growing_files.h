// Orders the answers to threads that use a file while another mount makes it longer.
//
// Linux takes a new size first, then fills the rest of that page with zeros, and then drops its pages. It
// does all this in the thread that has asked. Another thread that reads in between may get zeros for content.
// And Linux ignores the size if a notice comes before that thread has run:
// docs/architecture/kernel.md#a-file-that-grows.
#pragma once

#include <memory>

#include "access/fuse/detail/threads_at_work.h"
#include "base/id_map.h"
#include "client/kernel_caches.h"
#include "client/types.h"

namespace claudefs::access::fuse::detail {

class GrowingFiles {
 public:
  GrowingFiles(runtime::Env& env, ThreadsAtWork& threads) : env_(env), threads_(threads) {}

  ThreadsAtWork::Read begin_read(InodeId file, u32 thread);
  // A read into the kernel's pages has given content up to `end`. `is_short`: zeros follow it.
  void read(InodeId file, u32 thread, u64 end, bool is_short);
  // The answer to a write past the pages may make the file longer for the kernel. This waits until it may.
  runtime::Task<void> may_grow(InodeId file);
  void written(InodeId file, u64 end);
  // Call these before and after a notice that drops the file's pages.
  void begin_drop(InodeId file);
  void end_drop(InodeId file);
  void forget(InodeId file) { files_.erase(file); }

  // True if the kernel must not keep these attributes, so that each reader waits for its turn.
  bool readers_must_ask(const client::Inode& file) const;
  // True if the kernel may get this size without a turn, as in a listing.
  bool is_harmless(const client::Inode& file) const;
  bool is_read(InodeId file) const { return files_.contains(file); }

  // A thread that asks for attributes.
  struct Asker {
    u32 thread = 0;
    bool reads = false;    // it goes on to read the file's pages
    bool changes = false;  // Linux takes the size in the answer to a change even if it has a newer one
  };
  bool must_wait(const client::Inode& file, Asker asker) const;
  // While a Turn exists, no other thread gets a new size of the file.
  struct [[nodiscard]] Turn {
    std::shared_ptr<runtime::Mutex> queue;
    runtime::Mutex::Guard first;
  };
  runtime::Task<Turn> turn(InodeId file);
  // The work that has to end before the asker gets this size.
  ThreadsAtWork::Which hinders(const client::Inode& file, Asker asker) const;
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
  // A file that programs read through the kernel's pages.
  struct File {
    u64 size = 0;    // that the kernel got last
    u32 doubts = 0;  // so many more answers may be the first with this size that the kernel believes
    std::optional<u64> readers_size{};
    std::optional<Page> last_page{};
    std::weak_ptr<runtime::Mutex> queue{};
  };
  File* find(InodeId file);
  const File* find(InodeId file) const;
  bool has_zeros_before(InodeId file, u64 size) const;
  bool uncovers_zeros(const client::Inode& file) const;
  bool may_resize(InodeId file, u64 size) const;
  bool may_clear(InodeId file, u64 size, Asker asker) const;
  runtime::Task<void> finishes(u32 thread, runtime::Instant answered);

  runtime::Env& env_;
  ThreadsAtWork& threads_;
  IdMap<InodeId, File> files_;
};

}  // namespace claudefs::access::fuse::detail
