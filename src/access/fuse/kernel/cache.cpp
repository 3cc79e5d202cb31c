// Linux may ignore any reply with attributes, and then reads with its old size and pages. So this invalidates
// the pages and raises the size by notifications before it replies.
#include "access/fuse/kernel/cache.h"

#include "base/mutant.h"
#include "base/probe.h"
#include "client/snapshot_inode.h"
#include "meta/lease_operations.h"

namespace claudefs::access::fuse {

using runtime::Task;

namespace {

// Lets the read that fetched stale pages copy them first. Only the age of mapped pages depends on it.
constexpr runtime::Duration kStalePagesLifetime = std::chrono::milliseconds(10);

// True if a program would learn of a size that the kernel may lack. Linux would cut stores to a mapping off
// at its own, and stored zeros would look like those with which it fills the last page.
bool is_unreached(const KernelInode& row, u64 size, AttributesFor purpose) {
  const bool is_shown =
      purpose == AttributesFor::status || purpose == AttributesFor::read || purpose == AttributesFor::seek;
  return is_shown && row.written && row.written->may_be_mapped && size > row.size.reached() &&
         !CFS_MUTANT(reply_shows_unreached_size);
}

// Only a reply can lower the size or change permissions, and a notification would void it. With another size,
// Linux invalidates the pages itself. A read must not rely on that.
bool needs_reply(const KernelInode& row, u64 size, AttributesFor purpose, bool has_new_permissions) {
  if (purpose == AttributesFor::change || is_unreached(row, size, purpose)) return false;
  if (purpose == AttributesFor::read) return row.size.exceeds(size) && !row.pages.need_invalidation();
  if (purpose == AttributesFor::seek) return row.size.exceeds(size) || !row.size.lacks(size);
  return row.size.exceeds(size) || has_new_permissions;
}

}  // namespace

// Orders the notifications about a file. Its holder may wait for locked pages.
class [[nodiscard]] KernelCache::Updating {
 public:
  Updating(KernelCache& cache, InodeId inode) : cache_(cache), inode_(inode), row_(cache, inode) {}
  Updating(const Updating&) = delete;
  Updating& operator=(const Updating&) = delete;
  ~Updating() {
    if (!is_held_) return;
    row_->is_updating = false;
    cache_.updated_.notify_all();
  }
  Task<void> lock() {
    while (row_->is_updating) co_await cache_.updated_.wait();
    row_->is_updating = is_held_ = true;
    cache_.fs_.lending().end_loan(inode_);
  }

