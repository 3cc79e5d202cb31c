// What the kernel was given of this file system and still trusts, and how that is taken back.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>

#include "base/id_map.h"
#include "client/detail/common.h"
#include "client/detail/leases/given_names.h"
#include "client/detail/leases/kernel_files.h"
#include "client/detail/leases/lease_clock.h"
#include "client/detail/leases/shared_files.h"
#include "client/detail/names/fragments.h"
#include "client/kernel_caches.h"

namespace claudefs::client {

class LeaseCache;

class KernelTrust {
  using HeldUps = std::multiset<std::pair<InodeId, runtime::Instant>>;  // and until when a recall may wait

 public:
  KernelTrust(Common common, LeaseClock& clock, const Fragments& fragments)
      : common_(common), clock_(clock), fragments_(fragments), files_(common) {}
  bool has_kernel() const { return kernel_ != nullptr; }
  void set_kernel(KernelCaches* kernel) {
    kernel_ = kernel;
    files_.set_kernel(kernel);
  }
  KernelFiles& files() { return files_; }

  // These note what the kernel is given, so that it can be taken back, and return how long the kernel may
  // trust it. The kernel's attributes of a split directory depend on the leases of all its fragments, a name
  // on the lease of its fragment only.
  runtime::Duration give_attributes(const LeaseCache& leases, InodeId inode);
  // `inode` 0 says that there is no such name.
  runtime::Duration give_name(const LeaseCache& leases, InodeId parent, const std::string& name,
                              InodeId inode);
  // The books of these two, for what another reactor has given from a loan.
  void note_attributes(InodeId inode, runtime::Duration valid);
  void note_name(InodeId place, InodeId parent, const std::string& name, runtime::Duration valid);
  bool is_contended(InodeId place) const;  // then only its subdirectories get a timeout, a short one
  runtime::Instant name_given_until(InodeId parent, const std::string& name) const;
  // After a rename the kernel trusts the new name as long as it trusted the old one. Records the name for a
  // recall or, if no lease covers it, starts to invalidate it.
  void moved(const LeaseCache& leases, InodeId new_parent, std::string new_name,
             runtime::Instant trusted_until);
  bool has_attributes(InodeId inode) const;
  bool has_names(InodeId directory) const;

  // Sends a notice only if the kernel has attributes of the inode, since a notice voids pending replies.
  void forget_attributes(InodeId inode);
  // For a recall, which must end even if a page stays locked. Reads then still wait for the invalidation.
  Task<void> forget_content_within(InodeId inode, runtime::Duration limit);
  Task<void> write_back_mappings(std::vector<InodeId> inodes);  // by invalidating their pages
  // Of a directory, or of a fragment. `was_used`: this client knew names there.
  Task<void> forget_names(InodeId place, bool was_used);
  // Gives the kernel no more names of this fragment's directory, and waits until it trusts none.
  Task<void> let_names_run_out(InodeId fragment);
  Task<void> catch_up();
  void forget_everything();  // the leases have ended with their session

  // When a mount goes to another process, the kernel keeps what it has. The leaders still count on the leases
  // under which it was given, so a recall comes before anything of it becomes wrong.
  std::vector<InodeId> known() const;
  void inherit(const std::vector<InodeId>& known);
  Task<void> forget_inherited(InodeId inode);
  bool is_inherited(InodeId inode) const { return inherited_.contains(inode); }
  void end_inheritance(InodeId inode) { inherited_.erase(inode); }  // the recall of a newer lease covers it
  // An older release passes on only the inodes with pages, so for a while any recall invalidates.
  void inherit_unlisted() { unlisted_since_ = common_.env.now(); }
  Task<void> forget_unlisted(InodeId inode);
  // After a crash: any of these may have old pages, which go at its next open.
  void inherit_closed(const std::vector<InodeId>& known);
  Task<void> forget_all_attributes() { return kernel_->forget_all_attributes(); }
  void lease_ended(InodeId inode);  // nothing is trusted under it any more, except in a handover

