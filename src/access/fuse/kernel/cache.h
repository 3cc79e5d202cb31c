// Keeps the kernel's attributes, pages and names coherent with the client's leases:
// docs/architecture/kernel.md. It has one row for each inode that the kernel holds.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "access/fuse/kernel/inode.h"
#include "access/fuse/kernel/names.h"
#include "access/fuse/kernel/notifier.h"
#include "access/fuse/kernel_state.h"
#include "base/id_table.h"
#include "client/file_system.h"
#include "client/loans.h"
#include "runtime/scope.h"
#include "runtime/sync.h"

namespace claudefs::access::fuse {

// Why the kernel wants a file's attributes.
enum class AttributesFor : u8 {
  status,  // stat or a permission check
  read,    // or an lseek that looks like one
  seek,    // through a direct descriptor
  change,  // Linux applies the reply to a change even if it has newer attributes
  touch,   // likewise, for utimes or link, which leave the permissions alone
  lookup,  // it may hold the directory's lock
};

struct Transfer {
  InodeId inode{};
  client::HandleId handle;
  u64 offset = 0;
  client::CallId call = {};
};

class KernelCache final : public client::ExternalCache {
 public:
  template <class T>
  using Task = runtime::Task<T>;
  struct Options {
    u32 page_bytes = 4096;
    bool merges_mappings = true;  // if not, the kernel buffers writes too, and its pages are written whole
    std::shared_ptr<client::RecordStore> records = nullptr;
  };
  // Attaches itself to `fs`, which outlives it, as does `notifier`.
  KernelCache(runtime::Env& env, client::FileSystem& fs, Notifier& notifier, Options options);
  ~KernelCache() override;
  // Since Linux 6.6, a direct write first writes back what a mapping has changed in its range.
  void set_orders_writes(bool orders_writes) { orders_writes_ = orders_writes; }

  // --- The rows: cache.cpp.
  KernelInode* find(InodeId inode);
  const KernelInode* find(InodeId inode) const;
  u64 lookups_of(InodeId inode) const;
  std::size_t known_inodes() const { return known_inodes_; }
  void add_lookups(InodeId inode, u64 count = 1);
  bool forget_lookups(InodeId inode, u64 count);  // true if the kernel no longer holds the inode
  CachedNames& names() { return names_; }
  const CachedNames& names() const { return names_; }

  // --- Replies with attributes: cache.cpp.
  // True if a read could now be shorter or older than `current`. Then the kernel must not cache it.
  bool lags(const client::Inode& current) const;
  // Call this before the reply. If it has updated the kernel, it returns the attributes to reply with. It
  // waits for locked and dirty pages, so the reply to a truncation cannot use it.
  Task<std::optional<client::Inode>> before_reply(client::Inode inode, AttributesFor purpose);
  runtime::Duration give_attributes(const client::Inode& inode);  // returns their timeout
  // With each reply about a regular file.
  void give_size(InodeId inode, u64 size, SizeReply reply);
  KernelInode& row(InodeId inode);  // makes it if need be

  // --- Open files: cache.cpp.
  bool has_retained_pages(InodeId inode) const;
  Task<void> after_open(client::Opened opened, client::OpenFlags flags);
  Task<void> after_lock(InodeId inode, client::HandleId handle);
  void after_release(InodeId inode);
  void note_hidden_change(InodeId inode);  // by this mount, but not through the kernel's inode

  // --- Content: content.cpp.
  Task<Result<client::ReadResult>> read_pages(Transfer at, u64 length);
  Task<Result<client::ReadResult>> read_direct(Transfer at, u64 length);
  Task<Result<void>> write_direct(Transfer at, Buffer data, bool append);
  Task<Result<void>> write_cached(Transfer at, Buffer data,
                                  bool append);  // the kernel's pages have the bytes
  Task<Result<void>> allocate(InodeId inode, client::HandleId handle, client::AllocateRequest request);
  Task<Result<u64>> copy_range(InodeId target, client::CopyRequest request);
  Task<Result<client::Inode>> truncate(InodeId inode, client::AttributeChange change, bool may_be_rollback);
  void note_failed_write(InodeId inode);  // before the reply to a direct write
  // mappings.cpp
  Task<Result<void>> write_back(Transfer at, Buffer data);

  // --- Loans: cache.cpp.
  bool may_lend(const client::Inode& inode) const;
  bool may_lend_for_writing(client::HandleId handle, InodeId inode) const;
  void on_use(const client::LoanUse& use);

