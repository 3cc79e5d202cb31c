#include "search/detail/collector.h"

#include "base/hex.h"
#include "feed/reader.h"
#include "meta/acl.h"
#include "meta/get_files.h"

namespace claudefs::search {
namespace {

constexpr std::size_t kParallelRequests = 4;
constexpr u64 kEntriesPerTurn = 128;  // the node's clients share this thread
constexpr std::size_t kMaxTouched = 8192;
constexpr runtime::Duration kSweepTimePerUpdate = std::chrono::seconds(2);

// Limited to the years 1 to 9999, which all readers of Parquet accept.
i64 parquet_microseconds(meta::Time time) {
  return std::clamp<i64>(time.seconds, -62'135'596'800, 253'402'300'799) * 1'000'000 +
         time.nanoseconds / 1000;
}

bool is_gone(const Error& error) { return error.code == Errc::stale || error.code == Errc::not_found; }

}  // namespace

Task<Result<Update>> Collector::collect(std::optional<feed::Cursor> from, AtimeSweep* sweep) {
  update_.from_scratch = !from;
  if (from) co_await continue_sweep(sweep);
  if (!from) {
    from = co_await source_.now();
    stage_name({}, source_.volume.root, true);
    touched_.insert(source_.volume.root);
    queue_directory(source_.volume.root);
  }
  update_.next.cursor = *from;
  do {
    co_await scan_queued();
    co_await read_feed();
  } while (!queue_.empty());
  if (update_.next.cursor != *from || has_rows() || !touched_.empty()) co_await flush();
  co_return update_;
}

Task<Result<void>> Collector::await_all(std::vector<Task<Result<void>>> tasks) {
  for (auto next = tasks.begin(); next != tasks.end();) {
    std::vector<Task<Result<void>>> some;
    while (next != tasks.end() && some.size() < kParallelRequests) some.push_back(std::move(*next++));
    for (const Result<void>& done : co_await runtime::join_all(source_.env.executor(), std::move(some)))
      if (!done) co_return done;
  }
  co_return Result<void>();
}

Task<Result<void>> Collector::continue_sweep(AtimeSweep* sweep) {
  const runtime::Instant end = source_.env.now() + kSweepTimePerUpdate;
  while (sweep->is_running() && source_.env.now() < end) {
    const auto pages = std::make_shared<meta::DirectoryPages>(
        sweep->pages ? *sweep->pages : meta::DirectoryPages(source_.router, sweep->queue.back(), true));
    if (!sweep->pages) sweep->queue.pop_back();
    const auto page = co_await pages->next().result();
    if (!page && !is_gone(page.error()) && page.error().code != Errc::not_directory)
      co_return fail(page.error());
    sweep->pages = page && !pages->at_end() ? pages : nullptr;
    if (!page) continue;
    for (const auto& [entry, cookie, inode] : *page) {
      if (entry.type == meta::FileType::directory)
        sweep->queue.push_back(entry.inode);
      else if (!inode)
        touched_.insert(entry.inode);
      else if (inode->accessed > inode->changed)  // else the last change has brought its atime
        co_await stage_inode(*inode);
    }
    sweep->entries += page->size();
    co_await flush_if_full();
    co_await source_.env.executor().yield();
  }
  co_return Result<void>();
}

void Collector::queue_directory(InodeId directory) {
  if (seen_.insert(directory).second) queue_.push_back(directory);
}

Task<Result<void>> Collector::scan_queued() {
  while (!queue_.empty()) {
    std::vector<Task<Result<void>>> scans;
    for (; !queue_.empty() && scans.size() < kParallelRequests; queue_.pop_back())
      scans.push_back(scan_directory(queue_.back()));
    co_await await_all(std::move(scans));
  }
  co_return Result<void>();
}

Task<Result<void>> Collector::scan_directory(InodeId directory) {
  for (meta::DirectoryPages pages(source_.router, directory, true); !pages.at_end();) {
    auto page = co_await pages.next().result();
    if (!page && (is_gone(page.error()) || page.error().code == Errc::not_directory)) break;
    if (!page) co_return fail(page.error());
    for (auto& [entry, cookie, inode] : *page) {
      stage_name({directory, entry.name}, entry.inode, true);
      if (entry.type == meta::FileType::directory) queue_directory(entry.inode);
      if (inode)
        co_await stage_inode(std::move(*inode));
      else
        touched_.insert(entry.inode);
      if (++scanned_ % kEntriesPerTurn == 0) co_await source_.env.executor().yield();
    }
    co_await flush_if_full();
  }
  co_return Result<void>();
}

Task<Result<void>> Collector::read_feed() {
  update_.next.as_of_ns = source_.env.wall_now().ns;
  feed::Reader reader(source_, update_.next.cursor);
  co_await reader.refresh();
  for (auto page = co_await reader.next(); !page.empty(); page = co_await reader.next()) {
    for (const feed::Change& change : page) stage_event(change.event);
    update_.next.cursor = page.back().next;
    co_await flush_if_full();
  }
  co_return Result<void>();
}

void Collector::stage_event(const meta::FeedEvent& event) {
  if (meta::is_open_event(event.kind)) return;
  const bool exchanges = event.kind == meta::EventKind::exchanged;
  const bool is_directory = event.type == meta::FileType::directory;
  if (!event.from.name.empty()) stage_name(event.from, event.inode, false);
  if (event.replaced != InodeId{}) stage_name(event.to, event.replaced, false);
  if (!event.to.name.empty()) stage_name(event.to, event.inode, true);
  if (exchanges) stage_name(event.from, event.replaced, true);
  for (const InodeId inode : {event.inode, event.replaced, event.from.directory, event.to.directory})
    if (inode != InodeId{}) touched_.insert(inode);
  update_.directories_changed |= is_directory || exchanges;
  if (!update_.from_scratch) return;
  // The scan misses a directory that moves from where it has not been to where it has. All that is in a new
  // directory comes by the feed.
  if (event.kind == meta::EventKind::created && is_directory) seen_.insert(event.inode);
  if (is_directory && !event.to.name.empty()) queue_directory(event.inode);
  if (exchanges) queue_directory(event.replaced);
}

void Collector::stage_name(const meta::EntryName& name, InodeId inode, bool present) {
  const std::string text = escape_invalid_utf8(name.name);
  names_.buffer +=
      fmt::format("{},{:d},{},{},{},{}\n", ++sequence_, present, name.directory.value, inode.value,
                  hex_text(as_bytes(text)), text == name.name ? "" : hex_text(as_bytes(name.name)));
}

Task<Result<void>> Collector::stage_inode(meta::Inode inode) {
  std::string acl;
  if (inode.type == meta::FileType::directory && (inode.flags & meta::kHasAccessAcl) != 0) {
    const meta::GetXattr get{inode.id, std::string(meta::kAccessAcl)};
    const auto reply = co_await source_.router.call(inode.id.shard(), get).result();
    if (!reply && !is_gone(reply.error()) && reply.error().code != Errc::no_data)
      co_return fail(reply.error());
    if (reply)
      acl = hex_text(reply->value);
    else  // it has just changed: keep others out until the feed tells how
      inode.mode &= 07700;
  }
  inodes_.buffer +=
      fmt::format("{},{},{},{},{},{},{},{},{},{},{},{},{},{}\n", ++sequence_, inode.id.value,
                  kTypeNames[std::to_underlying(inode.type) % kTypeNames.size()], inode.size,
                  (inode.allocated_bytes + 511) / 512 * 512, inode.uid, inode.gid, inode.mode, inode.nlink,
                  parquet_microseconds(inode.accessed), parquet_microseconds(inode.modified),
                  parquet_microseconds(inode.changed), parquet_microseconds(inode.born), acl);
  co_return Result<void>();
}

Task<Result<void>> Collector::fetch_inode(InodeId inode) {
  auto reply = co_await source_.router.call(inode.shard(), meta::GetAttributes(inode)).result();
  if (!reply && !is_gone(reply.error())) co_return fail(reply.error());
  if (reply) co_await stage_inode(std::move(reply->inode));
  co_return Result<void>();
}

Task<Result<void>> Collector::fetch_inodes(std::vector<InodeId> inodes) {
  std::set<InodeId> missing(inodes.begin(), inodes.end());
  meta::GetFilesReply reply = co_await source_.router.call(inodes[0].shard(), meta::GetFiles(inodes));
  for (meta::GetFilesReply::File& file : reply.files) {
    missing.erase(file.inode.id);
    co_await stage_inode(std::move(file.inode));
  }
  std::vector<Task<Result<void>>> retries;  // each is gone, or in a transaction
  for (const InodeId inode : missing) retries.push_back(fetch_inode(inode));
  co_return co_await await_all(std::move(retries)).result();
}

Task<Result<void>> Collector::flush_if_full() {
  if (touched_.size() >= kMaxTouched || names_.buffer.size() + inodes_.buffer.size() >= 2_MiB)
    co_await flush();
  co_return Result<void>();
}

Task<Result<void>> Collector::flush() {
  const runtime::Mutex::Guard lock = co_await flushing_.lock();
  std::vector<Task<Result<void>>> fetches;
  std::vector<InodeId> batch;
  for (const InodeId inode : std::exchange(touched_, {})) {
    if (!batch.empty() && (batch[0].shard() != inode.shard() || batch.size() == meta::kGetFilesMost))
      fetches.push_back(fetch_inodes(std::exchange(batch, {})));
    batch.push_back(inode);
  }
  if (!batch.empty()) fetches.push_back(fetch_inodes(std::move(batch)));
  co_await await_all(std::move(fetches));
  for (StagedFile* staged : std::array{&names_, &inodes_}) {
    if (!staged->file)
      staged->file = co_await source_.env.disk().open(staged->path, runtime::OpenMode::create_new);
    if (staged->buffer.empty()) continue;
    const std::vector<Buffer> pieces{Buffer::copy_of(as_bytes(std::exchange(staged->buffer, {})))};
    co_await staged->file->write_at(staged->size, pieces);
    staged->size += pieces[0].size();
  }
  co_return Result<void>();
}

}  // namespace claudefs::search
