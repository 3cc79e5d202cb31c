// The kernel's size and pages of each regular file, its permissions of each inode, and the notifications that
// bring them up to date.
//
// Linux may ignore any reply with attributes, and then reads with its old size and pages. So no reply is
// relied on: the client updates both itself before it replies. docs/architecture/kernel.md#size-and-pages
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "base/id_map.h"
#include "client/detail/common.h"
#include "client/kernel_caches.h"
#include "client/types.h"
#include "runtime/sync.h"

namespace claudefs::client {

class KernelFiles {
 public:
  explicit KernelFiles(Common common) : common_(common), idle_(common.env.executor()) {}
  void set_kernel(KernelCaches* kernel) { kernel_ = kernel; }

  // The kernel caches pages from a read or write. Unless a recall will invalidate them, mark them stale too.
  void give_pages(InodeId inode);
  // The pages are invalidated before the next read, and soon in any case, because mappings send no request.
  // `version`: the pages show this data version, so reads may use them for as long as it is current.
  void mark_stale(InodeId inode, std::optional<u64> version = std::nullopt);
  // `is_leased`: no other client can change the size without a recall. `newest`: the size by now,
  // which is larger if the file has grown while the reply waited.
  void give_size(InodeId inode, u64 size, u64 newest, SizeReply reply, bool is_leased);
  void note_short_read(InodeId inode, u64 end);
  void note_write(InodeId inode, u64 end);
  // Linux 7.3 zeroes its pages from the size that it knows up to the `offset` of a cached write, or the end
  // of an allocation. Marks them stale if the file, of `size` before that change, has content there.
  void note_gap(InodeId inode, u64 offset, u64 size);

  // A write that bypasses the pages. Until it has invalidated the last one, no reply may raise the size.
  class [[nodiscard]] DirectWrite {
   public:
    DirectWrite(KernelFiles& files, InodeId inode);
    DirectWrite(const DirectWrite&) = delete;
    DirectWrite& operator=(const DirectWrite&) = delete;
    ~DirectWrite();

   private:
    KernelFiles& files_;
    InodeId inode_;
  };

  // The lease has ended, or the file has grown without the kernel's knowledge.
  void doubt_size(InodeId inode);
  void first_opened(const Inode& inode);
  void inherit_writer(InodeId inode);  // its appends may use a size that only the previous process knew
  void all_leases_ended();
  void kernel_forgot(InodeId inode) { files_.erase(inode); }

  bool is_tracked(InodeId inode) const { return files_.contains(inode); }
  // True if neither an open nor a reply with these attributes needs a notification.
  bool is_current(const Inode& current, bool has_readers) const;
  u64 min_size(InodeId inode) const;  // 0 during a notification
  std::optional<u64> last_size(InodeId inode) const;
  bool has_size(InodeId inode) const;                     // the file's, without the writes that are under way
  bool writers_know_size(InodeId inode, u64 size) const;  // then no write leaves a gap
  // True if a read could now be shorter or older than `current`.
  bool lags(const Inode& current) const;
  // True if the kernel may have a larger size than `current`, or an old mode or owner.
  bool needs_refresh(const Inode& current) const;
  // A notification makes Linux ignore the pending replies. Returns true if this one must not be ignored,
  // because only a reply can lower the size or change permissions. Call it once for each reply.
  bool must_apply(const Inode& current, AttributesFor purpose);
  // Instead of must_apply(), for any inode but an open file. Returns true if a refresh must come first,
  // because Linux may ignore the reply. Otherwise that is left to the next open.
  [[nodiscard]] bool note_closed_reply(const Inode& current, AttributesFor purpose,
                                       const AttributeRequest& request);
  // No recall voids such a reply. Linux may apply it after a change, and then ignores the pending replies.
  void note_uncached_reply(InodeId inode);
  // Linux applies such a reply even after a refresh. A later request that holds the inode's lock settles it.
  void note_unconditional_reply(InodeId inode);
  void note_inode_locked(InodeId inode);
  void note_voided_requests(InodeId inode);  // Linux ignores the replies to all that it has made so far
  // Linux has applied or ignored a reply with these permissions. If nothing has voided it, the doubt ends.
  void note_processed(InodeId inode, const Ownership& permissions);
  bool had_other_permissions(const Inode& inode) const;  // in the last reply
  // Attributes that have waited may be older than those of the last reply.
  Inode with_last_permissions(Inode inode) const;
  // For any reply about an open file, since not all pass must_apply().
  void note_open_reply(const Inode& current);
  // True if another client has changed the mode or owner, and the kernel may have ignored every reply since.
  bool may_have_old_permissions(InodeId inode) const;
  bool must_refresh_permissions(InodeId inode) const;  // the same, unless no refresh is possible
  // True if a request may have passed a check against old permissions, because a reply was voided.
  bool may_have_ignored_permissions(InodeId inode) const;

  // Orders the notifications about a file.
  class [[nodiscard]] Lock {
   public:
    Lock(KernelFiles& files, InodeId inode) : files_(&files), inode_(inode) {}
    Lock(Lock&& other) noexcept : files_(std::exchange(other.files_, nullptr)), inode_(other.inode_) {}
    Lock& operator=(Lock&&) = delete;
    ~Lock();

