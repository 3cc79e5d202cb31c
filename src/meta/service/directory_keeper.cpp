#include "meta/service/directory_keeper.h"

#include <algorithm>

#include "base/log.h"
#include "base/probe.h"
#include "meta/bulk_recall.h"
#include "meta/detail/fragments.h"
#include "meta/detail/keys.h"
#include "meta/detail/namespace.h"
#include "meta/detail/suspension.h"
#include "meta/hlc.h"
#include "meta/image_ids.h"
#include "meta/level.h"
#include "meta/names.h"
#include "meta/replay.h"
#include "meta/warming.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;
using runtime::Task;
constexpr runtime::Duration kEvery = 1s;
constexpr u64 kBytesMoved = 1_MiB;  // the size of one move, roughly: it is one message and one log entry
// Changes a second; a fragment with more is not merged, however small it is.
constexpr u64 kBusyFragment = 50;
constexpr std::size_t kMergesAtOnce = 4;
// A client takes a directory after one change for each 256 entries (client/detail/delegation/policy.cpp).
// The leader waits for eight times as many changes.
constexpr u64 kEntriesPerChange = 32;

// A cookie in the range behind which about `last` of its entries lie: cookies are hashes, so they are spread
// evenly.
u64 cookie_before_last(const FragmentRecord& range, u64 entries, u64 last) {
  if (entries <= last) return range.first;
  const u64 end = range.end == 0 ? u64{1} << 63 : range.end;
  const double part = static_cast<double>(last) / static_cast<double>(entries);
  return end - static_cast<u64>(static_cast<double>(end - range.first) * part);
}

// The cookie at which the upper half of the entries begins, or a later one if half is too much for one move.
// 0 if there is none.
u64 middle_of(const ReadContext& state, const Inode& directory, const FragmentRecord& range, u64 seen_most) {
  struct Row {
    u64 base, bytes;
  };
  std::vector<Row> rows;
  u64 above = 0;
  // The leader does nothing else meanwhile, so it looks only at the last entries of a large range.
  const u64 from = cookie_before_last(range, directory.size, seen_most);
  const bool sees_all = from == range.first;
  const std::string prefix = dentries_key(directory.id);
  state.scan(prefix, dentry_key(directory.id, from), [&](std::string_view key, std::string_view value) {
    const u64 bytes = value.size() + 16;
    rows.push_back({number_in(key, prefix.size()) / kSlots * kSlots, bytes});
    above += bytes;
    return true;
  });
  const std::size_t lowest = sees_all ? rows.size() / 2 : 0;
  for (std::size_t i = 0; i < rows.size(); ++i) {
    if (i >= lowest && above <= kBytesMoved && (!sees_all || rows[i].base > rows.front().base))
      return rows[i].base;
    above -= rows[i].bytes;
  }
  return 0;
}

u64 find_middle(const ReadContext& state, InodeId directory, u64 seen_most) {
  const Result<Inode> inode = load_directory(state, directory);
  if (!inode) return 0;
  return middle_of(state, *inode, load_fragments(state, directory).value_or(FragmentRecord()), seen_most);
}

void read_fragment_inodes(const ReadContext& state) {
  const std::string table = key_of_table(Table::fragments);
  state.scan(table, table, [&](std::string_view key, std::string_view) {
    (void)load_inode(state, InodeId{number_in(key, table.size())});
    return true;
  });
}

// An unresponsive client may have made files in the fragment. Their ids tie them to its shard.
Task<Result<void>> check_no_replay_needs(ShardService* service, InodeId fragment) {
  constexpr u64 kMergeDelay = 3'600'000;  // milliseconds
  const ReadContext& state = service->machine(fragment.shard())->reader();
  const auto is_delayed = [&] {
    return hlc_after(last_suspension(state), kMergeDelay) > hlc_of(service->env().wall_now());
  };
  if (level_of(state) < kReplayLevel) co_return Result<void>();
  if (!is_delayed())
    co_await service->call_op(fragment.shard(), RequireFile(fragment));  // recalls the leases
  if (is_delayed()) co_return fail(Errc::busy, "a suspended client may return");
  co_return Result<void>();
}

}  // namespace

void DirectoryKeeper::note_changes(ShardId shard, const std::vector<InodeId>& inodes, bool is_load) {
  for (const InodeId inode : inodes) {
    if (!may_be_directory(inode)) continue;
    Counts& counts = changed_[shard][inode];
    ++counts.all;
    if (is_load) ++counts.load;
  }
}

