#include "data/detail/tier/flash_keeper.h"

#include "base/log.h"
#include "base/probe.h"
#include "data/detail/index/promises.h"
#include "data/residence.h"
#include "meta/pin.h"
#include "meta/tier_policy.h"
#include "meta/warming.h"
#include "runtime/periodic.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kPinRound = 5s;  // a third of kPinsKnownAfter (flash_rules.h)
// Content that moves to other segments is kept there until the next time (background/repack.cpp).
constexpr runtime::Duration kKeepAgain = 1h;
// Content that is just moving at a look is kept only where it was. Where it comes to it stays for
// kPinsKnownAfter, so the first looks follow each other sooner. A move takes less than a minute.
constexpr runtime::Duration kLookSoon = 10s;
constexpr u32 kSoonLooks = 7;
constexpr runtime::Duration kTryAgain = 1min;  // after a failure
constexpr runtime::Duration kUsedRound = 2h;   // less than an eighth of the shortest time
constexpr runtime::Duration kBetweenPages = 20ms;
constexpr std::size_t kFilesAtOnce = 1024;
constexpr std::size_t kChunksAtOnce = 4096;

Task<void> FlashKeeper::run(ShardId shard) {
  Files files;
  runtime::Instant next_used = background_.env.now() + kPinRound;
  while (!background_.stopping) {
    // With shorter pauses, kLookSoon would take a third round and reach kPinsKnownAfter.
    co_await background_.env.executor().sleep(kPinRound);
    if (store_.of(background_, shard) == nullptr) continue;
    co_await keep_pinned(shard, files);
    if (background_.env.now() < next_used) continue;
    next_used = background_.env.now() + kUsedRound;
    co_await keep_used(shard);
  }
}

// `files` belongs to the awaiting run().
Task<void> FlashKeeper::keep_pinned(ShardId shard, Files& files) {
  Files seen;
  std::vector<meta::PinnedFile> page;
  do {
    const InodeId after = page.empty() ? InodeId{} : page.back().inode;
    co_await background_.warm(shard, meta::reads_by(meta::list_pinned, after, kFilesAtOnce));
    const meta::ReadContext* state = background_.state(shard);
    if (state == nullptr || background_.stopping) co_return;
    page = meta::list_pinned(*state, after, kFilesAtOnce);
    for (const meta::PinnedFile& file : page) {
      const auto before = files.find(file.inode);
      if (before != files.end() && before->second.changed == file.changed &&
          background_.env.now() < before->second.again) {
        seen[file.inode] = before->second;
        continue;
      }
      const Result<void> kept =
          co_await keep(shard, file.inode, later(background_.wall(), kKeepFor), true).result();
      const bool is_known = before != files.end() && before->second.changed == file.changed;
      const u32 looks = (is_known ? before->second.looks : 0) + (kept ? 1 : 0);
      const runtime::Duration after = !kept ? kTryAgain : looks < kSoonLooks ? kLookSoon : kKeepAgain;
      seen[file.inode] = {file.changed, background_.env.now() + after, looks};
      if (kept) continue;
      log::debug("tier", "a pinned file cannot be looked after now; it will be tried again",
                 {log::kv("inode", file.inode), log::kv("error", kept.error().to_string())});
    }
  } while (page.size() == kFilesAtOnce);
  files = std::move(seen);
}

Task<void> FlashKeeper::keep_used(ShardId shard) {
  meta::UsedFiles page;
  do {
    co_await background_.warm(shard, meta::reads_by(meta::any_volume_tiers));
    const meta::ReadContext* state = background_.state(shard);
    if (state == nullptr || background_.stopping || !meta::any_volume_tiers(*state)) co_return;
    co_await background_.warm(
        shard, meta::reads_by(meta::list_used_files, page.last, kFilesAtOnce, background_.wall()));
    page = meta::list_used_files(*state, page.last, kFilesAtOnce, background_.wall());
    for (const meta::UsedFiles::File& file : page.files)
      runtime::report_outcome("tier_keep", co_await keep(shard, file.inode, file.until, false).result(),
                              shard);
    co_await background_.env.executor().sleep(kBetweenPages);
  } while (page.more);
}

Task<Result<void>> FlashKeeper::keep(ShardId shard, InodeId file, Hlc until, bool warm) {
  meta::FileChunks chunks;
  bool any_away = false;
  do {
    co_await background_.warm(shard, meta::reads_by(meta::chunks_of_file, file, chunks.next, kChunksAtOnce));
    const meta::ReadContext* state = background_.state(shard);
    if (state == nullptr) co_return Result<void>();
    chunks = meta::chunks_of_file(*state, file, chunks.next, kChunksAtOnce);
    std::map<codec::ChunkHash, u64> asked;
    for (const codec::ChunkHash& hash : chunks.hashes) asked[hash] = 0;
    if (asked.empty()) continue;
    const Residence there = co_await find_residence(background_.env, background_.router, std::move(asked));
    co_await keep_segments(background_.env, background_.router, there.flash, until);
    if (!warm || there.away.empty()) continue;
    any_away = true;
    CFS_PROBE(data_pinned_comes_back, "content of a pinned file comes back to flash");
    co_await warm_segments(background_.env, background_.router, there.away);
  } while (chunks.next != 0);
  if (any_away)
    co_return fail(Errc::busy, "some of it is on its way to flash");  // and is kept when it is there
  co_return Result<void>();
}

}  // namespace claudefs::data
