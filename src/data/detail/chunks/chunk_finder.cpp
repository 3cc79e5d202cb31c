#include "data/detail/chunks/chunk_finder.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "cluster/ask_shards.h"
#include "data/brief_pins.h"
#include "data/detail/index/hooks.h"
#include "data/detail/index/lost_chunks.h"
#include "data/detail/segments/direct_writer.h"
#include "meta/data_path.h"
#include "runtime/backoff.h"

namespace claudefs::data {

using runtime::Task;

constexpr u64 kBytesPerHome = 1_GiB;
constexpr std::size_t kMaxHooksPerSearch = 2;
constexpr std::size_t kMaxRecentHomes = 4;
constexpr u32 kMaxHomeMisses = 16;
constexpr runtime::Duration kLostHomesAge = std::chrono::seconds(2);
// New chunks join a home that has one in so many of their neighbours, so that versions of a file share it.
constexpr std::size_t kJoinShare = 4;

static bool is_indexed(const ChunkPlace& place) { return place.found || is_marked_lost(place); }

// By the order of their stems, so that batches that only overlap are likely to choose the same.
static std::vector<codec::ChunkHash> choose_hooks(const std::vector<codec::ChunkHash>& hashes,
                                                  Source source) {
  std::vector<codec::ChunkHash> hooks;
  std::ranges::copy_if(hashes, std::back_inserter(hooks), is_hook);
  if (hooks.empty() && source == Source::large_file && hashes.size() >= kMinChunksForHook)
    hooks.push_back(std::ranges::min(hashes));
  std::ranges::sort(hooks);
  hooks.resize(std::min(hooks.size(), kMaxHooksPerSearch));
  return hooks;
}

struct ChunkFinder::Search {
  std::vector<codec::ChunkHash> hashes;
  std::vector<std::optional<Chunk>> indexed;  // for each hash
  std::map<Home, std::size_t> hits;           // has every home that was asked
  Hlc valid_until{~u64{0}};
  Home joined;  // another writer's, which is storing the same content
  bool briefly = false;
};

template <class Pin>
static Task<Result<std::map<ShardId, ChunkPlaces>>> send_pins(
    runtime::Env& env, cluster::Router& router, std::map<ShardId, std::vector<codec::ChunkHash>> names) {
  std::map<ShardId, Pin> pins;
  for (auto& [shard, its] : names) pins[shard].hashes = std::move(its);
  return cluster::ask_shards(env, router, std::move(pins));
}

bool ChunkFinder::uses_homes() const { return router_.map().min_client_level >= meta::kDataPathLevel; }

ChunkFinder::Home ChunkFinder::home_for(Source source) {
  if (source != Source::large_file || !uses_homes()) return std::nullopt;
  CFS_PROBE(data_home_chosen, "a writer names chunks by a home");
  const std::lock_guard lock(homes_.lock_);
  if (!homes_.own_) homes_.own_ = ShardId{static_cast<u16>(env_.random().next() % router_.shard_count())};
  return homes_.own_;
}

codec::ChunkHash ChunkFinder::name_in(Home home, const codec::ChunkHash& hash) const {
  return home ? codec::homed_name(hash, home->value, router_.shard_count()) : hash;
}

codec::ChunkHash ChunkFinder::name_unique(const codec::ChunkHash& hash, Source source) {
  return name_in(home_for(source), hash);
}

void ChunkFinder::note_stored(u64 bytes) {
  const std::lock_guard lock(homes_.lock_);
  homes_.own_bytes_ += bytes;
  if (homes_.own_ && homes_.own_bytes_ < kBytesPerHome) return;
  // Its last hooks are still on their way.
  if (homes_.own_) homes_.remember(std::exchange(homes_.own_, std::nullopt));
  homes_.own_bytes_ = 0;
}

// `cluster min-client any` waits longer than this map may be old before it looks for stored data. So it sees
// these chunks, or this sees its change.
Task<Result<bool>> ChunkFinder::confirm_homes() {
  const runtime::Instant deadline = env_.now() + kWriteTimeLimit;
  runtime::Backoff backoff(std::chrono::milliseconds(50), std::chrono::seconds(1));
  while (uses_homes() && !CFS_MUTANT(data_homes_by_stale_map)) {
    const runtime::Instant asked = env_.now();
    if (confirmed_ && asked - *confirmed_ <= meta::kHomesConfirmedWithin) break;
    Result<void> refreshed = co_await router_.refresh().result();
    if (refreshed) {
      confirmed_ = asked;
      break;
    }
    if (!is_retryable(refreshed.error().code) || env_.now() >= deadline)
      co_return fail(std::move(refreshed.error()));
    co_await env_.executor().sleep(backoff.next());
  }
  co_return uses_homes();
}

// There is no lookup before the pin: if no chunk is found, the pin costs no more.
Task<Result<void>> ChunkFinder::pin_in(Home home, std::shared_ptr<Search> search) {
  if (!search->hits.try_emplace(home, 0).second) co_return Result<void>();
  std::map<ShardId, std::vector<codec::ChunkHash>> names;
  std::map<ShardId, std::vector<std::size_t>> members;
  for (std::size_t i = 0; i < search->hashes.size(); ++i) {
    const codec::ChunkHash name = name_in(home, search->hashes[i]);
    const ShardId shard = meta::shard_of_chunk(name, router_.shard_count());
    names[shard].push_back(name);
    members[shard].push_back(i);
  }
  const auto send = search->briefly ? send_pins<PinChunksBriefly> : send_pins<PinChunks>;
  for (const auto& [shard, reply] : co_await send(env_, router_, std::move(names))) {
    const std::vector<std::size_t>& asked = members.at(shard);
    if (reply.places.size() != asked.size())
      co_return fail(Errc::corrupt, fmt::format("shard {} answered for another number of chunks", shard));
    search->valid_until = std::min(search->valid_until, reply.valid_until);
    for (std::size_t n = 0; n < asked.size(); ++n) {
      if (!is_indexed(reply.places[n])) continue;
      ++search->hits[home];
      // A lost chunk comes first, because storing it again repairs the files that refer to it.
      std::optional<Chunk>& chunk = search->indexed[asked[n]];
      if (!chunk || is_marked_lost(reply.places[n]))
        chunk = {name_in(home, search->hashes[asked[n]]), reply.places[n]};
    }
  }
  co_return Result<void>();
}

Task<Result<void>> ChunkFinder::follow_hook(codec::ChunkHash hash, Home claim,
                                            std::shared_ptr<Search> search) {
  const ShardId shard = meta::shard_of_chunk(hash, router_.shard_count());
  const FindHome::Reply reply = co_await router_.call(shard, FindHome{hash, claim});
  if (reply.claimed && reply.claimed != claim && reply.claimed->value < router_.shard_count()) {
    CFS_PROBE(data_home_joined, "a writer joins the home of another that stores the same content");
    {
      const std::lock_guard lock(homes_.lock_);
      homes_.own_ = search->joined = reply.claimed;
    }
    co_await pin_in(reply.claimed, search);
  }
  if (reply.home && reply.home->value < router_.shard_count()) {
    CFS_PROBE(data_hook_followed, "a hook leads a writer to a home");
    co_await pin_in(reply.home, search);
  }
  if (reply.is_named_by_hash) co_await pin_in(std::nullopt, search);
  co_return Result<void>();
}

Task<Result<void>> ChunkFinder::pin_in_lost_homes(std::shared_ptr<Search> search) {
  {
    const auto lock = co_await asking_.lock();
    if (!lost_homes_asked_ || env_.now() - *lost_homes_asked_ > kLostHomesAge) {
      lost_homes_ = (co_await router_.call(ShardId{0}, ListLostHomes())).homes;
      lost_homes_asked_ = env_.now();
    }
  }
  std::vector<Task<Result<void>>> pins;
  for (const ShardId home : lost_homes_) pins.push_back(pin_in(home, search));
  for (Result<void>& pin : co_await runtime::join_all(env_.executor(), std::move(pins)))
    co_await std::move(pin);
  co_return Result<void>();
}

void ChunkFinder::Homes::remember(Home home) {
  std::erase_if(recent_, [&](const Recent& each) { return each.home == home; });
  recent_.insert(recent_.begin(), {home});
  if (recent_.size() > kMaxRecentHomes) recent_.pop_back();
}

std::vector<ChunkFinder::Home> ChunkFinder::recent_homes() {
  std::vector<Home> homes;
  const std::lock_guard lock(homes_.lock_);
  for (const Homes::Recent& each : homes_.recent_) homes.push_back(each.home);
  return homes;
}

void ChunkFinder::remember_hits(const Search& search, Source source) {
  const std::lock_guard lock(homes_.lock_);
  for (Homes::Recent& each : homes_.recent_) ++each.misses;
  for (const auto& [home, hits] : search.hits) {
    // A search by hash costs a request per chunk, so small files or one common chunk must not keep it going.
    const bool is_stream = source == Source::large_file && hits * kJoinShare >= search.hashes.size();
    if (hits != 0 && (home || is_stream)) homes_.remember(home);
  }
  std::erase_if(homes_.recent_, [](const Homes::Recent& each) { return each.misses > kMaxHomeMisses; });
}

Task<Result<ChunkFinder::Found>> ChunkFinder::find_and_pin(std::vector<codec::ChunkHash> hashes,
                                                           Source source, bool briefly) {
  const auto search = std::make_shared<Search>();
  search->briefly = briefly;
  search->indexed.resize(hashes.size());
  search->hashes = std::move(hashes);
  Home target = home_for(source);
  std::vector<Task<Result<void>>> steps;
  steps.push_back(pin_in(target, search));
  if (uses_homes()) {
    for (const Home& home : recent_homes()) steps.push_back(pin_in(home, search));
    if (source == Source::large_file) steps.push_back(pin_in_lost_homes(search));
    // Only the first hook claims, because two writers could each win one and exchange their homes.
    Home claim = target;
    for (const codec::ChunkHash& hash : choose_hooks(search->hashes, source))
      steps.push_back(follow_hook(hash, std::exchange(claim, std::nullopt), search));
  }
  if (steps.size() == 1)
    co_await std::move(steps.front());
  else
    for (Result<void>& step : co_await runtime::join_all(env_.executor(), std::move(steps)))
      co_await std::move(step);
  remember_hits(*search, source);

  if (search->joined) target = search->joined;
  std::size_t most = 0;
  for (const auto& [home, hits] : search->hits)
    if (source == Source::large_file && home && hits > most && hits * kJoinShare >= search->hashes.size()) {
      target = home;
      most = hits;
    }
  Found found{{}, search->valid_until};
  for (std::size_t i = 0; i < search->hashes.size(); ++i)
    found.chunks.push_back(search->indexed[i].value_or(Chunk{name_in(target, search->hashes[i]), {}}));
  co_return found;
}

}  // namespace claudefs::data