Task<void> DirectoryKeeper::tend(ShardId shard, Term) {
  changed_.erase(shard);
  for (;;) {
    co_await runtime::sleep_until_round(service_.env().executor(), kEvery);
    const Changes changes = std::exchange(changed_[shard], {});
    co_await split_some(shard, changes);
    co_await merge_some(shard, changes);
  }
}

// A client that is alone in a directory is faster with few ranges. So a range stays whole until it has had so
// many changes that such a client would have taken it.
bool DirectoryKeeper::is_too_large(ShardId shard, const Inode& range, u64 changes) {
  if (range.size < policy_.split_at) {
    waited_.erase(range.id);
    return false;
  }
  if (range.size >= policy_.split_held_at) return true;
  u64& waited = waited_[range.id];
  waited = service_.is_held(shard, range.id) ? 0 : waited + changes;
  return waited > range.size / kEntriesPerChange;
}

// Clients lock, change and remove a directory while it is split.
static bool is_race_with_client(Errc code) {
  return code == Errc::busy || code == Errc::conflict || code == Errc::stale || code == Errc::not_found;
}

Task<void> DirectoryKeeper::split_some(ShardId shard, Changes changes) {
  u64 load = 0;
  for (const auto& [inode, count] : changes) load += count.load;
  for (const auto& [id, count] : changes) {
    const Result<Inode> inode = load_directory(service_.machine(shard)->reader(), id);
    if (!inode) {
      waited_.erase(id);
      continue;
    }
    const bool hot =
        count.load >= policy_.hot_changes && count.load * 2 >= load && inode->size >= policy_.hot_from;
    if (!hot && !is_too_large(shard, *inode, count.all)) continue;
    waited_.erase(id);
    if (hot) CFS_PROBE(meta_directory_hot, "a directory is split because it is hot");
    const Result<void> done = co_await split(shard, id).result();
    if (done || !is_race_with_client(done.error().code))
      runtime::report_outcome("directory_split", done, shard);
    changed_[shard].try_emplace(id);  // look again: the split may have failed, or may not be enough
  }
}

Task<Result<void>> DirectoryKeeper::split(ShardId shard, InodeId from) {
  const ReadContext& state = service_.machine(shard)->reader();
  const Inode before = co_await load_directory(state, from);
  const InodeId directory = directory_of(before);
  const bool own = directory == from;  // the directory has the first range itself
  const ReadFragments::Reply known = co_await service_.call_op(directory.shard(), ReadFragments(directory));
  co_await service_.machine(shard)->warm_if_cold(reads_by(find_middle, from, policy_.seen_most));
  const FragmentRecord range = load_fragments(state, from).value_or(FragmentRecord());
  const u64 middle = middle_of(state, before, range, policy_.seen_most);
  if (middle == 0 || known.fragments.size() >= kFragmentsMost) co_return Result<void>();

  const Fragment made = new_fragment(directory, known.fragments, middle);
  SetFragments map{directory, known.fragments, known.fragments};
  map.after.insert(std::ranges::upper_bound(map.after, middle, {}, &Fragment::first), made);
  Coordinator::Move move;
  move.source.push_back(CutEntries{from, middle, range.end, false});
  if (own) move.source.push_back(map);
  move.rest = [own, map, made, end = range.end](FragmentContent content) {
    constexpr u32 kHandedOn = kHasAccessAcl | kHasDefaultAcl | kIsPinned | kChattrFlags;
    Newborn born = std::move(content.like);
    born.inode.id = made.inode;
    born.inode.parent = map.directory;
    born.inode.flags = (born.inode.flags & kHandedOn) | kIsFragment;
    std::vector<Part> parts;
    if (!own) parts.push_back(ExpectCharged{map.directory, born.inode.quota_directory});
    parts.push_back(MakeFragment{std::move(born), made.first, end, std::move(content.entries)});
    if (!own) parts.push_back(map);
    return parts;
  };
  co_await coordinator_.move_entries(shard, std::move(move));
  CFS_PROBE(meta_directory_split, "a directory is split");
  if (policy_.figures) ++policy_.figures->splits;
  log::info("meta", "a directory is split",
            {log::kv("directory", directory), log::kv("fragments", map.after.size() + 1),
             log::kv("from_shard", shard), log::kv("to_shard", made.inode.shard())});
  co_return Result<void>();
}

