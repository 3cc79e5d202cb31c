#include "data/detail/tier/blob_checker.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kCheckLook = 10s;
constexpr runtime::Duration kCheckRetry = 1min;
constexpr u64 kRoundsForAll = u64{14} * 24;  // as often as flash is scrubbed

// Rounds are counted by the clock, so a new leader goes on where the last one was.
Task<void> BlobChecker::run(ShardId shard) {
  const auto round_now = [this] {
    return static_cast<u64>(background_.env.wall_now().ns / store_.pace.check_round.count());
  };
  u64 done = round_now();
  std::weak_ptr<objects::ObjectStore> checked_in;
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), kCheckLook);
    const std::shared_ptr<objects::ObjectStore> objects = store_.of(background_, shard);
    const u64 round = round_now();
    if (objects == nullptr || (round == done && checked_in.lock() == objects)) continue;
    const Result<void> checked =
        co_await check(shard, round == done ? std::nullopt : std::optional(round)).result();
    if (checked) {
      done = round;
      checked_in = objects;
      continue;
    }
    log::debug("tier", "objects cannot be checked now; it will be tried again",
               {log::kv("shard", shard), log::kv("error", checked.error().to_string())});
    co_await background_.env.executor().sleep(kCheckRetry);
  }
}

// A store seldom loses one object alone. So after a loss this asks for all objects that flash can replace. It
// begins with the oldest: that finds a store that was emptied, and goes on where another leader has ended.
Task<Result<void>> BlobChecker::check(ShardId shard, std::optional<u64> round) {
  std::optional<BlobContents> blobs = co_await find_blob_contents(&background_, shard);
  if (!blobs) co_return fail(Errc::unavailable, "the shard has moved away");
  bool is_first = true, asks_all = false;
  for (auto& [blob, inside] : *blobs) {
    const bool on_flash = std::ranges::any_of(
        inside, [](const StoredSegment& one) { return one.record.state == SegmentState::sealed; });
    const bool has_turn = round && blob.value % kRoundsForAll == *round % kRoundsForAll;
    const bool is_asked = has_turn || (on_flash && (is_first || asks_all));
    is_first = is_first && !on_flash;
    if (!is_asked || background_.stopping) continue;
    if (co_await confirm_object(&background_, shard, blob, std::move(inside))) continue;
    CFS_PROBE(data_lost_object_found, "a lost object is found before anybody needs it");
    asks_all = !CFS_MUTANT(data_one_loss_at_a_time, "data: after a lost object nobody asks for the others");
  }
  co_return Result<void>();
}

}  // namespace claudefs::data