  // --- Another process: inheritance.cpp.
  void take_over(const KernelState& state);
  static void load(client::RecordStore& records, KernelState& state);  // of a dead process

  // --- client::ExternalCache: recalls.cpp.
  bool needs_lease(InodeId inode) const override;
  Task<void> revoke(InodeId inode, client::Recalled recalled) override;
  Task<void> prepare_split(InodeId fragment) override;
  Task<void> revoke_inherited_attributes() override { return notifier_.invalidate_all_attributes(); }
  Task<void> revoke_inherited_names() override;
  void on_lease_end(InodeId inode) override;
  void on_session_end() override;
  void on_own_change(InodeId inode) override { invalidate_attributes(inode); }
  void on_rename(const client::RenameRequest& rename) override { names_.on_rename(rename); }
  Task<void> catch_up() override { return notifier_.catch_up(); }
  bool has_content(InodeId inode) const override;
  Task<void> drop_content(InodeId inode) override;

 private:
  // Keeps a row although the kernel may forget the inode.
  class [[nodiscard]] Pinned {
   public:
    Pinned(KernelCache& cache, InodeId inode) : cache_(&cache), inode_(inode), row_(&cache.row(inode)) {
      ++row_->pins;
    }
    Pinned(const Pinned&) = delete;
    Pinned& operator=(const Pinned&) = delete;
    ~Pinned() {
      --row_->pins;
      cache_->erase_if_unused(inode_, *row_);
    }
    KernelInode* operator->() const { return row_; }
    KernelInode& operator*() const { return *row_; }

   private:
    KernelCache* cache_;
    InodeId inode_;
    KernelInode* row_;
  };
  class Updating;
  class Accessing;
  class Waiting;
  struct SplitPart {
    InodeId directory{};
    runtime::Instant attributes_until{};
  };

  // cache.cpp
  void erase_if_unused(InodeId inode, const KernelInode& row);
  static bool lacks_size(const KernelInode& row, u64 size);
  void void_replies(InodeId inode);
  void mark_stale(InodeId inode, std::optional<u64> version = std::nullopt);
  Task<void> invalidate_later(InodeId inode);
  Task<void> invalidate_stale(InodeId inode);
  Task<void> invalidate_locked(InodeId inode);
  Task<void> invalidate_range(InodeId inode, meta::ByteRange range);
  Task<void> drop_unwritten(InodeId inode, meta::ByteRange pages);
  Task<void> update(InodeId inode);
  Task<void> update_locked(InodeId inode);
  // recalls.cpp
  void invalidate_attributes(InodeId lease);
  void release_pages(InodeId inode, KernelInode& row);
  Task<void> run_detached(Task<void> work);
  // content.cpp
  template <class T>
  Task<Result<T>> change(InodeId inode, meta::ByteRange range, Task<Result<T>> verb);
  meta::ByteRange pages_of(meta::ByteRange range) const;
  void note_write(InodeId inode, u64 end, bool append);
  Task<Result<client::Inode>> resize_without_loss(InodeId inode, client::AttributeChange change);
  // mappings.cpp
  void note_origin(KernelInode& row, meta::ByteRange range, const client::ReadResult& got,
                   u64 copy_from) const;
  Task<void> freeze(InodeId inode, meta::ByteRange range);
  Task<void> keep_chunks(std::weak_ptr<WrittenFile> file);
  Task<std::optional<Buffer>> base_of(std::shared_ptr<WrittenFile> file, u64 offset, Buffer data);
  Task<Result<void>> write_pages(Transfer at, Buffer data);
  // inheritance.cpp
  enum class RecordFloor : bool { if_lower, always };
  void record(InodeId inode, RecordFloor floor = RecordFloor::if_lower);
  Task<void> invalidate_inherited(InodeId inode, bool knows_origins);

  runtime::Env& env_;
  client::FileSystem& fs_;
  client::CacheAccess& client_;
  Notifier& notifier_;
  const Options options_;
  bool orders_writes_ = true;
  IdTable<InodeId, KernelInode> rows_{fs_.lending().row_observer()};
  std::size_t known_inodes_ = 0;
  std::map<InodeId, SplitPart> fragments_;  // whose leases cover a split directory's attributes
  u32 waiting_transfers_ = 0;
  runtime::Condition updated_;
  CachedNames names_;
  runtime::Scope scope_;  // last, because its tasks use the rest
};

}  // namespace claudefs::access::fuse
