// Fetches the other small files of a directory that is read in no predictable order, as data loaders and
// Python's imports do: docs/architecture/client.md#sibling-prefetch.
#include <algorithm>
#include "client/detail/prefetch/prefetcher.h"

#include "base/probe.h"

namespace claudefs::client {
namespace {

constexpr u64 kMaxSiblings = 32'768;
constexpr u64 kSiblingExtentMemory = 12_MiB;  // most of what OpenFiles keeps for closed files
constexpr u64 kSiblingEntryBytes = 512;       // of a file in that cache, without inline data
constexpr u64 kSiblingRequestBytes = 512_KiB;
static_assert(kSiblingRequestBytes / kSiblingEntryBytes <= meta::kGetFilesMost);
constexpr u64 kSiblingChunkBatch = 2_MiB;  // the application's own reads wait behind one batch at most
// Bulk content takes about as long for so many bytes as a listing for one entry.
constexpr u64 kBytesPerListedEntry = 8_KiB;
constexpr u64 kMinReadsForChunks = 16;

u64 extent_memory_of(const Inode& file) {
  return kSiblingEntryBytes + (file.size <= meta::kInlineMax ? file.size : 0);
}

}  // namespace

std::optional<InodeId> Prefetcher::place_of(InodeId file) {
  const std::optional<Names::Link> link = names_.last_link_of(file);
  return link ? fragments_.place_of(link->first, link->second) : scans_.place_of(file);
}

// Nothing else enters the cache while the prefetched files are read, so they may fill more than readahead
// does.
AheadBudget Prefetcher::sibling_chunk_budget() const {
  const AheadBudget readahead = reader_.budget();
  return {2 * readahead.memory, readahead.all_read};
}

void Prefetcher::on_small_read(const Inode& file) {
  if (std::exchange(last_small_read_, file.id) == file.id) return;
  PrefetchBudget& budget = scans_.budget();
  extents_read_ += extent_memory_of(file);
  if (budget.use(ScanKind::extents, file.id)) budget.earn(ScanKind::extents, kMaxEarlyEntries);
  const std::optional<InodeId> place = place_of(file.id);
  const Inode* const directory = place ? leases_.own_attributes(*place) : nullptr;
  if (directory == nullptr || directory->size > kMaxSiblings) return;
  if (siblings_.find(*place) == nullptr) siblings_.put(*place, {}, 1);
  SiblingReads& reads = *siblings_.find(*place);
  reads.extent_pace.note({kSiblingExtentMemory, extents_read_});
  reads.chunk_pace.note(sibling_chunk_budget());
  if (budget.has(ScanKind::read, file.id)) return;

  ++reads.misses;
  reads.chunk_credit += entries_per_request() * kBytesPerListedEntry;
  const bool is_early = reads.misses == 1 && directory->size <= budget.credit(ScanKind::extents);
  const u64 interval = directory->size / entries_per_request();
  if (!is_early && reads.misses < std::max<u64>({2, reads.checked_at + interval, reads.not_before})) return;
  reads.checked_at = reads.misses;
  fetch_siblings(*place);
}

void Prefetcher::fetch_siblings(InodeId place) {
  SiblingReads* const reads = siblings_.find(place);
  if (reads == nullptr || reads->checked_at == 0) return;
  if (leases_.own_attributes(place) == nullptr || !common_.scope.accepting()) return;
  PrefetchBudget& budget = scans_.budget();
  std::vector<std::vector<InodeId>> requests;
  std::vector<InodeId> with_chunks;
  std::vector<meta::ChunkRef> chunks;
  u64 unknown = 0, extent_bytes = 0, chunk_bytes = 0;
  const auto request_extents = [&](InodeId id, u64 bytes) {
    if (budget.has(ScanKind::extents, id) || held_.needs(id)) return;
    if (extent_bytes >= requests.size() * kSiblingRequestBytes) requests.emplace_back();
    requests.back().push_back(id);
    extent_bytes += bytes;
    ++unknown;
  };
  const Inode* const last_read = leases_.attributes(last_small_read_);
  const u64 usual_bytes = extent_memory_of(last_read != nullptr ? *last_read : Inode());
  std::string cursor;
  leases_.names_in(place).visit(cursor, kMaxSiblings, [&](const std::string&, InodeId id) {
    if (files_.seen().of(id) || budget.has(ScanKind::read, id)) return;  // a file with pages was open here
    // A listing omits the attributes of files that were being written then.
    if (leases_.granted(id) == LeaseMode::none) return request_extents(id, usual_bytes);
    const Inode* const file = leases_.attributes(id);
    if (file == nullptr || !is_small(*file)) return;
    const ExtentCache* const known = files_.closed_extents(*file);
    if (known == nullptr || known->first_unknown(0, file->size))
      return request_extents(id, extent_memory_of(*file));
    const std::size_t before = chunks.size();
    for (const meta::Extent& extent : known->in(0, file->size))
      if (const auto* ref = std::get_if<meta::ChunkRef>(&extent.content)) {
        chunks.push_back(*ref);
        chunk_bytes += ref->chunk_length;
      }
    if (chunks.size() != before) with_chunks.push_back(id);
  });

  // What the caches would evict before the application comes to it is not fetched.
  if (unknown != 0 && extent_bytes <= kSiblingExtentMemory &&
      unknown <= reads->extent_pace.files_that_fit({kSiblingExtentMemory, extents_read_})) {
    for (const std::vector<InodeId>& request : requests)
      for (const InodeId id : request) budget.spend(ScanKind::extents, id);
    common_.scope.spawn(fetch_sibling_extents(std::move(requests)));
    return;
  }
  const AheadBudget cache = sibling_chunk_budget();
  if (chunks.empty() || !gate_.is_free(qos::Resource::read) || chunk_bytes > cache.memory ||
      with_chunks.size() > reads->chunk_pace.files_that_fit(cache)) {
    reads->not_before = 2 * reads->misses;
    return;
  }
  if (reads->misses < kMinReadsForChunks || chunk_bytes > reads->chunk_credit) {
    const u64 lacking = chunk_bytes - std::min(chunk_bytes, reads->chunk_credit);
    const u64 per_miss = entries_per_request() * kBytesPerListedEntry + chunk_bytes / with_chunks.size();
    reads->not_before = std::max(kMinReadsForChunks, reads->misses + lacking / per_miss);
    return;
  }
  reads->chunk_credit = 0;
  for (const InodeId id : with_chunks) budget.spend(ScanKind::read, id);
  common_.scope.spawn(fetch_sibling_chunks(std::move(chunks)));
}

Task<void> Prefetcher::fetch_sibling_extents(std::vector<std::vector<InodeId>> requests) {
  CFS_PROBE(client_sibling_extents, "a client fetches the extents of a directory's other files");
  for (const std::vector<InodeId>& request : requests) {
    const std::shared_ptr<Batch> batch = fetch(request, Fetch::extents);
    if (batch->left != 0) co_await batch->done.wait();
  }
}

Task<void> Prefetcher::fetch_sibling_chunks(std::vector<meta::ChunkRef> chunks) {
  // Neighbours in a segment share a request.
  std::ranges::sort(chunks, {},
                    [](const meta::ChunkRef& ref) { return std::pair(ref.hint.segment, ref.hint.offset); });
  const std::shared_ptr<data::ChunkIo> io = session_.chunk_io();
  for (auto next = chunks.begin(); next != chunks.end() && common_.scope.accepting();) {
    std::vector<Task<Result<Buffer>>> reads;
    for (u64 bytes = 0; next != chunks.end() && bytes < kSiblingChunkBatch; ++next) {
      reads.push_back(io->read(*next));
      bytes += next->chunk_length;
    }
    const std::vector<Result<Buffer>> got =
        co_await runtime::join_all(common_.env.executor(), std::move(reads));
    if (std::ranges::any_of(got, [](const Result<Buffer>& each) { return !each; })) co_return;
  }
}

}  // namespace claudefs::client