// Puts the new fragment into the shard that has the fewest of this directory.
Fragment DirectoryKeeper::new_fragment(InodeId directory, const FragmentMap& map, u64 first) {
  std::vector<u32> used(service_.shard_count());
  ++used[directory.shard().value];
  for (const Fragment& fragment : map) ++used[fragment.inode.shard().value];
  std::size_t shard = directory.shard().value;
  for (std::size_t step = 1; step <= used.size(); ++step) {
    const std::size_t other = (directory.shard().value + step) % used.size();
    if (used[other] < used[shard]) shard = other;
  }
  const u64 stamp = hlc_of(service_.env().wall_now()).value ^ service_.env().random().next();
  const u64 hash = hash_of_name(fmt::format("{:x} {:x}", directory, first), stamp);
  return {first,
          InodeId::make(directory.site(), ShardId{static_cast<u16>(shard)}, u64{1} << 43 | hash >> 21)};
}

std::vector<InodeId> DirectoryKeeper::quiet_and_small(ShardId shard, const Changes& changes) {
  std::vector<InodeId> out;
  const runtime::Instant now = service_.env().now();
  const ReadContext& state = service_.machine(shard)->reader();
  const std::string table = key_of_table(Table::fragments);
  state.scan(table, table, [&](std::string_view key, std::string_view) {
    const InodeId id{number_in(key, table.size())};
    const Result<Inode> inode = load_inode(state, id);
    if (!inode || !is_fragment(*inode) || is_image(inode->volume)) return true;
    const auto count = changes.find(id);
    const bool busy = count != changes.end() && count->second.load >= kBusyFragment;
    if (busy || inode->size >= policy_.merge_below)
      quiet_since_.erase(id);
    else if (now - quiet_since_.try_emplace(id, now).first->second >= policy_.quiet_for)
      out.push_back(id);
    return out.size() < kMergesAtOnce;
  });
  return out;
}

Task<void> DirectoryKeeper::merge_some(ShardId shard, Changes changes) {
  co_await service_.machine(shard)->warm_if_cold(read_fragment_inodes);
  for (const InodeId fragment : quiet_and_small(shard, changes)) {
    const Result<void> done = co_await merge(shard, fragment).result();
    // If it failed, the neighbour is too large or something was in the way: wait before the next try.
    if (done)
      quiet_since_.erase(fragment);
    else
      quiet_since_[fragment] = service_.env().now();
  }
}

Task<Result<void>> DirectoryKeeper::merge(ShardId shard, InodeId fragment) {
  const Inode inode = co_await load_directory(service_.machine(shard)->reader(), fragment);
  const ReadFragments::Reply known =
      co_await service_.call_op(inode.parent.shard(), ReadFragments(inode.parent));
  const auto at = std::ranges::find(known.fragments, fragment, &Fragment::inode);
  if (at == known.fragments.end()) co_return fail(Errc::stale);
  const bool first = at == known.fragments.begin();
  const InodeId before = first ? inode.parent : (at - 1)->inode;
  u64 entries = inode.size + known.inode.size;
  if (!first) {
    const InodeReply there = co_await service_.call_op(before.shard(), GetAttributes(before));
    entries = inode.size + there.inode.size;
  }
  if (entries >= policy_.merge_below) co_return fail(Errc::busy, "together they are too many");
  co_await check_no_replay_needs(&service_, fragment);
  const u64 begin = at->first;
  const u64 end = at + 1 == known.fragments.end() ? 0 : (at + 1)->first;
  SetFragments map{inode.parent, known.fragments, known.fragments};
  map.after.erase(map.after.begin() + (at - known.fragments.begin()));
  Coordinator::Move move;
  move.source.push_back(CutEntries{fragment, begin, end, false});
  move.rest = [before, begin, end, map](FragmentContent content) {
    std::vector<Part> parts;
    parts.push_back(ExpectCharged{map.directory, content.like.inode.quota_directory});
    parts.push_back(TakeEntries{before, begin, end, std::move(content)});
    parts.push_back(map);
    return parts;
  };
  co_await coordinator_.move_entries(shard, std::move(move));
  CFS_PROBE(meta_fragments_merged, "two ranges of a directory come together");
  if (policy_.figures) ++policy_.figures->merges;
  log::info("meta", "fragments of a directory come together",
            {log::kv("directory", inode.parent), log::kv("fragments", map.after.size() + 1)});
  co_return Result<void>();
}

}  // namespace claudefs::meta