   private:
    KernelFiles* files_;
    InodeId inode_;
  };
  Task<Lock> lock(InodeId inode);
  // Does what needs_refresh() calls for; false if that failed. Requires the lock, and waits like update().
  // `has_writers` is asked afterwards. It is empty for a closed file, or with the inode locked.
  Task<bool> refresh(Inode current, std::function<bool()> has_writers);
  void note_failed_refresh(InodeId inode);
  // Afterwards the kernel has at least this size and no older pages. Requires the lock, and that `size` is
  // the newest that this client knows. Waits for locked pages, so a request that holds any must not call it.
  // Returns true if it has raised the size to a new value.
  Task<bool> update(InodeId inode, u64 size, bool is_leased);

  // The size was raised while the file is open for writing. A write that has read the old size may zero the
  // pages from there on at any time before its request, or without one if its caller is killed.
  void note_raise_beside_writers(InodeId inode);
  bool may_zero_pages(InodeId inode) const;
  // A refresh has lowered the size, but an append or an unconditional reply may restore the old one. It must
  // be repeated with the inode locked.
  bool may_grow_back(InodeId inode) const;
  void doubt_lower_size(InodeId inode);  // if so, makes needs_refresh() true
  bool has_earlier_writes(InodeId inode) const { return may_zero_pages(inode) || may_grow_back(inode); }
  // Waits for those writes, and drops the pages. A request whose caller holds the inode's lock must not wait.
  Task<void> wait_for_earlier_writes(Inode current);
  void last_writer_closed(InodeId inode);
  void last_closed(InodeId inode);

  bool may_have_pages(InodeId inode) const;
  std::vector<InodeId> with_pages() const;
  Task<void> invalidate(InodeId inode);
  // A `length` of 0 means up to the end.
  Task<void> invalidate_range(InodeId inode, u64 offset, u64 length);
  // Makes Linux ignore the attributes in all pending replies. Not allowed while needs_refresh() or
  // must_apply(), except to invalidate cached ones.
  void void_replies(InodeId inode);

  // The pages of a closed file may outlive its lease, because no program reaches them without an open. That
  // open must invalidate them, unless the content still has `version`, and then call end_retention().
  void retain(InodeId inode, u64 version);
  std::optional<u64> retained_version(InodeId inode) const;
  void end_retention(InodeId inode);

 private:
  struct File {
    u64 min_size = 0;   // the kernel's size is at least this, whichever replies it applies
    u64 last_size = 0;  // in the last reply or notification, or from a later write
    // The next writer sees at least this size. It may have read it long before its request arrives, so only
    // earlier writes raise it, which held the inode's lock.
    u64 writers_size = 0;
    u64 raised_to = 0;        // by the last notification
    u64 resizes = 0;          // beside writers
    u64 last_raise = 0;       // its number among these
    u64 last_shrink = 0;      // likewise
    u64 settled_resizes = 0;  // no write is left that began before these
    u32 direct_writes = 0;
    std::optional<u64> retained_version;
    std::optional<u64> stale_version;      // of all stale pages, if they have the same
    std::optional<Ownership> permissions;  // in the last reply, if known
    // When the kernel can be assumed to have them. Never, until a reply that no notification follows closely.
    runtime::Instant permissions_applied{};
    // The caller of a voided reply may send its next request until then, even after a refresh.
    runtime::Instant distrust_checks_until{};
    runtime::Instant uncached_replies_applied{};
    runtime::Instant unconditional_reply_applied{};
    runtime::Instant requests_void_until{};  // Linux may ignore the reply to one that arrives earlier
    // The kernel has had the size during the current lease. It knows of all later changes, since it made
    // them.
    bool has_size = false;
    // An unconditional reply may still undo an update(). A write disproves that, since both lock the inode.
    bool may_revert = false;
    bool may_be_larger =
        false;  // than `last_size`, since it may have ignored the reply that lowered the size
    bool has_failed_refresh = false;  // since the permissions are in doubt
    bool cannot_refresh = false;      // so it is not tried again for these permissions
    bool waits_for_writes = false;
    bool has_pages = false;
    bool is_stale = false;
  };
  File* find(InodeId inode);
  const File* find(InodeId inode) const;
  static bool lacks_size(const File& file, u64 size) {
    return size > file.min_size && (!file.has_size || file.direct_writes != 0);
  }
  static bool exceeds_size(const File& file, u64 size) { return file.may_be_larger || size < file.last_size; }
  void doubt_permissions(File& file);
  // Returns true if another client has changed them.
  bool note_permissions(File& file, const Inode& current, bool is_local_change);
  void note_unvoided_reply(File& file);
  void note_notification(File& file);
  Task<void> invalidate_locked(InodeId inode);
  Task<void> invalidate_stale_later(InodeId inode);

  Common common_;
  KernelCaches* kernel_ = nullptr;
  IdMap<InodeId, File> files_;
  std::set<InodeId> locked_;
  std::set<InodeId> invalidating_;
  runtime::Condition idle_;
};

}  // namespace claudefs::client