  // A question of the kernel for an inode's attributes, until we answer. The kernel drops the answer if a
  // notice about the inode, or the answer to another question about it, comes first (asked_since).
  class [[nodiscard]] Question {
   public:
    Question(KernelTrust& kernel, InodeId inode) : kernel_(kernel), inode_(inode) {
      Questions& all = kernel_.questions_[inode_];
      ++all.open;
      all.newest = kernel_.clock_.tick();
    }
    Question(const Question&) = delete;
    Question& operator=(const Question&) = delete;
    ~Question() {
      if (--kernel_.questions_.at(inode_).open == 0) kernel_.questions_.erase(inode_);
    }

   private:
    KernelTrust& kernel_;
    InodeId inode_;
  };
  // True if the kernel has asked for the attributes after `started` and still waits. Then it must not get
  // attributes that were asked for at `started`: the kernel believes the first answer that it gets and drops
  // the later one.
  bool asked_since(InodeId inode, u64 started) const;

  // A request of the kernel that waits for other clients. The kernel may hold locks on pages of the file
  // until it is answered, so a recall cannot wait for the kernel to drop those pages.
  class [[nodiscard]] HeldUp {
   public:
    // `is_recalled_writeback`: a recall has made the kernel write this page of a mapping. It does wait for
    // that, or the remaining pages would overwrite the other client's change.
    HeldUp(KernelTrust& kernel, InodeId inode, bool is_recalled_writeback = false);
    HeldUp(const HeldUp&) = delete;
    HeldUp& operator=(const HeldUp&) = delete;
    ~HeldUp() { kernel_.held_up_.erase(entry_); }

   private:
    KernelTrust& kernel_;
    HeldUps::iterator entry_;
  };
  bool is_held_up(InodeId inode) const { return recall_waits_until(inode) != runtime::Instant::never(); }
  // During a handover any page may be locked by a request that waits for the next process.
  bool is_paused() const { return is_paused_; }
  void set_paused(bool is_paused) {
    is_paused_ = is_paused;
    awaited_in_pause_.clear();
    clock_.changed.notify_all();
  }
  // Its recalls wait although the mount is paused, until either process has written its dirty pages back.
  void await_in_pause(InodeId mapped) { awaited_in_pause_.insert(mapped); }

 private:
  struct Given {
    // The split directory that the kernel knows instead of this fragment; 0: not a fragment.
    InodeId fragment_of{};
    runtime::Instant attributes_until{};
    std::map<std::string, runtime::Instant> names;
    runtime::Instant names_until{};     // for names beyond kKernelNamesMax, which are not in `names`
    runtime::Instant unlisted_until{};  // for those of them that are not in `more_names_` either
    runtime::Instant next_tidy{};       // of `names`, if they are that many
  };
  struct Contention {
    runtime::Instant since{};  // no name is cached before it
    runtime::Instant until{};
    runtime::Instant last_given{};  // a name with a timeout
  };
  struct Questions {
    u32 open = 0;
    u64 newest = 0;  // when the newest was asked, on `clock_`
  };
  runtime::Duration max_name_timeout(InodeId place, InodeId inode);
  runtime::Instant recall_waits_until(InodeId inode) const;
  void note_stalled_writeback(InodeId inode);
  Task<void> forget_content_then_set(InodeId inode, std::shared_ptr<bool> done);
  Task<void> forget_name(InodeId parent, std::string name);
  Task<void> forget_together(InodeId directory, std::span<const std::string> names, runtime::Instant limit);

  Common common_;
  LeaseClock& clock_;
  const Fragments& fragments_;
  KernelCaches* kernel_ = nullptr;
  KernelFiles files_;
  IdMap<InodeId, Given> given_;              // under the lease of each inode
  std::map<InodeId, Contention> contended_;  // directories that others change too
  std::map<InodeId, Questions> questions_;   // not answered yet
  HeldUps held_up_;
  static constexpr runtime::Duration kStallRemembered = std::chrono::seconds(30);
  SharedFiles stalled_writebacks_{kStallRemembered};
  runtime::Instant short_writebacks_until_{};
  std::set<InodeId> inherited_;
  std::optional<runtime::Instant> unlisted_since_;
  bool is_paused_ = false;
  std::set<InodeId> awaited_in_pause_;
  GivenNames more_names_;
};

}  // namespace claudefs::client
