#include "client/detail/leases/kernel_files.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::client {
namespace {

// Lets the read that fetched stale pages copy them first. Only the age of mapped pages depends on it.
constexpr runtime::Duration kStalePagesLifetime = std::chrono::milliseconds(10);
constexpr runtime::Duration kReplyAppliedAfter = std::chrono::seconds(1);
constexpr runtime::Duration kRequestArrivesWithin = std::chrono::milliseconds(100);

}  // namespace

KernelFiles::File* KernelFiles::find(InodeId inode) {
  const auto found = files_.find(inode);
  return found == files_.end() ? nullptr : &found->second;
}

const KernelFiles::File* KernelFiles::find(InodeId inode) const {
  const auto found = files_.find(inode);
  return found == files_.end() ? nullptr : &found->second;
}

void KernelFiles::give_pages(InodeId inode) {
  if (kernel_ != nullptr) files_[inode].has_pages = true;
}

void KernelFiles::mark_stale(InodeId inode, std::optional<u64> version) {
  common_.end_loan(inode);
  File* const file = find(inode);
  if (file == nullptr || !file->has_pages || CFS_MUTANT(client_trusts_unleased_pages)) return;
  file->stale_version = !file->is_stale || file->stale_version == version ? version : std::nullopt;
  if (!std::exchange(file->is_stale, true)) common_.scope.spawn(invalidate_stale_later(inode));
}

Task<void> KernelFiles::invalidate_stale_later(InodeId inode) {
  co_await common_.env.executor().sleep(kStalePagesLifetime);
  const Lock held = co_await lock(inode);
  if (const File* file = find(inode); file != nullptr && file->is_stale) co_await invalidate_locked(inode);
}

void KernelFiles::give_size(InodeId inode, u64 size, u64 newest, SizeReply reply, bool is_leased) {
  if (kernel_ == nullptr) return;
  File& file = files_[inode];
  file.min_size = reply == SizeReply::first ? size : std::min(file.min_size, size);
  file.writers_size = reply == SizeReply::first ? size : std::min(file.writers_size, size);
  // A late reply is no truncation. Taken for one, it would shorten the extension of a concurrent update().
  const bool may_be_late =
      reply == SizeReply::if_newest && !CFS_MUTANT(client_takes_late_size_for_truncation);
  const u64 last_size = may_be_late ? std::max(size, std::min(newest, file.last_size)) : size;
  file.may_be_larger = reply == SizeReply::if_newest && (file.may_be_larger || last_size < file.last_size);
  file.last_size = last_size;
  file.may_revert |= reply == SizeReply::unconditional;
  if (reply == SizeReply::unconditional) file.raised_to = std::min(file.raised_to, size);
  file.has_size |= is_leased && size == file.min_size;
}

void KernelFiles::note_short_read(InodeId inode, u64 end) {
  File* const file = find(inode);
  if (file == nullptr) return;
  file->min_size = std::min(file->min_size, end);
  file->writers_size = std::min(file->writers_size, end);
}

// Linux raises its size only when the writer runs again, so `min_size` must stay.
void KernelFiles::note_write(InodeId inode, u64 end) {
  File* const file = find(inode);
  if (file == nullptr) return;
  file->last_size = std::max(file->last_size, end);
  file->writers_size = std::max(file->writers_size, end);
  file->may_revert = false;
  file->unconditional_reply_applied = {};
}

void KernelFiles::note_gap(InodeId inode, u64 offset, u64 size) {
  const File* const file = find(inode);
  if (file == nullptr || !file->has_pages || file->writers_size >= std::min(offset, size) ||
      CFS_MUTANT(client_trusts_zeroed_gap))
    return;
  const bool is_cached = !file->is_stale || file->stale_version;
  mark_stale(inode);
  if (!is_cached || kernel_ == nullptr) return;
  note_notification(*find(inode));
  kernel_->forget_attributes(inode);  // so that the next read asks
}

KernelFiles::DirectWrite::DirectWrite(KernelFiles& files, InodeId inode) : files_(files), inode_(inode) {
  if (files_.kernel_ != nullptr && !CFS_MUTANT(reply_overtakes_append)) ++files_.files_[inode_].direct_writes;
}

