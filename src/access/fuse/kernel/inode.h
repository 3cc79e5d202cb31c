// What the kernel has cached of one inode. These are plain state machines; KernelCache drives them.
#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <vector>

#include "access/fuse/kernel/origin_log.h"
#include "base/check.h"
#include "client/record_store.h"
#include "client/types.h"
#include "runtime/env.h"

namespace claudefs::access::fuse {

// What Linux does with the size in a reply.
enum class SizeReply : u8 {
  first,          // it makes the inode from it
  if_newest,      // it ignores it if a notification, a write or another reply came after the request
  unconditional,  // it applies it whenever the caller runs again, even over a newer one
  locked,         // likewise, but before it releases the inode's lock
};

// Linux never says whether it has applied a reply, so only a notification is certain to raise its size.
class KernelSize {
 public:
  enum class State : u8 {
    unknown,  // it may be smaller than the file's
    raising,  // it becomes current when the notification ends
    current,  // it has had the file's size under this lease, and has made all changes since
  };
  bool is_current() const { return state_ == State::current; }
  u64 minimum() const { return minimum_; }
  // The least size that a call finds if it takes the inode's lock from now on.
  u64 floor() const { return floor_; }
  // The least size that this thread's present call can have found. Thread 0 stands for many.
  u64 floor_of(u32 thread) const {
    return thread != 0 && thread == locker_ ? std::max(floor_, lockers_floor_) : floor_;
  }
  u64 certain_end() const { return std::max(minimum_, floor_); }
  // Its size has been this large, so programs may store there. Only a late reply can have undone that.
  u64 reached() const { return std::max(certain_end(), reached_); }
  bool lacks(u64 size) const { return !is_current() && size > minimum_ && size >= floor_; }
  bool exceeds(u64 size) const { return size < maximum_; }
  // The last notification has raised it that far, and only a late reply can have undone that.
  bool was_raised_to(u64 size) const { return may_revert_ && size == target_; }

  void doubt() { state_ = State::unknown; }
  void on_reply(u64 size, SizeReply reply, bool is_leased) {
    if (reply == SizeReply::first) minimum_ = size;
    maximum_ = reply == SizeReply::if_newest ? std::max(maximum_, size) : size;
    lower_to(size);
    if (reply == SizeReply::locked) set_floor(size);
    may_revert_ |= reply == SizeReply::unconditional || reply == SizeReply::locked;
    if (is_leased && size == minimum_) state_ = State::current;
  }
  void on_unvoided_reply(u64 size) { maximum_ = size; }
  void lower_to(u64 size) {
    minimum_ = std::min(minimum_, size);
    floor_ = std::min(floor_, size);
    lockers_floor_ = std::min(lockers_floor_, size);
    target_ = std::min(target_, size);
    reached_ = std::min(reached_, size);
  }
  void on_reached(u64 size) { reached_ = std::max(reached_, size); }
  // A thread that waits for a file lock is in no write, so its later calls find at least the present size.
  void on_file_lock(u32 thread) {
    locker_ = thread;
    lockers_floor_ = minimum_;
  }
  void on_first_open() { may_revert_ = false; }
  // Linux raises its size only when the writer runs again, so the minimum must stay.
  void on_write(u64 end) {
    may_revert_ = false;
    maximum_ = std::max(maximum_, end);
    if (!has_failed_write_) floor_ = std::max(floor_, end);
  }
  // Linux does not count the other parts of that write.
  void on_failed_write() {
    doubt();
    floor_ = std::min(floor_, minimum_);
    has_failed_write_ = true;
  }
  // Requires that no call has read the size under the inode's lock, and has its request still to come.
  void set_floor(u64 size) {
    floor_ = size;
    has_failed_write_ = false;
  }

  void begin_update(u64 size, bool is_leased) {
    CFS_CHECK(state_ != State::raising);
    target_ = size;
    may_undo_update_ = may_revert_;
    if (state_ == State::unknown && is_leased && !may_revert_) state_ = State::raising;
  }
  u64 target() const { return target_; }  // a truncation during the update lowers it
  void on_raise(u64 size) { maximum_ = std::max(maximum_, size); }
  void end_update(bool has_raised) {
    if (has_raised) on_reached(target_);
    if (has_raised && !may_revert_ && !may_undo_update_) minimum_ = std::max(minimum_, target_);
    if (state_ == State::raising) state_ = State::current;
  }

 private:
  u64 minimum_ = 0;  // whichever replies Linux applies
  u64 maximum_ = 0;  // unless it has ignored a reply that no notification has voided
  u64 floor_ = 0;
  u64 target_ = 0;
  u64 reached_ = 0;
  u64 lockers_floor_ = 0;
  u32 locker_ = 0;  // the last thread that got a file lock
  State state_ = State::unknown;
  bool may_revert_ = false;       // an unconditional reply may still undo an update; a write disproves that
  bool may_undo_update_ = false;  // it could when the update began
  bool has_failed_write_ = false;
};

class KernelPages {
 public:
  enum class State : u8 {
    none,
    valid,     // a recall precedes any other mount's change
    stale,     // they must go before a read, unless the file still has their version
    retained,  // of a closed file, beyond its lease: no program reaches them without an open
  };
  State state() const { return state_; }
  bool may_exist() const { return state_ != State::none || is_invalidating_; }
  bool need_invalidation() const { return state_ == State::stale || state_ == State::retained; }
  bool are_older_than(u64 version) const { return need_invalidation() && version_ != version; }
  std::optional<u64> version() const { return version_; }

