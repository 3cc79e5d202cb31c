// The end of a lease. No recall waits for a page: one that is written back late undoes nothing.
#include "access/fuse/kernel/cache.h"
#include "base/mutant.h"
#include "meta/lease_operations.h"

namespace claudefs::access::fuse {

using runtime::Task;

bool KernelCache::needs_lease(InodeId inode) const {
  const KernelInode* const known = find(inode);
  const auto fragment = fragments_.find(inode);
  return (known != nullptr && known->attributes_until >= env_.now()) ||
         (fragment != fragments_.end() && fragment->second.attributes_until >= env_.now()) ||
         names_.any_cached(inode);
}

// It sends nothing unless the kernel has the attributes, since that would void pending replies.
void KernelCache::invalidate_attributes(InodeId lease) {
  if (const auto fragment = fragments_.find(lease); fragment != fragments_.end()) {
    const bool is_cached = std::exchange(fragment->second.attributes_until, {}) > env_.now();
    if (!is_cached || CFS_MUTANT(fragment_kept_by_kernel)) return;
    lease = fragment->second.directory;
  }
  KernelInode* const known = find(lease);
  if (known != nullptr && std::exchange(known->attributes_until, {}) > env_.now()) void_replies(lease);
}

// A recall does not say whether the content will change. For a closed file the next open finds out.
void KernelCache::release_pages(InodeId inode, KernelInode& row) {
  for (ContentAccess* const access : row.accesses) access->is_overlapped = true;
  if (row.pages.state() == KernelPages::State::none) return;
  if (!client_.open_file(inode)) return row.pages.retain(client_.seen_version(inode));
  (void)row.pages.mark_stale(std::nullopt);
  scope_.spawn(invalidate_stale(inode));
}

// The client's tasks may outlive this object, so they must hold nothing of it.
Task<void> KernelCache::run_detached(Task<void> work) {
  const auto done = std::make_shared<runtime::Event>(env_.executor());
  scope_.spawn(runtime::set_after(std::move(work), done));
  co_await done->wait();
}

Task<void> KernelCache::revoke(InodeId inode, client::Recalled recalled) {
  if (KernelInode* const known = find(inode); known != nullptr && !client::is_in_snapshot(inode)) {
    const bool is_written = known->written != nullptr;
    // The end of the lease must void uncached replies too: applied late, one would void a newer one.
    if (known->lookups != 0 || inode == fs_.volume().root)
      known->attributes_until = env_.now() + meta::kLeaseTrusted;
    known->size.doubt();
    release_pages(inode, *known);
    if (is_written && !CFS_MUTANT(recall_forgets_page_origins))
      co_await run_detached(freeze(inode, PageOrigins::kAll));
  }
  co_await names_.revoke(inode, recalled);
}

// A split locks this fragment, and then recalls the directory. A program that waits for the fragment would
// keep the kernel from dropping the directory's names.
Task<void> KernelCache::prepare_split(InodeId fragment) {
  const auto part = fragments_.find(fragment);
  return names_.let_expire(fragment,
                           part != fragments_.end() ? part->second.directory : names_.directory_of(fragment));
}

// Linux ignores the reply to a GETATTR that an invalidation has overtaken, and checks permissions against the
// mode that it had before. So directories come last, when the calls that waited for the restart have been
// read.
Task<void> KernelCache::revoke_inherited_names() {
  co_await names_.wait_for_inherited();
  co_await notifier_.invalidate_directories();
}

void KernelCache::on_lease_end(InodeId inode) {
  invalidate_attributes(inode);
  fragments_.erase(inode);
  names_.on_lease_end(inode);
  KernelInode* const known = find(inode);
  if (known == nullptr) return;
  known->size.doubt();
  if (known->pages.state() == KernelPages::State::valid) release_pages(inode, *known);
  if (const KernelInode* const left = find(inode)) erase_if_unused(inode, *left);
}

void KernelCache::on_session_end() {
  for (const InodeId inode : rows_.sorted_ids()) {
    invalidate_attributes(inode);
    KernelInode* const known = find(inode);
    if (known == nullptr) continue;
    known->size.doubt();
    // Uncommitted changes may be lost, and another client's may then get their data version.
    (void)known->pages.mark_stale(std::nullopt);
    release_pages(inode, *known);
  }
  fragments_.clear();
  names_.on_session_end();
}

bool KernelCache::has_content(InodeId inode) const {
  const KernelInode* const known = find(inode);
  return known != nullptr && known->pages.may_exist();
}

Task<void> KernelCache::drop_content(InodeId inode) {
  KernelInode* const known = find(inode);
  if (known == nullptr) co_return;
  (void)known->pages.mark_stale(std::nullopt);
  co_await run_detached(invalidate_stale(inode));
}

}  // namespace claudefs::access::fuse