KernelFiles::DirectWrite::~DirectWrite() {
  if (File* const file = files_.find(inode_); file != nullptr && file->direct_writes != 0)
    --file->direct_writes;
}

// Without readers, nothing has voided the replies that preceded this open.
void KernelFiles::first_opened(const Inode& inode) {
  if (kernel_ == nullptr) return;
  File& file = files_[inode.id];
  file.may_revert = false;
  if (note_permissions(file, inode, false)) void_replies(inode.id);  // a request ends the doubt
}

void KernelFiles::inherit_writer(InodeId inode) {
  if (kernel_ != nullptr) files_[inode].may_be_larger = true;
}

void KernelFiles::doubt_size(InodeId inode) {
  common_.end_loan(inode);
  if (File* const file = find(inode)) file->has_size = false;
}

void KernelFiles::all_leases_ended() {
  for (auto& [inode, file] : files_) {
    file.has_size = false;
    file.is_stale = file.has_pages;
    file.stale_version.reset();
  }
  for (const InodeId inode : with_pages()) common_.scope.spawn(invalidate(inode));
}

bool KernelFiles::lags(const Inode& current) const {
  if (kernel_ == nullptr || current.type != FileType::regular) return false;
  static constexpr File kUnknown;
  const File* const file = find(current.id);
  return locked_.contains(current.id) ||
         (file != nullptr && file->is_stale && file->stale_version != current.data_version) ||
         lacks_size(file != nullptr ? *file : kUnknown, current.size) ||
         (file != nullptr && exceeds_size(*file, current.size));
}

bool KernelFiles::is_current(const Inode& current, bool has_readers) const {
  const File& file = *find(current.id);
  const bool has_permissions = file.permissions ? file.permissions == Ownership::of(current) : !has_readers;
  return !lags(current) && !file.is_stale && !file.retained_version && has_permissions &&
         common_.env.now() >= std::max(file.permissions_applied, file.distrust_checks_until);
}

u64 KernelFiles::min_size(InodeId inode) const {
  const File* const file = find(inode);
  return file == nullptr || locked_.contains(inode) ? 0 : file->min_size;
}

std::optional<u64> KernelFiles::last_size(InodeId inode) const {
  const File* const file = find(inode);
  return file == nullptr ? std::nullopt : std::optional(file->last_size);
}

bool KernelFiles::has_size(InodeId inode) const {
  const File* const file = find(inode);
  return file != nullptr && file->has_size && !file->may_be_larger && !locked_.contains(inode);
}

bool KernelFiles::writers_know_size(InodeId inode, u64 size) const {
  const File* const file = find(inode);
  return kernel_ == nullptr || (file != nullptr && file->writers_size >= size);
}

bool KernelFiles::needs_refresh(const Inode& current) const {
  const File* const file = find(current.id);
  return kernel_ != nullptr && file != nullptr && !CFS_MUTANT(client_relies_on_smaller_size_reply) &&
         (exceeds_size(*file, current.size) || must_refresh_permissions(current.id));
}

bool KernelFiles::must_apply(const Inode& current, AttributesFor purpose) {
  if (kernel_ == nullptr) return false;
  File& file = files_[current.id];
  if (!file.permissions) doubt_permissions(file);  // another process has opened it
  note_permissions(file, current, purpose == AttributesFor::change);
  const bool checks_permissions = purpose == AttributesFor::status || purpose == AttributesFor::lookup;
  if (checks_permissions && may_have_old_permissions(current.id) &&
      !CFS_MUTANT(client_voids_new_permissions)) {
    if (!needs_refresh(current)) note_unvoided_reply(file);  // a refresh delays it, and may void it
    return true;
  }
  return purpose != AttributesFor::change && current.size < file.last_size;
}

bool KernelFiles::note_closed_reply(const Inode& current, AttributesFor purpose,
                                    const AttributeRequest& request) {
  if (kernel_ == nullptr) return false;
  File& file = files_[current.id];
  if (request.last_given && !may_have_old_permissions(current.id)) file.permissions = request.last_given;
  note_permissions(file, current, purpose == AttributesFor::change);
  if (!may_have_old_permissions(current.id)) return false;
  const bool may_be_ignored = file.is_stale || locked_.contains(current.id) ||
                              std::min(request.arrived, common_.env.now()) < file.requests_void_until;
  // The reply to a lookup is not cached, so a permission check asks again.
  if (may_be_ignored && !file.cannot_refresh && !CFS_MUTANT(client_trusts_reply_about_closed_file))
    return purpose == AttributesFor::status;
  note_unvoided_reply(file);
  return false;
}

