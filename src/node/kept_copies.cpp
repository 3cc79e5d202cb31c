#include "node/kept_copies.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::node {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

constexpr std::size_t kLeast = 2;

u64 milliseconds_of(meta::Hlc at) { return at.value >> meta::kHlcCounterBits; }

// Of each span of that length, counted from 1970, the first copy stays.
u64 span_of(runtime::Duration age) {
  const runtime::Duration out = age <= 1h ? 10min : age <= 24h ? 1h : 24h;
  return static_cast<u64>(out / 1ms);
}

Task<Result<std::set<CopyObject>>> objects_of_first_readable(CopyStore objects, std::vector<u64> numbers) {
  for (const u64 number : numbers)
    if (const std::optional<MetadataCopy> copy = co_await objects.find_copy(number))
      co_return objects_of(*copy);
  co_return std::set<CopyObject>();
}

}  // namespace

const KeptCopy* newest_complete(const std::vector<KeptCopy>& kept) {
  const auto found =
      std::find_if(kept.rbegin(), kept.rend(), [](const KeptCopy& copy) { return copy.is_complete(); });
  return found == kept.rend() ? nullptr : &*found;
}

std::vector<KeptCopy> take_surplus(std::vector<KeptCopy>& kept, meta::Hlc now, runtime::Duration keep,
                                   u64 pinned_below) {
  std::vector<KeptCopy> stay, go;
  const KeptCopy* const complete = newest_complete(kept);
  for (std::size_t i = 0; i < kept.size(); ++i) {
    const KeptCopy& copy = kept[i];
    const u64 at = milliseconds_of(copy.at);
    // A clock that was set back makes no copy old.
    const runtime::Duration age = std::chrono::milliseconds(milliseconds_of(std::max(now, copy.at)) - at);
    const u64 span = span_of(age);
    const bool is_first = stay.empty() || milliseconds_of(stay.back().at) / span != at / span;
    const bool is_exempt = i + kLeast >= kept.size() || copy.number < pinned_below || &copy == complete;
    (is_exempt || (age <= keep && is_first) ? stay : go).push_back(copy);
  }
  kept = std::move(stay);
  return go;
}

void expire_backups(CopiesRecord& backups, meta::Hlc now, runtime::Duration keep) {
  const bool is_recent = now <= meta::hlc_after(backups.restored_at, static_cast<u64>(keep / 1ms));
  const u64 own = first_of_generation(generation_of(backups.begun));
  for (const KeptCopy& old : take_surplus(backups.kept, now, keep, is_recent ? own : 0))
    backups.going.push_back(old);
}

Task<Result<void>> remove_copy(CopyStore objects, u64 number, std::vector<u64> others) {
  const std::optional<MetadataCopy> copy = co_await objects.find_copy(number);
  if (!copy) co_return Result<void>();  // an earlier call has done it
  std::set<CopyObject> gone = objects_of(*copy);
  std::ranges::sort(others);
  const auto [first, last] = std::ranges::equal_range(others, number);
  const std::vector<std::vector<u64>> sides{{std::make_reverse_iterator(first), others.rend()},
                                            {last, others.end()}};
  for (const std::vector<u64>& side : sides) {
    const std::set<CopyObject> shared = co_await objects_of_first_readable(objects, side);
    if (CFS_MUTANT(node_copy_takes_shared_objects)) continue;
    for (const CopyObject& object : shared) gone.erase(object);
  }
  gone.erase(description_of(number));
  for (const CopyObject& object : gone) co_await objects.remove(object);
  co_return co_await objects.remove(description_of(number)).result();  // the last one: it names the others
}

// Objects of a shard are numbered without a gap, so one that is missing is the end.
Task<Result<void>> remove_unfinished_copy(CopyStore objects, u64 number, u16 shards,
                                          std::set<CopyObject> kept) {
  for (const CopyObject& object : {description_of(number), small_parts_of(number)})
    if (!kept.contains(object)) co_await objects.remove(object);
  std::vector<CopyObject> next;
  for (ShardId shard{}; shard.value < shards; ++shard.value)
    if (!kept.contains({number, shard, 0})) next.push_back({number, shard, 0});
  while (!next.empty()) {
    next = co_await objects.existing(next);
    for (CopyObject& object : next) {
      co_await objects.remove(object);
      ++object.object;
    }
  }
  co_return Result<void>();
}

}  // namespace claudefs::node
