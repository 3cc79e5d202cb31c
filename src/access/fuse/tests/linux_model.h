// Linux's side of FUSE for one regular file, as fs/fuse behaves: its cached attributes, its pages and its
// locks. It talks to a real session through a device. Threads stop for their turn before the session reads a
// request, after the reply, and around a notification about pages.
#pragma once

#include <set>

#include "access/fuse/tests/fake_device.h"
#include "access/fuse/tests/schedule.h"
#include "runtime/scope.h"

namespace claudefs::access::fuse::testing {

enum class Linux : u8 {
  v5_14,  // cannot map direct descriptors, and ignores the pages beneath their transfers
  v6_6,   // writes back, and before a write invalidates, those pages
  v7,     // writes back without temporary pages, invalidates after a write too, and zeroes the gap before one
};

class LinuxModel {
 public:
  template <class T>
  using Task = runtime::Task<T>;
  static constexpr u32 kPage = 8;
  static constexpr std::string_view kFileName = "file";
  struct File {
    u32 thread = 0;
    u32 flags = 0;
    u64 handle = 0;
    bool is_direct = false;
  };

  LinuxModel(runtime::Executor& executor, Schedule& schedule, std::string name, Linux version);
  std::unique_ptr<runtime::PacketDevice> open_device();
  Task<Result<void>> initialise();
  void resend();  // after the session's death
  u64 cached_size() const { return size_; }

  // System calls. Reads go to the end of the file.
  Task<Result<File>> open(u32 thread, u32 flags);
  Task<Result<void>> close(File file);
  Task<Result<u64>> fstat(File file);
  Task<Result<void>> lock(File file);
  Task<Result<std::string>> read(File file);
  Task<Result<std::string>> read_async(File file, u64 offset);
  Task<Result<void>> write(File file, u64 offset, std::string data);
  // A direct one that extends the file. No data stands for an invalid buffer.
  Task<Result<void>> write_async(File file, u64 offset, std::string data);
  Task<Result<void>> truncate(File file, u64 size);
  Task<Result<void>> allocate(File file, u64 size);
  Task<Result<void>> fsync(File file);
  Task<Result<void>> map(File file);
  // Accesses to a mapping.
  Task<Result<std::string>> load(File file);
  Task<Result<void>> store(File file, u64 offset, char value);
  // The flusher thread, which does not wait for the replies.
  Task<void> start_writeback(u64 first = 0, u64 end = kNoEnd);

 private:
  class Device;
  static constexpr u64 kNoEnd = UINT64_MAX;
  struct Page {
    u64 index = 0;
    std::string bytes = std::string(kPage, '\0');
    bool is_locked = false, is_up_to_date = false, is_dirty = false;
  };
  using PagePtr = std::shared_ptr<Page>;
  enum Attributes : u8 { kMode = 1, kSize = 2, kTimes = 4, kAllAttributes = 7 };

  // linux_model.cpp: requests, attributes and system calls
  Task<Result<Answer>> exchange(u32 opcode, u32 thread, std::function<std::string()> body);
  Task<Result<Answer>> request(u32 opcode, u32 thread, std::string body);
  Task<Result<void>> notify(int code, std::string body);
  Task<void> notify_pages(int code, std::string body, std::shared_ptr<runtime::Event> done);
  void set_attributes(const fuse_attr& attributes, u64 seconds, u32 nanoseconds);
  Task<void> apply_reply(fuse_attr attributes, u64 seconds, u32 nanoseconds, u64 version);
  Task<Result<u64>> refresh(u32 thread, u8 wanted, u64 handle = 0);
  void end_write(u64 end);
  Task<void> remove_privileges(u32 thread, bool remembers);
  Task<Result<void>> set_size(File file, u64 size);
  Task<Result<std::string>> read_direct(File file, u64 offset);
  Task<Result<void>> write_direct(File file, u64 offset, std::string data);
  Task<Result<void>> write_cached(File file, u64 offset, std::string data);
  Task<Result<void>> send_write(File file, u64 offset, std::string data, u32 write_flags);

  // linux_pages.cpp
  bool is_cached(const PagePtr& page) const;
  Task<PagePtr> lock_page(u64 index, bool creates);
  void unlock(const PagePtr& page);
  Task<Result<PagePtr>> fault(File file, u64 index);
  Task<void> invalidate(u64 first = 0, u64 end = kNoEnd);
  Task<void> discard(u64 from, u64 to = kNoEnd);  // bytes
  void queue_writeback(const PagePtr& page);
  Task<void> send_writeback(PagePtr page);
  bool has_writeback(u64 first, u64 end) const;
  Task<void> wait_for_writeback(u64 first = 0, u64 end = kNoEnd);
  Task<void> write_and_wait(u64 first = 0, u64 end = kNoEnd);
  Task<void> stop_writeback();
  void resume_writeback();
  bool has_temporary_pages() const { return version_ != Linux::v7; }

  runtime::Executor& executor_;
  Schedule& schedule_;
  const std::string name_;
  const Linux version_;
  Wire wire_{executor_};
  u64 last_unique_ = 0;
  std::map<u64, std::string> unanswered_;
  runtime::Condition changed_{executor_};

  u64 node_ = 0;
  u64 size_ = 0;
  std::pair<u64, u32> modified_;
  u64 attribute_version_ = 0;  // a reply counts only if this has not changed since its request
  u8 invalid_ = kAllAttributes;
  runtime::Instant attributes_until_{};
  bool is_size_unstable_ = false;
  bool has_no_privileges_ = false;  // S_NOSEC
  runtime::Mutex inode_lock_{executor_};

  std::map<u64, PagePtr> pages_;
  std::multiset<u64> under_writeback_;  // by index
  u32 sent_writebacks_ = 0;
  bool is_writeback_stopped_ = false;
  Result<void> writeback_error_;
  std::vector<u64> mapped_handles_;  // writable ones
  runtime::Scope scope_{executor_};  // last, because its tasks use the rest
};

}  // namespace claudefs::access::fuse::testing
