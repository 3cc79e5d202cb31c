#include "site/detail/sender.h"

#include <fmt/format.h>

#include <ranges>

#include "codec/naming_key.h"
#include "meta/hlc.h"
#include "site/detail/unfinished.h"
#include "site/detail/window.h"

namespace claudefs::site {
namespace {

constexpr u64 kMaxClockSkewMs = 60'000, kSettleMs = 2500, kSettlingSize = 256 << 10;
// With one more object of the largest size, a reply stays below the link's limit.
constexpr std::size_t kMaxOfferBytes = 16 << 20, kMaxRequestedBytes = 28 << 20;

u64 milliseconds_between(Hlc from, Hlc to) {
  return to > from ? (to.value - from.value) >> meta::kHlcCounterBits : 0;
}

}  // namespace

Task<Result<void>> Sender::requeue(std::vector<ObjectId> ids) {
  const std::set<ObjectId> wanted(ids.begin(), ids.end());
  std::map<ShardId, meta::StoreRecords> changes;
  for (const auto& [id, row] : co_await replica_.query<meta::ReadRecords>(wanted))
    if (const meta::LocalId local = parse_value<Record>(row).local; local != meta::LocalId{})
      changes[local.inode.shard()].bindings.push_back({local, std::nullopt, true});
  co_return co_await replica_.store(std::move(changes)).result();
}

// A deleted file counts towards its quotas while it is held.
Task<Result<void>> Sender::release_all_but(std::vector<InodeId> reading) {
  std::erase_if(reading, [&](InodeId inode) { return inode.shard().value >= replica_.shard_count; });
  std::vector<InodeId> released;
  being_read_ = std::set(reading.begin(), reading.end());
  for (const InodeId inode : std::exchange(state_.held, being_read_))
    if (std::ranges::none_of(replica_.pairs,
                             [&](const auto& pair) { return pair.second->held.contains(inode); }))
      released.push_back(inode);
  return replica_.hold({}, std::move(released));
}

Hlc Sender::queued_since(const meta::QueueEntry& entry) const {
  const auto earlier = passed_over_.find(entry.local);
  return earlier == passed_over_.end() ? entry.at : earlier->second;
}

Task<Result<Sender::Queued>> Sender::read_queues(Pull::Reply* reply, runtime::Duration wait) {
  std::vector<u64>& cursor = reply->next.shards;
  std::vector<ShardId> behind;
  for (const runtime::Instant deadline = replica_.env.now() + wait;;
       co_await replica_.env.executor().sleep(replica_.env.now() - last_change_ < 10s ? 200ms : 1000ms)) {
    const std::vector<u64> ends = co_await replica_.queue_ends();
    for (u16 shard = 0; shard < replica_.shard_count; ++shard)
      if (ends[shard] != cursor[shard]) behind.emplace_back(shard);
    if (!behind.empty() || replica_.env.now() >= deadline) break;
  }
  std::vector<Task<Result<meta::ReadQueue::Reply>>> calls;
  for (const ShardId shard : behind) {
    const auto share = static_cast<u32>(std::max<std::size_t>(1, kMaxBatch / behind.size()));
    calls.push_back(
        replica_.router.call(shard, meta::ReadQueue{replica_.volume.id, cursor[shard.value], share}));
  }
  Queued queued;
  auto shard = behind.begin();
  for (auto& result : co_await runtime::join_all(replica_.env.executor(), std::move(calls))) {
    const meta::ReadQueue::Reply page = co_await std::move(result);
    u64& position = cursor[(shard++)->value];
    position = position > page.end ? 0 : page.through;  // the shard has lost the end of its log
    reply->rest.pending += page.end - position;
    last_change_ = replica_.env.now();
    for (const meta::QueueEntry& entry : page.entries) {
      const Hlc since = queued[entry.local] = queued_since(entry);
      reply->rest.lag_ms = std::max(reply->rest.lag_ms, milliseconds_between(since, replica_.now()));
    }
  }
  if (queued.empty()) {
    passed_over_.clear();
    too_large_.clear();
  }
  co_return queued;
}

Offer Sender::offer_of(const View::Node& node) const {
  const meta::Inode& inode = node.state.inode;
  Offer offer{node.record.object, {inode.id, inode.data_version}, node.state.data};
  state_.pair.ids.translate(offer.object, IdMap::To::remote);
  // A small file is committed whole when it is closed. A rename or utimes after the last write ends a copy.
  const bool may_grow = inode.size == 0 || (inode.size >= kSettlingSize && inode.changed <= inode.modified);
  const auto& changes = node.state.tracking.changes;
  Hlc committed = field_of(offer.object, kContent).stamp.time;
  if (node.record.source == 0 && changes.contains(meta::Aspect::content))
    committed = changes.at(meta::Aspect::content).at;  // the stamp of a delayed commit is older
  offer.unsettled = may_grow && milliseconds_between(committed, replica_.now()) < kSettleMs;
  return offer;
}

Task<Result<void>> Sender::make_offers(Pull request, Queued queued, Pull::Reply* reply) {
  const auto alone = co_await replica_.mutex.lock();
  meta::SnapshotId snapshot;
  if (request.from_snapshot) {
    snapshot = (co_await replica_.take_snapshot(std::string(kSnapshotPrefix))).ref.id;
    snapshots_[snapshot] = replica_.env.now();
  }
  View view(replica_, true, snapshot);
  view.is_for_older_site = !request.takes_large;
  co_await view.add_objects(std::set(request.ids.begin(), request.ids.end()));
  const std::set<Place> unstable =
      co_await view.add_occupants(std::set(request.places.begin(), request.places.end()));
  reply->unstable_places.assign(unstable.begin(), unstable.end());
  reply->unstable.assign(view.unstable.begin(), view.unstable.end());
  std::size_t bytes = 0;
  for (const auto& [id, node] : view.nodes) {
    if (bytes > kMaxRequestedBytes) {
      reply->unstable.push_back(id);
      for (const Place& place : request.places)
        if (node.names.contains(place)) reply->unstable_places.push_back(place);
      continue;
    }
    Offer& offer = reply->offers[id] = offer_of(node);
    if (request.without_data) offer.data.reset();
    bytes += wire::encode(offer).size();
  }
  const auto locals = std::views::keys(queued);
  co_await view.add_inodes(std::set(locals.begin(), locals.end()));
  reply->too_large = view.too_large;
  std::map<ShardId, meta::StoreRecords> again;
  for (const auto& [local, since] : queued) {
    const bool is_too_large = view.too_large_ids.contains(local), is_full = bytes > kMaxOfferBytes;
    if (is_too_large && !request.parked) {
      const WaitingChange& change = view.too_large.at(view.too_large_ids.at(local));
      too_large_ = change.path + ": " + change.reason;
    }
    passed_over_.erase(local);
    if (is_full || (is_too_large ? !request.parked : view.skipped.contains(local))) {
      again[local.inode.shard()].bindings.push_back({local, std::nullopt, true});
      passed_over_[local] = since;
      ++reply->rest.pending;
    }
    if (const auto id = view.ids.find(local);
        id != view.ids.end() && !is_full && !view.skipped.contains(local)) {
      const View::Node& node = view.nodes.at(id->second);
      if (node.record.source != state_.source(request.birth))
        bytes += wire::encode(reply->offers[id->second] = offer_of(node)).size();
    }
  }
  co_await replica_.store(std::move(again));
  std::vector<InodeId> to_be_read;  // even if they are replaced meanwhile
  for (auto& [id, offer] : reply->offers) {
    if (!offer.data && content_of(offer.object).size != 0) to_be_read.push_back(offer.file.inode);
    if (!view.from_snapshot.contains(id)) continue;
    offer.file.snapshot = snapshot;
    offer.unsettled = false;
  }
  if (request.parked) state_.held.insert(to_be_read.begin(), to_be_read.end());
  co_return co_await replica_.hold(std::move(to_be_read)).result();
}

Task<Result<Pull::Reply>> Sender::pull(Pull request) {
  // Before any change gets a stamp from a wrong clock.
  const Hlc now = replica_.now();
  if (const u64 skew = milliseconds_between(std::min(now, request.now), std::max(now, request.now));
      skew > kMaxClockSkewMs)
    co_return fail(Errc::out_of_range,
                   fmt::format("the clock of {} is {} min {} the other site's; correct it with NTP",
                               replica_.author.site, (skew + 30'000) / 60'000,
                               now > request.now ? "ahead of" : "behind"));
  Pull::Reply reply{replica_.node.birth()};
  reply.too_large.emplace();
  reply.is_partial = find_unfinished_copy(replica_, state_.link) != nullptr;
  Queued queued;
  if (request.cursor) {
    const u64 births = derive_id(fmt::format("{} {}", reply.birth, request.birth)).low;
    reply.next = request.cursor->births == births ? *request.cursor : Cursor{births};
    reply.next.shards.resize(replica_.shard_count);
    co_await requeue(request.requeue);
    reported_ = {reply.next, request.progress, request.parked.value_or(0), request.waiting,
                 replica_.env.now()};
    if (reported_.parked == 0) state_.cursors.sent = reply.next;
    if (request.reading) co_await release_all_but(*request.reading);
    // A receiver that has just connected or failed learns at once whether it is up to date.
    const bool may_wait = request.ids.empty() && (request.progress.lag_ms == 0 || request.may_wait);
    queued = co_await read_queues(&reply, may_wait ? 2s : 0s);
    if (!state_.pair.initiates && state_.pair.addresses.empty())
      reply.addresses = node_addresses(replica_.node.map());
  }
  if (state_.pair.paused) co_return fail(Errc::unavailable, kPausedThere);
  if (!queued.empty() || !request.ids.empty() || !request.places.empty())
    co_await make_offers(std::move(request), std::move(queued), &reply);
  co_return reply;
}

Task<Result<ListFiles::Reply>> Sender::list_files(ListFiles request, bool is_remote) {
  Replica::Listing listing{{{"", replica_.volume.root}}};
  if (request.directory != InodeId{})
    listing = co_await replica_.list(request.directory, request.cookie, 512);
  std::set<meta::LocalId> locals;
  for (const meta::Dentry& entry : listing.entries) locals.insert({entry.inode});
  const auto states = co_await replica_.query<meta::ReadInodeStates>(std::move(locals), true);
  ListFiles::Reply reply{{}, listing.next};
  for (const meta::Dentry& each : listing.entries) {
    const meta::InodeState& state = states.at({each.inode});
    ListFiles::Entry& entry =
        reply.entries[each.name] = {{each.inode, state.inode.data_version}, {}, state.inode.nlink};
    if (state.inode.nlink == 0 || state.unstable) continue;
    for (auto& [key, value] : values_of(state)) entry.object[key].value = std::move(value);
    if (is_remote) state_.pair.ids.translate(entry.object, IdMap::To::remote);
    if (state.data) entry.checksum = codec::hash_with({}, *state.data);
  }
  co_return reply;
}

template <class M>
Task<Result<Buffer>> Sender::read_content(Buffer body) {
  const M request = co_await wire::decode<M>(body);
  const meta::SnapshotId snapshot = request.file.snapshot;
  const bool is_for_point = snapshot != meta::SnapshotId{} && !snapshots_.contains(snapshot);
  if (is_for_point && !co_await points_.keeps(snapshot))
    co_return fail(Errc::conflict, "its snapshot has expired");
  if (snapshots_.contains(snapshot)) snapshots_[snapshot] = replica_.env.now();
  const typename M::Reply reply = co_await answer(&replica_, request);
  if (!is_for_point) being_read_.insert(request.file.inode);
  co_return wire::encode(reply);
}

Task<Result<Buffer>> Sender::serve(u16 method, Buffer body, bool is_remote) {
  if (method == GetBacklog::kMethod) co_return wire::encode(co_await progress());
  if (method == Checksum::kMethod) co_return co_await read_content<Checksum>(body).result();
  if (method == ListFiles::kMethod)
    co_return wire::encode(co_await list_files(co_await wire::decode<ListFiles>(body), is_remote));
  if (method == meta::FindUnfinishedFiles::kKind)
    co_return wire::encode(
        co_await find_unfinished(&replica_, co_await wire::decode<meta::FindUnfinishedFiles>(body)));
  if (state_.pair.paused) co_return fail(Errc::unavailable, kPausedThere);
  if (method == AskUnfinished::kMethod)
    co_return wire::encode(
        co_await answer(&replica_, state_.link, co_await wire::decode<AskUnfinished>(body)));
  if (method == OfferPoint::kMethod)
    co_return wire::encode(co_await points_.offer(co_await wire::decode<OfferPoint>(body)));
  if (method == ListPointRows::kMethod)
    co_return wire::encode(co_await points_.list_rows(co_await wire::decode<ListPointRows>(body)));
  if (method == ListPointWindows::kMethod)
    co_return wire::encode(co_await points_.list_windows(co_await wire::decode<ListPointWindows>(body)));
  if (method == ListPieces::kMethod) co_return co_await read_content<ListPieces>(body).result();
  if (method == ReadPieces::kMethod) co_return co_await read_content<ReadPieces>(body).result();
  co_return wire::encode(co_await pull(co_await wire::decode<Pull>(body)));
}

Task<Result<void>> Sender::maintain() {
  const std::set<InodeId> read = std::exchange(being_read_, {});
  co_await replica_.hold(std::vector(read.begin(), read.end()));
  meta::DeleteSnapshots unused{replica_.volume.id};
  for (const auto& [id, used] : snapshots_)
    if (replica_.env.now() - used > 2min) unused.ids.push_back(id);
  if (!unused.ids.empty()) co_await replica_.router.call(ShardId{0}, unused);
  for (const meta::SnapshotId id : unused.ids) snapshots_.erase(id);
  co_return co_await points_.maintain().result();
}

Task<Result<Progress>> Sender::progress() {
  const std::vector<u64> ends = co_await replica_.queue_ends();
  // A pull may come while the queues are read.
  const Report reported = reported_;
  std::vector<u64> sent = (reported.cursor.shards.empty() ? state_.cursors.sent : reported.cursor).shards;
  sent.resize(ends.size());
  Progress out{reported.parked};
  if (reported.parked != 0) out.lag_ms = reported.progress.lag_ms + (replica_.env.now() - reported.at) / 1ms;
  std::vector<Task<Result<meta::ReadQueue::Reply>>> calls;
  for (u16 shard = 0; shard < replica_.shard_count; ++shard)
    if (ends[shard] > sent[shard])
      calls.push_back(
          replica_.router.call(ShardId{shard}, meta::ReadQueue{replica_.volume.id, sent[shard], 1}));
  for (auto& result : co_await runtime::join_all(replica_.env.executor(), std::move(calls))) {
    const meta::ReadQueue::Reply page = co_await std::move(result);
    if (page.entries.empty()) continue;
    out.pending += page.end - page.entries[0].sequence + 1;
    out.lag_ms = std::max({out.lag_ms, reported.progress.pending == 0 ? 0 : reported.progress.lag_ms,
                           milliseconds_between(queued_since(page.entries[0]), replica_.now())});
  }
  if (out.pending != 0 && reported.progress.error != kPausedThere)
    out.error = reported.progress.error.empty() ? too_large_ : printable(reported.progress.error);
  co_return out;
}

std::vector<WaitingChange> Sender::oldest_waiting() const {
  std::vector<WaitingChange> changes;
  for (const WaitingChange& each : reported_.waiting | std::views::take(kMaxNamedChanges))
    changes.push_back({printable(each.path), printable(each.reason),
                       each.age_ms + (replica_.env.now() - reported_.at) / 1ms});
  return changes;
}

}  // namespace claudefs::site
