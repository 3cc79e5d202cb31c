#include "data/detail/holder/scrubber.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "runtime/pacer.h"
#include "runtime/periodic.h"
#include "store/strip_warming.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kAfterStart = 10min;  // let others come up first
constexpr u64 kScrubIdleRate = 16_MiB;            // bytes a second of a pass that nobody asked for
constexpr u64 kScrubBusyRate = 4_MiB;             // while a client moves data through this node
constexpr std::size_t kScrubPage = 4096;
constexpr runtime::Duration kReportDamageAgain = 20s;
constexpr runtime::Duration kLookAgain = 30s;

Task<void> Scrubber::run() {
  const runtime::Instant first = background_.env.now() + std::min(every_, kAfterStart);
  while (!background_.stopping) {
    co_await wait_for_next(first);
    while (shards_.is_checking_index() && !background_.stopping)
      co_await background_.env.executor().sleep(1s);
    if (background_.stopping) break;
    hurry_ = is_asked();
    ++status_.pass;
    began_ = background_.env.now();
    co_await pass();
  }
}

// `every_` may change meanwhile.
Task<void> Scrubber::wait_for_next(runtime::Instant first) {
  for (;;) {
    const runtime::Instant due = began_ ? *began_ + every_ : first;
    if (background_.stopping || is_asked() || background_.env.now() >= due) co_return;
    (void)co_await wake_.wait_until(due);
  }
}

// Begins at a random place and goes round, so that a node which never stays up for a whole pass still checks
// everything in time.
Task<void> Scrubber::pass() {
  status_.running = true;
  const std::vector<store::OpenSegment> journal = journal_.segments();
  std::vector<ScrubFile> files;
  if (files_ && !CFS_MUTANT(data_scrub_skips_logs)) files = files_();
  status_.pass_bytes = status_.pass_total = 0;
  for (const ScrubFile& file : files) status_.pass_total += file.bytes;
  for (const store::OpenSegment& held : journal) status_.pass_total += held.length;
  const std::optional<store::ShardKey> start = co_await count_shards();
  for (const ScrubFile& file : files) {
    if (!co_await turn(file.bytes)) co_return;
    co_await check(file);
  }
  for (const store::OpenSegment& held : journal) {
    if (!co_await turn(held.length)) co_return;
    co_await check(held);
  }
  if (start && !co_await check_shards(start, std::nullopt)) co_return;
  if (start && !co_await check_shards(std::nullopt, start)) co_return;
  status_.running = false;
  status_.last_complete = background_.env.wall_now().ns / 1'000'000'000;
}

// Adds the shards to the total of the pass, and returns a random one.
Task<std::optional<store::ShardKey>> Scrubber::count_shards() {
  std::optional<store::ShardKey> chosen, after;
  for (u64 seen = 0; !background_.stopping;) {
    co_await store::warm_strip_list(background_.env, shards_, after, kScrubPage);
    const std::vector<store::ShardInfo> page = shards_.list(after, kScrubPage);
    if (page.empty()) break;
    for (const store::ShardInfo& shard : page) status_.pass_total += shard.length;
    seen += page.size();
    if (const u64 draw = background_.env.random().between(0, seen - 1); draw < page.size())
      chosen = page[draw].key;
    if (page.size() < kScrubPage) break;
    after = page.back().key;
    co_await background_.env.executor().sleep(1ms);
  }
  co_return chosen;
}

// Checks the shards after one key, up to and including another. Returns false if this pass must end.
Task<bool> Scrubber::check_shards(std::optional<store::ShardKey> after, std::optional<store::ShardKey> last) {
  for (;;) {
    co_await store::warm_strip_list(background_.env, shards_, after, kScrubPage);
    std::vector<store::ShardInfo> page = shards_.list(after, kScrubPage);
    std::erase_if(page, [&last](const store::ShardInfo& shard) { return last && shard.key > *last; });
    for (auto next = page.begin(); next != page.end();) {
      std::vector<Task<void>> checks;
      u64 bytes = 0;
      for (; next != page.end() && checks.size() < background_.budget.scrubs; ++next) {
        bytes += next->length;
        checks.push_back(check(*next));
      }
      if (!co_await turn(bytes)) co_return false;
      co_await runtime::join_all(background_.env.executor(), std::move(checks));
      status_.pass_total = std::max(status_.pass_total, status_.pass_bytes);  // new shards count too
    }
    if (page.size() < kScrubPage) co_return true;
    after = page.back().key;
  }
}

// Waits before `bytes` are read. Returns false if this pass must end.
Task<bool> Scrubber::turn(u64 bytes) {
  // The pauses of a pass add up to at most half of the interval. The rest is left for the reads themselves.
  const u64 needed = 2 * status_.pass_total / static_cast<u64>(std::max<i64>(every_ / 1s, 1));
  const u64 rate = std::max(needed, background_.throttle.busy() ? kScrubBusyRate : kScrubIdleRate);
  if (hurry_)
    co_await background_.throttle.pay(bytes);
  else
    co_await wait(runtime::Pacer::time_for(bytes, rate));
  co_return !background_.stopping && !is_asked();
}

Task<void> Scrubber::wait(runtime::Duration time) {
  const runtime::Instant until = background_.env.now() + time;
  while (!background_.stopping && !is_asked() && background_.env.now() < until)
    (void)co_await wake_.wait_until(until);
}

void Scrubber::begin_now() {
  asked_ = status_.pass + 1;
  wake();
}

