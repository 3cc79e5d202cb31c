#include "client/detail/prefetch/prefetcher.h"

#include <algorithm>
#include <map>

#include "base/probe.h"
#include "meta/get_files.h"

namespace claudefs::client {
namespace {

constexpr u64 kMaxColdBytes = 32_MiB;

}  // namespace

// For a prefetched listing: fetches what the application has wanted of the files in earlier directories.
void Prefetcher::fetch_files_of(const meta::ReadDirectoryReply& page) {
  std::vector<InodeId> to_read, others;
  u64 bytes = 0;
  PrefetchBudget& budget = scans_.budget();
  for (const meta::ReadDirectoryReply::Entry& entry : page.entries) {
    if (!entry.inode) continue;
    const Inode& inode = *entry.inode;
    const bool has_content =
        inode.type == FileType::regular && inode.size != 0 && !files_.seen().of(inode.id);
    if (has_content && budget.credit(ScanKind::read) != 0 && to_read.size() < kMaxReadWindow &&
        inode.size <= kSmallFile - bytes) {
      budget.spend(ScanKind::read, inode.id);
      to_read.push_back(inode.id);
      bytes += inode.size;
    } else if (budget.credit(ScanKind::xattr) != 0) {
      budget.spend(ScanKind::xattr, inode.id);
      others.push_back(inode.id);
    }
  }
  fetch(to_read, Fetch::content);
  fetch(others, Fetch::attributes);
}

void Prefetcher::on_found(const Inode& inode) {
  if (!is_small(inode)) return;
  // The chunks arrive while the kernel opens the file.
  if (lookup_reads_.reads_each() && !files_.seen().of(inode.id) && gate_.is_free(qos::Resource::read))
    (void)fetch_known(inode.id);
  lookup_reads_.note_lookup(inode.id);
}

void Prefetcher::on_first_read(const OpenFile& file) {
  lookup_reads_.note_read(file.id());
  if (is_small(file.attributes) && !file.was_open_before) on_small_read(file.attributes);
  // The kernel may have the pages of a file that was open here. Then no read of it will come. But if it has
  // lost those of this file, it has most likely lost the next ones, too.
  const auto is_uncached = [&](InodeId next) { return file.was_open_before || !files_.seen().of(next); };
  std::vector<InodeId> unknown;
  for (const InodeId next : scans_.predict(ScanKind::read, file.id(), is_uncached, {reader_.budget(), 0}))
    if (!fetch_known(next)) unknown.push_back(next);
  if (file.attributes.size > kSmallFile) prefetch_cold(file);
  fetch(unknown, Fetch::content);
}

// The object store takes long for the first byte, so files that are too large for the usual prefetch are
// requested early too. The read-ahead of a very large file would push them out of memory again.
void Prefetcher::prefetch_cold(const OpenFile& file) {
  if (!common_.scope.accepting()) return;
  const u64 count = session_.chunk_io()->reads_cold_data()
                        ? std::min(kMaxColdBytes / file.attributes.size, kMaxColdWindow)
                        : 0;
  const auto is_committed = [this](InodeId next) { return !held_.needs(next); };
  for (const InodeId next : scans_.predict(ScanKind::cold_read, file.id(), is_committed, {{}, count}))
    common_.scope.spawn(prefetch_from_store(next, kMaxColdBytes / count));
}

Task<void> Prefetcher::prefetch_from_store(InodeId file, u64 bytes) {
  const auto reply = co_await session_.ask(file.shard(), meta::GetExtents(file, 0, bytes)).result();
  if (!reply) co_return;
  std::vector<meta::ChunkRef> chunks;
  for (const meta::Extent& extent : reply->extents)
    if (const auto* chunk = std::get_if<meta::ChunkRef>(&extent.content)) chunks.push_back(*chunk);
  session_.chunk_io()->expect(std::move(chunks));
}

// False if the shard has to be asked what the file consists of.
bool Prefetcher::fetch_known(InodeId file) {
  const Inode* const inode = leases_.attributes(file);
  if (inode == nullptr) return false;
  if (!is_small(*inode)) return true;
  const ExtentCache* const extents = files_.closed_extents(*inode);
  if (extents == nullptr || extents->first_unknown(0, inode->size)) return false;
  for (const meta::Extent& extent : extents->in(0, inode->size)) reader_.fetch_ahead(extent);
  return true;
}

Task<void> Prefetcher::on_xattr_read(InodeId inode) {
  // With the write lease, a delegation may have them.
  const auto is_unknown = [this](InodeId each) {
    return leases_.lists(each) == nullptr && leases_.held(each) != LeaseMode::write;
  };
  if (!is_unknown(inode)) co_return scans_.on_cached(ScanKind::xattr, inode);
  std::vector<InodeId> wanted = scans_.predict(ScanKind::xattr, inode, is_unknown);
  if (wanted.empty()) co_return;
  wanted.push_back(inode);
  co_await get_attributes(std::move(wanted));
}

Task<bool> Prefetcher::on_attribute_miss(InodeId inode) {
  // A request about what this client is changing would wait until that is durable.
  const auto is_foreign = [this](InodeId file) {
    return !held_.needs(file) && leases_.held(file) == LeaseMode::none;
  };
  if (!is_foreign(inode) || !common_.scope.accepting()) co_return false;
  std::vector<InodeId> wanted = scans_.predict(ScanKind::stat, inode, is_foreign);
  if (wanted.empty()) co_return false;
  CFS_PROBE(client_attributes_ahead,
            "a client asks for the attributes of several files that another one holds");
  wanted.push_back(inode);
  const auto batch = std::make_shared<Batch>(common_.env.executor());
  batch->left = wanted.size();
  for (const InodeId file : wanted) common_.scope.spawn(fetch_with_recall(file, batch));
  (void)co_await batch->done.wait_until(common_.env.now() + kMaxWait);
  co_return true;
}

// GetFiles recalls no lease. These requests do, and their messages travel together.
Task<void> Prefetcher::fetch_with_recall(InodeId inode, std::shared_ptr<Batch> batch) {
  const u64 started = leases_.now();
  const Result<meta::InodeReply> reply =
      co_await session_.ask(inode.shard(), meta::GetAttributes(inode)).result();
  if (reply) (void)files_.learn(started, reply->inode);
  if (--batch->left == 0) batch->done.set();
}

Task<void> Prefetcher::get_attributes(std::vector<InodeId> inodes) {
  const std::shared_ptr<Batch> batch = fetch(inodes, Fetch::attributes);
  if (batch->left != 0) (void)co_await batch->done.wait_until(common_.env.now() + kMaxWait);
}

std::shared_ptr<Prefetcher::Batch> Prefetcher::fetch(const std::vector<InodeId>& inodes, Fetch what) {
  auto batch = std::make_shared<Batch>(common_.env.executor());
  if (!common_.scope.accepting()) return batch;
  std::map<ShardId, std::vector<InodeId>> by_shard;
  // A request about what this client is changing would wait until that is durable.
  for (const InodeId inode : inodes)
    if (!held_.needs(inode)) by_shard[inode.shard()].push_back(inode);
  batch->left = by_shard.size();
  for (auto& [shard, its] : by_shard) common_.scope.spawn(fetch_from(shard, std::move(its), what, batch));
  return batch;
}

Task<void> Prefetcher::fetch_from(ShardId shard, std::vector<InodeId> inodes, Fetch what,
                                  std::shared_ptr<Batch> batch) {
  const u64 started = leases_.now();
  meta::GetFiles get{std::move(inodes), what == Fetch::attributes ? 0 : kSmallFile};
  Result<meta::GetFilesReply> reply = co_await session_.ask(shard, std::move(get)).result();
  if (!reply) reply = meta::GetFilesReply();  // who needs one of these files asks for it, and hears the error
  std::vector<meta::ChunkRef> chunks;
  for (std::size_t i = 0; i < reply->files.size(); ++i) {
    meta::GetFilesReply::File& file = reply->files[i];
    CFS_PROBE(client_file_ahead, "a client gets a file before a program asks for it");
    (void)files_.learn(started, file.inode);
    if (const auto known = reply->xattrs_of(i)) leases_.learn_xattrs(started, file.inode.id, *known);
    if (!file.extents) continue;
    for (const meta::Extent& extent : *file.extents) {
      if (what == Fetch::content)
        reader_.fetch_ahead(extent);
      else if (const auto* ref = std::get_if<meta::ChunkRef>(&extent.content))
        chunks.push_back(*ref);
    }
    files_.keep_extents(file.inode, std::move(*file.extents));
  }
  if (!chunks.empty() && common_.scope.accepting()) session_.chunk_io()->prefetch_places(std::move(chunks));
  if (--batch->left == 0) batch->done.set();
}

}  // namespace claudefs::client