void KernelFiles::note_uncached_reply(InodeId inode) {
  if (kernel_ != nullptr) files_[inode].uncached_replies_applied = common_.env.now() + kReplyAppliedAfter;
}

void KernelFiles::note_unconditional_reply(InodeId inode) {
  if (kernel_ != nullptr) files_[inode].unconditional_reply_applied = common_.env.now() + kReplyAppliedAfter;
}

void KernelFiles::note_inode_locked(InodeId inode) {
  if (File* const file = find(inode)) file->unconditional_reply_applied = {};
}

void KernelFiles::note_voided_requests(InodeId inode) {
  if (File* const file = find(inode))
    file->requests_void_until =
        std::max(file->requests_void_until, common_.env.now() + kRequestArrivesWithin);
}

void KernelFiles::note_processed(InodeId inode, const Ownership& permissions) {
  File* const file = find(inode);
  if (file != nullptr && file->permissions == permissions &&
      file->permissions_applied != runtime::Instant::never() && !may_have_ignored_permissions(inode))
    file->permissions_applied = {};
}

bool KernelFiles::had_other_permissions(const Inode& inode) const {
  const File* const file = find(inode.id);
  return file != nullptr && file->permissions && file->permissions != Ownership::of(inode);
}

Inode KernelFiles::with_last_permissions(Inode inode) const {
  const File* const file = find(inode.id);
  if (file == nullptr || !file->permissions) return inode;
  inode.uid = file->permissions->uid;
  inode.gid = file->permissions->gid;
  inode.mode = file->permissions->mode;
  return inode;
}

void KernelFiles::note_open_reply(const Inode& current) {
  File* const file = find(current.id);
  if (file != nullptr && file->permissions) note_permissions(*file, current, false);
}

void KernelFiles::doubt_permissions(File& file) {
  if (common_.env.now() >= file.permissions_applied) file.has_failed_refresh = false;
  file.permissions_applied = runtime::Instant::never();
  file.cannot_refresh = false;
  file.requests_void_until = std::max(file.requests_void_until, file.uncached_replies_applied);
}

bool KernelFiles::note_permissions(File& file, const Inode& current, bool is_local_change) {
  const std::optional<Ownership> last = std::exchange(file.permissions, Ownership::of(current));
  if (!last || last == file.permissions || is_local_change) return false;
  doubt_permissions(file);
  // A local write or truncation may have dropped a set-ID bit, which no check of an open depends on.
  const bool affects_opens =
      last->uid != current.uid || last->gid != current.gid || ((last->mode ^ current.mode) & 0777) != 0;
  if (affects_opens && common_.env.now() < file.unconditional_reply_applied)
    file.distrust_checks_until = common_.env.now() + kReplyAppliedAfter;
  return true;
}

void KernelFiles::note_unvoided_reply(File& file) {
  file.permissions_applied = std::min(file.permissions_applied, common_.env.now() + kReplyAppliedAfter);
}

bool KernelFiles::may_have_old_permissions(InodeId inode) const {
  const File* const file = find(inode);
  return file != nullptr && common_.env.now() < file->permissions_applied;
}

bool KernelFiles::must_refresh_permissions(InodeId inode) const {
  return may_have_old_permissions(inode) && !find(inode)->cannot_refresh;
}

bool KernelFiles::may_have_ignored_permissions(InodeId inode) const {
  const File* const file = find(inode);
  return file != nullptr && (common_.env.now() < file->distrust_checks_until ||
                             (may_have_old_permissions(inode) && file->has_failed_refresh));
}

void KernelFiles::note_failed_refresh(InodeId inode) {
  if (!may_have_old_permissions(inode)) return;
  File& file = *find(inode);
  file.has_failed_refresh = true;
  file.permissions_applied = runtime::Instant::never();
  file.distrust_checks_until = common_.env.now() + kReplyAppliedAfter;
}