// Damage here does no harm while another journal is good: sealing refuses this copy and takes the other one.
Task<void> Scrubber::check(store::OpenSegment held) {
  if (CFS_MUTANT(data_scrub_skips_journals) || held.length == 0) co_return;
  const Result<Buffer> bytes = co_await journal_.read(held.segment, 0, held.length).result();
  note_verified(held.length);
  if (bytes || bytes.error().code != Errc::corrupt || !bad_journals_.insert(held.segment).second) co_return;
  CFS_PROBE(data_scrub_found_journal, "scrubbing finds damage in a journal");
  ++status_.found;
  log::warn("data", "this node's journal copy of a segment is damaged; it will be sealed from the other",
            {log::kv("segment", held.segment), log::kv("error", bytes.error().to_string())});
}

Task<void> Scrubber::check(store::ShardInfo shard) {
  co_await store::warm_strip_rows(background_.env, shards_, std::vector(1, shard.key));
  const Result<void> checked = co_await shards_.verify(shard.key).result();
  note_verified(shard.length);
  // The shard was removed meanwhile, or could not be read now.
  if (checked || checked.error().code == Errc::cancelled || !shards_.contains(shard.key)) co_return;
  BadShard& bad = bad_shards_.try_emplace(shard.key, BadShard{background_.env.now()}).first->second;
  if (std::exchange(bad.counted, true)) co_return;
  CFS_PROBE(data_scrub_found_shard, "scrubbing finds a damaged shard");
  ++status_.found;
  if (!CFS_MUTANT(data_scrub_repairs_nothing)) strips_.bad().add(shard.key, checked.error());
}

Task<void> Scrubber::check(ScrubFile file) {
  const Result<void> checked = co_await file.verify().result();
  note_verified(file.bytes);
  if (checked || checked.error().code == Errc::cancelled || checked.error().code == Errc::not_found)
    co_return;
  if (!bad_files_.try_emplace(file.name, file).second) co_return;
  CFS_PROBE(data_scrub_found_file, "scrubbing finds damage in a log, the superblock or a metadata table");
  ++status_.found;
  log::warn("data", "a file of this node does not check", {log::kv("error", checked.error().to_string())});
}

// Checks whether the owners have repaired them.
Task<void> Scrubber::look_again_at_files() {
  if (bad_files_.empty() || background_.env.now() < look_again_at_) co_return;
  look_again_at_ = background_.env.now() + kLookAgain;
  const std::map<std::string, ScrubFile> bad = bad_files_;
  for (const auto& [name, file] : bad) {
    const Result<void> checked = co_await file.verify().result();
    if (checked || checked.error().code == Errc::not_found) status_.repaired += bad_files_.erase(name);
  }
}

void Scrubber::note_verified(u64 bytes) {
  status_.pass_bytes += bytes;
  status_.verified_bytes += bytes;
}

// Counts damage that is over. When a segment was repaired, its old shard was removed here or written again;
// when it was sealed, its journal copy was dropped. A shard that is merely gone, as with a failed disk, is
// repaired only once its segment does without it.
void Scrubber::settle() {
  std::erase_if(bad_shards_, [this](const auto& bad) {
    const bool is_missed =
        bad.second.counted && !bad.second.unneeded && !CFS_MUTANT(data_scrub_takes_loss_for_repair);
    const bool is_over = !strips_.bad().contains(bad.first) || (!shards_.contains(bad.first) && !is_missed);
    if (is_over && bad.second.counted) ++status_.repaired;
    return is_over;
  });
  if (bad_journals_.empty()) return;
  std::set<SegmentId> held;
  for (const store::OpenSegment& segment : journal_.segments()) held.insert(segment.segment);
  status_.repaired += std::erase_if(bad_journals_, [&](SegmentId id) { return !held.contains(id); });
}

Task<void> Scrubber::report() {
  // Background readers do not report the damage that they meet, and a client may die before it does.
  for (const store::ShardKey key : strips_.bad().within())
    bad_shards_.try_emplace(key, BadShard{background_.env.now()});
  settle();
  co_await look_again_at_files();
  std::vector<store::ShardKey> due;
  for (auto& [key, bad] : bad_shards_)
    if (bad.report_at <= background_.env.now()) {
      due.push_back(key);
      bad.report_at = background_.env.now() + kReportDamageAgain;
    }
  for (const store::ShardKey& key : due) {
    const ReportBadCopy bad{key.segment, key.generation, key.index, false};
    const auto reply = co_await background_.router.call(shard_of(key.segment), bad).result();
    if (background_.stopping) co_return;
    const auto found = bad_shards_.find(key);
    if (!reply || found == bad_shards_.end() || CFS_MUTANT(data_scrub_keeps_leftovers)) continue;
    // A repair writes shards before the table has them. So do not remove the shard at the first such answer.
    const bool was_unneeded = std::exchange(found->second.unneeded, !reply->needed);
    if (reply->needed || !was_unneeded) continue;
    CFS_PROBE(data_scrub_removed_leftover, "scrubbing finds damage in a shard that nothing refers to");
    log::info("data", "nothing refers to the damaged shard: it is removed",
              {log::kv("segment", key.segment), log::kv("shard", key.index)});
    runtime::report_outcome("scrub", co_await strips_.remove(key).result());
  }
}

ScrubReply Scrubber::status() {
  settle();
  ScrubReply now = status_;
  if (is_asked()) {
    now.running = true;
    now.pass = asked_;
    now.pass_bytes = 0;
  }
  return now;
}

}  // namespace claudefs::data