  void on_fill() {
    if (state_ == State::none) state_ = State::valid;
  }
  // Returns true if they were not stale before.
  bool mark_stale(std::optional<u64> version) {
    if (state_ == State::none) return false;
    version_ = state_ == State::valid || version_ == version ? version : std::nullopt;
    return std::exchange(state_, State::stale) != State::stale;
  }
  void retain(std::optional<u64> version) {
    if (state_ == State::valid) version_ = version;
    if (state_ == State::stale) version_.reset();
    if (state_ != State::none) state_ = State::retained;
  }
  void revalidate() {
    CFS_CHECK(state_ == State::retained && version_);
    state_ = State::valid;
  }
  void begin_invalidation() {
    CFS_CHECK(state_ != State::none && !is_invalidating_);
    state_ = State::none;
    is_invalidating_ = true;
  }
  void end_invalidation() { CFS_CHECK(std::exchange(is_invalidating_, false)); }

 private:
  std::optional<u64> version_;  // the data version of all stale or retained pages, if they have the same
  State state_ = State::none;
  bool is_invalidating_ = false;
};

// What the kernel's permission checks use of an inode.
struct Ownership {
  u32 uid = 0;
  u32 gid = 0;
  u16 mode = 0;
  static Ownership of(const client::Inode& inode) { return {inode.uid, inode.gid, inode.mode}; }
  // A local write may drop a set-ID bit, which no check of access depends on.
  bool grants_alike(const Ownership& other) const {
    return uid == other.uid && gid == other.gid && ((mode ^ other.mode) & 01777) == 0;
  }
};

class KernelPermissions {
 public:
  enum class State : u8 {
    unknown,  // only a previous process has given them, if any
    applied,
    inherited,  // a previous process has given them, and Linux may have ignored this one's first replies
    in_doubt,   // another mount has changed them, and Linux may have ignored each reply since
    withheld,   // likewise, and the mount has itself voided those replies
  };
  bool are_in_doubt() const { return state_ >= State::inherited; }
  bool are_withheld() const { return state_ == State::withheld; }
  const std::optional<Ownership>& last_given() const { return given_; }
  bool differ_from(const Ownership& ownership) const { return given_ && !given_->grants_alike(ownership); }
  // If the kernel has only just learned of a new owner, returns the thread that did. A request of another
  // thread may have been checked against the previous owner.
  std::optional<u32> new_owner_seen_by(runtime::Instant now) const {
    return now < new_owner_until_ ? std::optional(new_owner_thread_) : std::nullopt;
  }

  // `is_own`: the request has set them.
  void on_reply(const Ownership& ownership, bool is_own, u32 thread, runtime::Instant now) {
    if (are_withheld() && !is_own) return;
    if (given_ && given_->uid != ownership.uid) {
      new_owner_until_ = now + kOvertakenFor;
      new_owner_thread_ = thread;
    }
    if (differ_from(ownership) && !is_own) doubt();
    if (!given_) first_given_ = now;
    if (state_ == State::unknown || (state_ == State::inherited && now > first_given_ + kOvertakenFor))
      state_ = State::applied;
    given_ = ownership;
  }
  void on_inode_locked() { new_owner_until_ = {}; }  // later requests are checked after this one
  void inherit() { state_ = State::inherited; }
  void doubt() { state_ = State::in_doubt; }
  void set_withheld(bool is_withheld) {
    if (is_withheld || are_withheld()) state_ = is_withheld ? State::withheld : State::in_doubt;
  }
  void confirm() {
    CFS_CHECK(are_in_doubt());
    state_ = State::applied;
  }

 private:
  // How long after a reply a call may still arrive that Linux has checked without it.
  static constexpr runtime::Duration kOvertakenFor = std::chrono::seconds(2);

  std::optional<Ownership> given_;
  runtime::Instant first_given_{}, new_owner_until_{};
  u32 new_owner_thread_ = 0;
  State state_ = State::unknown;
};

// A read into pages, or a change of the content, that is under way.
struct ContentAccess {
  meta::ByteRange range;
  bool is_change = false;
  bool is_overlapped = false;  // by one of the other kind, or by a recall
};

// Exists while the file is open for writing.
struct WrittenFile {
  PageOrigins origins;
  bool may_be_mapped = false;  // for stores, which needs O_RDWR
  bool is_pinning = false;
  // The last reads into pages. The kernel numbers its requests in order, but reactors may pass them on in
  // another.
  std::vector<std::pair<u64, meta::ByteRange>> fills;
  u64 recorded_floor = 0, recorded_reached = 0, recorded_end = 0;
  client::Record record;
  OriginLog log;
};

// If another mount removes a directory that a program here uses, it keeps these attributes.
struct DirectoryTimes {
  meta::Time accessed, modified, changed, born;
};

struct KernelInode {
  u64 lookups = 0;  // the kernel holds the inode until it has forgotten as many
  client::Record record;
  u32 pins = 0;  // tasks that use this row
  runtime::Instant attributes_until{};
  // Counts the notifications and writes, each of which makes Linux ignore the pending replies.
  u32 voidings = 0;
  bool is_updating = false;  // a task has the right to change `size` and `pages` by notifications
  KernelSize size;
  KernelPages pages;
  KernelPermissions permissions;
  std::vector<ContentAccess*> accesses;
  std::shared_ptr<WrittenFile> written;
  std::unique_ptr<DirectoryTimes> directory;

  u32 flags = 0;  // meta::InodeFlag, as the kernel was told
  runtime::Instant flags_until{};
  u64 name_hash = 0;  // of its last dentry
  bool has_several_names = false;
};

}  // namespace claudefs::access::fuse