void KernelFiles::note_notification(File& file) {
  if (common_.env.now() >= file.permissions_applied) return;
  if (file.permissions_applied != runtime::Instant::never())  // a reply went out without a refresh
    file.distrust_checks_until = common_.env.now() + kReplyAppliedAfter;
  file.permissions_applied = runtime::Instant::never();
}

Task<KernelFiles::Lock> KernelFiles::lock(InodeId inode) {
  while (!locked_.insert(inode).second) co_await idle_.wait();
  common_.end_loan(inode);
  co_return Lock(*this, inode);
}

KernelFiles::Lock::~Lock() {
  if (files_ == nullptr) return;
  files_->locked_.erase(inode_);
  files_->note_voided_requests(inode_);
  files_->idle_.notify_all();
}

Task<bool> KernelFiles::refresh(Inode current, std::function<bool()> has_writers) {
  CFS_CHECK(locked_.contains(current.id));
  if (!needs_refresh(current)) co_return true;
  const runtime::Instant began = common_.env.now();
  const Refresh outcome = co_await kernel_->refresh(current);
  if (File* const file = find(current.id)) {
    const bool has_lowered = outcome == Refresh::applied && exceeds_size(*file, current.size);
    const bool may_be_undone =
        has_writers && (has_writers() || file->may_revert || began < file->unconditional_reply_applied);
    if ((has_lowered || outcome == Refresh::ignored) && may_be_undone &&
        !CFS_MUTANT(client_trusts_refresh_beside_append))
      file->last_shrink = ++file->resizes;
    file->may_be_larger = outcome == Refresh::ignored;
    file->cannot_refresh = outcome == Refresh::unavailable;
    if (outcome != Refresh::applied) note_failed_refresh(current.id);
    if (outcome == Refresh::applied && file->permissions == Ownership::of(current))
      file->permissions_applied = {};
  }
  co_return outcome == Refresh::applied;
}

// The pages go first, because those from the old size on may have zeros where the file has content.
Task<bool> KernelFiles::update(InodeId inode, u64 size, bool is_leased) {
  CFS_CHECK(locked_.contains(inode));
  if (kernel_ == nullptr) co_return false;
  File& file = files_[inode];
  const bool extends = lacks_size(file, size) && !CFS_MUTANT(client_relies_on_size_reply);
  const bool is_stale = file.is_stale;
  const u64 old_size = file.min_size;
  const bool is_repeated = extends && std::exchange(file.raised_to, size) == size && file.may_revert;
  // Set before the wait, so that a recall or a smaller size during the wait has the last word.
  file.has_size |= is_leased && !file.may_revert;
  if (extends && !file.may_revert) file.min_size = size;
  file.last_size = std::max(file.last_size, size);
  // Either notification voids pending replies, which could lower the size again.
  if (is_stale || extends) note_notification(file);
  if (is_stale)
    co_await invalidate_locked(inode);
  else if (extends && !is_repeated && may_have_pages(inode))
    co_await kernel_->forget_range(inode, old_size, 0);
  else if (extends)
    kernel_->forget_attributes(inode);
  const File* const after = find(inode);
  if (!extends || kernel_ == nullptr || after == nullptr) co_return false;
  size = std::min(size, after->last_size);  // a truncation may have ended during the wait
  if (size == 0) co_return false;
  CFS_PROBE(client_extends_kernel_size,
            "the client raises the kernel's size of a file that another has grown");
  co_await kernel_->extend(inode, size);
  // The reply to a truncation cannot wait for the notification, and may have overtaken it.
  if (File* const extended = find(inode); extended != nullptr && extended->last_size < size)
    extended->may_be_larger = true;
  co_return !is_repeated;
}

void KernelFiles::note_raise_beside_writers(InodeId inode) {
  if (File* const file = find(inode)) file->last_raise = ++file->resizes;
}

bool KernelFiles::may_zero_pages(InodeId inode) const {
  const File* const file = find(inode);
  return kernel_ != nullptr && file != nullptr && file->settled_resizes < file->last_raise &&
         file->writers_size < file->raised_to;
}