 private:
  KernelCache& cache_;
  InodeId inode_;
  Pinned row_;
  bool is_held_ = false;
};

KernelCache::KernelCache(runtime::Env& env, client::FileSystem& fs, Notifier& notifier, Options options)
    : env_(env),
      fs_(fs),
      client_(fs.caching()),
      notifier_(notifier),
      options_(std::move(options)),
      updated_(env.executor()),
      names_(env, client_, fs.lending(), notifier),
      scope_(env.executor()) {
  client_.attach(this);
}

KernelCache::~KernelCache() { client_.attach(nullptr); }

KernelInode* KernelCache::find(InodeId inode) { return rows_.find(inode); }

const KernelInode* KernelCache::find(InodeId inode) const { return rows_.find(inode); }

KernelInode& KernelCache::row(InodeId inode) { return rows_[inode]; }

// A row without lookups may be that of a reply which is still on its way, or of the root.
void KernelCache::erase_if_unused(InodeId inode, const KernelInode& row) {
  if (row.lookups == 0 && row.pins == 0 && !row.written && !row.pages.may_exist() &&
      row.attributes_until <= env_.now() && inode != fs_.volume().root)
    rows_.erase(inode);
}

u64 KernelCache::lookups_of(InodeId inode) const {
  const KernelInode* const known = find(inode);
  return known == nullptr ? 0 : known->lookups;
}

void KernelCache::add_lookups(InodeId inode, u64 count) {
  const auto [known, is_new] = rows_.try_emplace(inode);
  // A FORGET has come since the reply was built, or another process has given the inode.
  if (is_new) known.attributes_until = env_.now() + meta::kLeaseTrusted;
  if (count == 0 || std::exchange(known.lookups, known.lookups + count) != 0) return;
  ++known_inodes_;
  // This pins and records its ID, also if the reply lets the kernel cache no attributes.
  if (client::is_in_snapshot(inode)) (void)client_.cover_attributes(inode);
  if (options_.records) known.record = options_.records->put(client::RecordKind::known_inode, inode.value);
}

// If the kernel forgets more often than it has looked up, that counts as all.
bool KernelCache::forget_lookups(InodeId inode, u64 count) {
  KernelInode* const known = find(inode);
  if (known == nullptr || known->lookups == 0) return false;
  known->lookups -= std::min(known->lookups, count);
  if (known->lookups != 0) return false;
  --known_inodes_;
  if (known->pins == 0) {
    rows_.erase(inode);
    return true;
  }
  known->record = {};
  known->permissions = {};
  known->size.doubt();
  known->size.lower_to(0);
  return true;
}

// A direct write raises the file's size before it has invalidated the old last page, with its zeros.
bool KernelCache::lacks_size(const KernelInode& row, u64 size) {
  const bool is_growing = row.pages.may_exist() && size > row.size.certain_end() &&
                          std::ranges::any_of(row.accesses, &ContentAccess::is_change) &&
                          !CFS_MUTANT(reply_overtakes_append);
  return row.size.lacks(size) || is_growing;
}

bool KernelCache::lags(const client::Inode& current) const {
  if (current.type != client::FileType::regular) return false;
  const KernelInode* const known = find(current.id);
  const bool is_behind = known == nullptr ? current.size != 0
                                          : known->is_updating || lacks_size(*known, current.size) ||
                                                known->pages.are_older_than(current.data_version);
  return is_behind && client_.open_file(current.id);  // the next open looks at a closed one
}

Task<std::optional<client::Inode>> KernelCache::before_reply(client::Inode inode, AttributesFor purpose) {
  if (!lags(inode)) {
    if (KernelInode* const known = find(inode.id)) {
      known->size.on_unvoided_reply(inode.size);
      known->permissions.set_withheld(false);
    }
    co_return std::nullopt;
  }
  const Pinned known(*this, inode.id);
  const bool has_new_permissions = purpose != AttributesFor::change &&
                                   known->permissions.differ_from(Ownership::of(inode)) &&
                                   !CFS_MUTANT(client_voids_new_permissions);
  const bool must_apply = needs_reply(*known, inode.size, purpose, has_new_permissions);
  known->permissions.set_withheld(has_new_permissions && !must_apply);
  if (must_apply) known->size.on_unvoided_reply(inode.size);
  // A blocked write may have locked a page. The GETATTR that must follow a lookup waits for it instead.
  if (purpose == AttributesFor::lookup && !must_apply) void_replies(inode.id);
  if (purpose == AttributesFor::lookup || (purpose == AttributesFor::seek && must_apply)) co_return inode;
  Updating updating(*this, inode.id);
  co_await updating.lock();
  if (!must_apply) {
    if (const auto file = client_.open_file(inode.id)) inode = file->attributes;
    co_await update_locked(inode.id);
  }
  const std::optional<client::OpenFileState> file = client_.open_file(inode.id);
  if (!file) co_return inode;
  // Another mount may have extended the file again meanwhile.
  const u64 size = file->attributes.size;
  const bool is_ahead = size > inode.size && known->size.lacks(size) && is_unreached(*known, size, purpose);
  co_return is_ahead ? inode : file->attributes;
}

runtime::Duration KernelCache::give_attributes(const client::Inode& inode) {
  if (lags(inode)) return runtime::Duration(0);
  const client::LeaseCover cover = client_.cover_attributes(inode.id);
  if (cover.leases.empty()) return cover.remaining;
  const runtime::Instant until = env_.now() + cover.remaining + kJiffyRounding;
  KernelInode& known = row(inode.id);
  known.attributes_until = std::max(known.attributes_until, until);
  for (const InodeId lease : cover.leases)
    if (lease != inode.id) fragments_[lease] = {inode.id, until};
  return cover.remaining;
}

void KernelCache::give_size(InodeId inode, u64 size, SizeReply reply) {
  fs_.lending().note_size(inode, size);
  if (client::is_in_snapshot(inode)) return;
  // A truncation cannot wait for a raise, which may wait for a page whose writeback the truncation blocks.
  if (row(inode).is_updating && size < row(inode).size.target() && !CFS_MUTANT(raise_outlasts_truncation))
    notifier_.withdraw_raise(inode);
  row(inode).size.on_reply(size, reply, client_.is_size_leased(inode, size));
  record(inode, RecordFloor::always);
}

void KernelCache::void_replies(InodeId inode) {
  if (KernelInode* const known = find(inode)) ++known->voidings;
  notifier_.invalidate_attributes(inode);
}

// `version`: the pages show this data version, so reads may use them for as long as it is current.
void KernelCache::mark_stale(InodeId inode, std::optional<u64> version) {
  fs_.lending().end_loan(inode);
  KernelInode* const known = find(inode);
  if (known != nullptr && !CFS_MUTANT(client_trusts_unleased_pages) && known->pages.mark_stale(version))
    scope_.spawn(invalidate_later(inode));
}

// Mappings send no request.
Task<void> KernelCache::invalidate_later(InodeId inode) {
  co_await env_.executor().sleep(kStalePagesLifetime);
  if (find(inode) != nullptr) co_await invalidate_stale(inode);
}

Task<void> KernelCache::invalidate_stale(InodeId inode) {
  Updating updating(*this, inode);
  co_await updating.lock();
  if (row(inode).pages.state() == KernelPages::State::stale) co_await invalidate_locked(inode);
}

Task<void> KernelCache::invalidate_locked(InodeId inode) {
  KernelInode& known = row(inode);
  CFS_CHECK(known.is_updating);
  known.pages.begin_invalidation();
  co_await invalidate_range(inode, PageOrigins::kAll);
  known.pages.end_invalidation();
}

// It takes no lock: the caller may be a write, for which the holder of the lock is waiting.
Task<void> KernelCache::invalidate_range(InodeId inode, meta::ByteRange range) {
  const Pinned known(*this, inode);
  const std::shared_ptr<WrittenFile> file = known->written;
  const u64 epoch = file ? file->origins.begin_invalidation() : 0;
  const bool is_rest = range.offset + range.length >= PageOrigins::kAll.length;
  ++known->voidings;
  co_await notifier_.invalidate_pages(inode, range.offset, is_rest ? 0 : range.length);
  ++known->voidings;
  if (file) file->origins.end_invalidation(range, epoch);
  record(inode);
}

// The other pages stay. Linux would write the dirty ones back one at a time, and each could wait for space
// and fail too. Reads wait for the lock.
Task<void> KernelCache::drop_unwritten(InodeId inode, meta::ByteRange pages) {
  Updating updating(*this, inode);
  co_await updating.lock();
  fs_.lending().end_loan(inode);
  co_await invalidate_range(inode, pages);
}

Task<void> KernelCache::update(InodeId inode) {
  Updating updating(*this, inode);
  co_await updating.lock();
  co_await update_locked(inode);
}

// Afterwards the kernel has at least the size that the client knows, and no older pages. The pages go first,
// because those from the old size on may have zeros where the file has content.
Task<void> KernelCache::update_locked(InodeId inode) {
  const std::optional<client::OpenFileState> file = client_.open_file(inode);
  if (!file) co_return;
  KernelInode& known = row(inode);
  CFS_CHECK(known.is_updating);
  const u64 size = file->attributes.size, old_size = known.size.minimum();
  const bool raises = lacks_size(known, size) && !CFS_MUTANT(client_relies_on_size_reply);
  const bool is_repeated = known.size.was_raised_to(size);
  const bool has_size = raises || size <= old_size;
  known.size.begin_update(size, has_size && client_.is_size_leased(inode, size));
  if (known.pages.need_invalidation())
    co_await invalidate_locked(inode);
  else if (raises && !is_repeated && known.pages.may_exist())
    co_await invalidate_range(inode, pages_of({old_size, PageOrigins::kAll.length - old_size}));
  else if (raises)
    void_replies(inode);  // they could lower the size again
  // If the target falls meanwhile, the raise may have been withdrawn, or have come too late.
  for (u64 sent = 0; raises && known.size.target() != 0 && known.size.target() != sent;) {
    CFS_PROBE(client_extends_kernel_size,
              "the mount raises the kernel's size of a file that another has grown");
    sent = known.size.target();
    co_await notifier_.raise_size(inode, sent);
    known.size.on_raise(sent);
    ++known.voidings;
  }
  known.size.end_update(raises);
  if (raises) record(inode, RecordFloor::always);
}

bool KernelCache::has_retained_pages(InodeId inode) const {
  const KernelInode* const known = find(inode);
  return known != nullptr && known->pages.state() == KernelPages::State::retained;
}

Task<void> KernelCache::after_open(client::Opened opened, client::OpenFlags flags) {
  // A recall must list the extents of all pages that may be cached.
  constexpr u64 kMaxSizeToKeepPages = u64{1} << 30;
  const InodeId inode = opened.inode.id;
  const std::optional<client::OpenFileState> file = client_.open_file(inode);
  if (!file) co_return;
  const Pinned known(*this, inode);
  if (file->handles == 1) known->size.on_first_open();
  if (flags.truncate) give_size(inode, 0, SizeReply::unconditional);
  if (known->pages.state() == KernelPages::State::retained) {
    const std::optional<u64> version = known->pages.version();
    if (version && (client_.is_version_leased(inode, *version) || CFS_MUTANT(client_keeps_stale_pages)))
      known->pages.revalidate();
    else
      (void)known->pages.mark_stale(std::nullopt);
  }
  const bool is_first_writer = flags.write && !known->written;
  if (is_first_writer) {
    known->written = std::make_shared<WrittenFile>();
    const bool keeps_pages = !flags.past_cache && known->pages.state() == KernelPages::State::valid &&
                             !known->is_updating && known->size.is_current() &&
                             file->attributes.size <= kMaxSizeToKeepPages;
    if (keeps_pages)
      known->written->origins.set(pages_of({0, file->attributes.size}), PageOrigins::Kind::file);
    else
      (void)known->pages.mark_stale(std::nullopt);
    record(inode);
  }
  if (flags.write && flags.read && known->written) known->written->may_be_mapped = true;
  // Mappings, splice and asynchronous reads do not ask for the size. With kernel_writeback, a truncation
  // keeps the dirty pages of other handles from being written.
  const bool has_old_pages = known->is_updating || known->pages.are_older_than(file->attributes.data_version);
  const bool may_wait = !flags.truncate || options_.merges_mappings || is_first_writer;
  if (may_wait && (has_old_pages || (flags.read && lags(file->attributes)))) co_await update(inode);
  if (is_first_writer && file->writers == 1) known->size.set_floor(known->size.certain_end());
}

// A program that takes a lock expects to see all earlier writes, also through a mapping.
Task<void> KernelCache::after_lock(InodeId inode, client::HandleId handle) {
  const Result<bool> can_read = co_await client_.revalidate(handle).result();
  if (!can_read || !*can_read) co_return;
  if (const auto file = client_.open_file(inode); file && lags(file->attributes)) co_await update(inode);
}

void KernelCache::after_release(InodeId inode) {
  KernelInode* const known = find(inode);
  if (known == nullptr || !known->written) return;
  if (const auto file = client_.open_file(inode); file && file->writers != 0) return;
  // An invalidation may keep it beyond the next open, whose records must not mix with these.
  known->written->log = {};
  known->written->record = {};
  known->written = nullptr;
}

void KernelCache::note_hidden_change(InodeId inode) {
  row(inode).size.doubt();
  mark_stale(inode);
}

// Other reactors send no notification, and check no permissions.
bool KernelCache::may_lend(const client::Inode& inode) const {
  const KernelInode* const known = find(inode.id);
  return known == nullptr ||
         (!known->is_updating && !known->size.lacks(inode.size) && !known->pages.need_invalidation() &&
          !known->permissions.are_in_doubt() && !known->permissions.differ_from(Ownership::of(inode)));
}

bool KernelCache::may_lend_for_writing(client::HandleId handle, InodeId inode) const {
  const KernelInode* const known = find(inode);
  return client_.is_direct(handle) && known != nullptr && !known->pages.may_exist() &&
         (!known->written || known->written->origins.is_empty()) &&
         std::ranges::all_of(known->accesses, &ContentAccess::is_change);
}

void KernelCache::on_use(const client::LoanUse& use) {
  if (use.name != nullptr)
    names_.note(use.place, use.parent, *use.name, std::min(use.name_valid, kMaxNameTimeout));
  if (use.attributes_valid > runtime::Duration(0)) {
    runtime::Instant& until = row(use.inode).attributes_until;
    until = std::max(until, env_.now() + use.attributes_valid + kJiffyRounding);
  }
  if (use.fills_cache) row(use.inode).pages.on_fill();
  if (use.fills_cache && use.is_short) row(use.inode).size.lower_to(use.offset + use.bytes);
  if (use.is_write) note_write(use.inode, use.offset + use.bytes, false);
}

}  // namespace claudefs::access::fuse