bool KernelFiles::may_grow_back(InodeId inode) const {
  const File* const file = find(inode);
  return file != nullptr && file->settled_resizes < file->last_shrink;
}

void KernelFiles::doubt_lower_size(InodeId inode) {
  if (may_grow_back(inode)) find(inode)->may_be_larger = true;
}

void KernelFiles::last_writer_closed(InodeId inode) {
  note_voided_requests(inode);  // by its writes
  if (may_zero_pages(inode)) mark_stale(inode);
  File* const file = find(inode);
  if (file == nullptr) return;
  // A refresh that is under way will no longer see this writer.
  if (file->may_be_larger && locked_.contains(inode)) file->last_shrink = ++file->resizes;
  if (!may_grow_back(inode)) file->settled_resizes = file->resizes;
}

// The next open refreshes instead.
void KernelFiles::last_closed(InodeId inode) {
  doubt_lower_size(inode);
  if (File* const file = find(inode)) file->settled_resizes = file->resizes;
}

Task<void> KernelFiles::wait_for_earlier_writes(Inode current) {
  File* file = find(current.id);
  const u64 needed = file != nullptr ? file->resizes : 0;
  for (; file != nullptr && file->waits_for_writes && file->settled_resizes < needed; file = find(current.id))
    co_await idle_.wait();
  if (!has_earlier_writes(current.id) || file->settled_resizes >= needed) co_return;
  const u64 resizes = file->resizes, zeroed_from = file->writers_size;
  file->waits_for_writes = true;
  const bool has_waited = co_await kernel_->wait_for_writes(current.id, generation_of(current));
  // note_gap() misses a writer that was killed, or had a bad buffer: it sends no request.
  co_await invalidate_range(current.id, zeroed_from, 0);
  if (File* const after = find(current.id)) {
    note_notification(*after);
    after->waits_for_writes = false;
    if (has_waited) after->settled_resizes = std::max(after->settled_resizes, resizes);
  }
  idle_.notify_all();
}

bool KernelFiles::may_have_pages(InodeId inode) const {
  const File* const file = find(inode);
  return (file != nullptr && file->has_pages) ||
         (invalidating_.contains(inode) && !CFS_MUTANT(append_overtakes_notice));
}

std::vector<InodeId> KernelFiles::with_pages() const {
  std::vector<InodeId> out;
  for (const auto& [inode, file] : files_)
    if (may_have_pages(inode)) out.push_back(inode);
  return out;
}

Task<void> KernelFiles::invalidate(InodeId inode) {
  common_.end_loan(inode);
  if (File* const file = find(inode); file != nullptr && file->has_pages) {
    file->is_stale = true;  // for a reply that gets between two holders of the lock
    file->stale_version.reset();
  }
  const Lock held = co_await lock(inode);
  co_await invalidate_locked(inode);
}

Task<void> KernelFiles::invalidate_locked(InodeId inode) {
  File* const file = find(inode);
  if (file == nullptr) co_return;
  file->is_stale = false;
  if (!std::exchange(file->has_pages, false) || kernel_ == nullptr) co_return;
  note_notification(*file);
  invalidating_.insert(inode);
  co_await kernel_->forget_content(inode);
  invalidating_.erase(inode);
}

// It takes no lock: the caller is a write, for which the holder of the lock may be waiting.
Task<void> KernelFiles::invalidate_range(InodeId inode, u64 offset, u64 length) {
  if (kernel_ != nullptr && may_have_pages(inode)) co_await kernel_->forget_range(inode, offset, length);
}

void KernelFiles::void_replies(InodeId inode) {
  note_voided_requests(inode);
  if (kernel_ != nullptr) kernel_->forget_attributes(inode);
}

void KernelFiles::retain(InodeId inode, u64 version) {
  if (File* const file = find(inode); file != nullptr && may_have_pages(inode) && !file->retained_version)
    file->retained_version = version;
}

std::optional<u64> KernelFiles::retained_version(InodeId inode) const {
  const File* const file = find(inode);
  return file == nullptr ? std::nullopt : file->retained_version;
}

void KernelFiles::end_retention(InodeId inode) {
  if (File* const file = find(inode)) file->retained_version.reset();
}

}  // namespace claudefs::client
