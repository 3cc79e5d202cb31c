#include "site/detail/replica.h"

#include <fmt/format.h>

#include "cluster/formats.h"
#include "codec/naming_key.h"
#include "data/space_reservation.h"
#include "meta/hlc.h"
#include "meta/level.h"
#include "meta/names.h"
#include "site/conflict.h"

namespace claudefs::site {

Task<Result<void>> run_all(runtime::Env* env, std::vector<Task<Result<void>>> tasks) {
  for (Result<void>& done : co_await runtime::join_all(env->executor(), std::move(tasks)))
    co_await std::move(done);
  co_return Result<void>();
}

Task<Result<std::vector<meta::Snapshot>>> list_snapshots(cluster::Router* router, meta::SnapshotRef after) {
  std::vector<meta::Snapshot> all;
  for (;; after = all.back().ref) {
    meta::ListSnapshots::Reply page = co_await router->call(ShardId{0}, meta::ListSnapshots(after));
    std::ranges::move(page.snapshots, std::back_inserter(all));
    if (page.end) co_return all;
  }
}

InodeId holder_of(InodeId directory, const meta::FragmentMap& fragments, u64 cookie) {
  const auto after = std::ranges::upper_bound(fragments, cookie, {}, &meta::Fragment::first);
  return after == fragments.begin() ? directory : std::prev(after)->inode;
}

Replica::Replica(const Service::Parts& parts, PairedVolume paired)
    : node(parts),
      env(parts.shards.env()),
      router(parts.router),
      shard_count(parts.shards.shard_count()),
      settings(std::move(paired)),
      mutex(env.executor()) {}

Hlc Replica::now() const { return meta::hlc_of(env.wall_now()); }

Task<Result<void>> Replica::open() {
  volume = co_await router.call(ShardId{0}, meta::FindVolume(settings.name));
  session_ = co_await router.call(ShardId{0}, meta::OpenSession("site replication", false, volume.id));
  author = {static_cast<u32>(env.random().between(1, UINT32_MAX)), site_name(router.map())};
  chunks = data::ChunkIo::create({env, node.client, router, session_.session, session_.domain_key},
                                 {.cache_bytes = 64 << 20});
  co_return co_await follow_policy().result();
}

Task<Result<void>> Replica::follow_policy() {
  volume.policy = (co_await router.call(ShardId{0}, meta::FindVolume(settings.name))).policy;
  // Only the main reactor's shards are at hand, and the host may have none of them. The map tells it later.
  level = std::max(level, cluster::formats_of(node.map()).level);
  for (ShardId shard{}; shard.value < shard_count; ++shard)
    if (const meta::ShardMachine* machine = node.shards.machine(shard))
      level = std::max(level, meta::level_of(machine->reader()));
  chunks->set_codec({volume.policy.compression, volume.policy.data.encrypt});
  naming_key = codec::naming_key(volume.policy.data.encrypt ? session_.domain_key
                                                            : codec::unencrypted_domain(session_.domain_key));
  co_return Result<void>();
}

Task<Result<Buffer>> Replica::send(ShardId shard, u16 kind, Buffer body) {
  struct Request {
    ~Request() {
      replica.in_flight_.erase(sequence);
      if (unknown) replica.failure = unknown;
    }
    Replica& replica;
    u64 sequence;
    std::optional<Error> unknown;
  };
  if (failure) co_return fail(*failure);
  Request request{*this, ++sequence_};
  // Transfers are cancelled at any time, and what they stage is invisible.
  if (kind != meta::StageContent::kKind) request.unknown = {Errc::cancelled, "a request was interrupted"};
  in_flight_.insert(request.sequence);
  const cluster::RequestId id{session_.session, request.sequence, *in_flight_.begin()};
  Result<Buffer> reply = co_await router.call_raw(shard, kind, id, std::move(body)).result();
  const Errc code = reply ? Errc::ok : reply.error().code;
  request.unknown.reset();
  if (code >= Errc::unavailable && code != Errc::conflict && code != Errc::moved)
    request.unknown = reply.error();
  co_return reply;
}

Task<Result<void>> Replica::repeat_until_done(ShardId shard, u16 kind, Buffer body) {
  for (;;) {
    const auto turn = co_await scans_.acquire();
    const runtime::Instant began = env.now();
    const Buffer reply = co_await send(shard, kind, body);
    if ((co_await wire::decode<meta::ReplicaProgress>(reply)).done) co_return Result<void>();
    co_await env.executor().sleep(env.now() - began + 20ms);  // clients come first
  }
}

Task<Result<void>> Replica::in_all_shards(u16 kind, Buffer body) {
  // Shard 0 keeps the volume from being deleted, so it is the first to start and the last to end.
  const bool ends = kind == meta::DropReplica::kKind;
  if (!ends) co_await send(ShardId{0}, kind, body);
  std::vector<Task<Result<void>>> calls;
  for (u16 shard = ends ? 1 : 0; shard < shard_count; ++shard)
    calls.push_back(repeat_until_done(ShardId{shard}, kind, body));
  co_await run_all(&env, std::move(calls));
  if (ends) co_await repeat_until_done(ShardId{0}, kind, body);
  co_return Result<void>();
}

Task<Result<void>> Replica::store_in(ShardId shard, meta::StoreRecords changes) {
  constexpr std::size_t kMaxBytes = 1 << 20, kBindingBytes = 64;
  auto& [records, bindings, forget] = changes;
  auto binding = bindings.begin();
  do {
    meta::StoreRecords part{.forget = std::exchange(forget, {})};
    std::size_t bytes = 0;
    for (; binding != bindings.end() && bytes < kMaxBytes; bytes += kBindingBytes)
      part.bindings.push_back(*binding++);
    while (!records.empty() && (bytes == 0 || bytes + records.begin()->second.size() < kMaxBytes))
      bytes += part.records.insert(records.extract(records.begin())).position->second.size();
    co_await command(shard, std::move(part));
  } while (binding != bindings.end() || !records.empty());
  co_return Result<void>();
}

Task<Result<void>> Replica::store_rows(std::map<ShardId, meta::StoreRecords> changes) {
  std::vector<Task<Result<void>>> calls;
  for (auto& [shard, its] : changes) calls.push_back(store_in(shard, std::move(its)));
  return run_all(&env, std::move(calls));
}

Task<Result<std::vector<u64>>> Replica::queue_ends() {
  std::vector<Task<Result<net::TypedReply<QueueEnds::Reply>>>> calls;
  for (const cluster::NodeView& each : node.map().nodes)
    if (each.state == cluster::NodeState::up)
      calls.push_back(net::call(node.client, each.address, QueueEnds{volume.id}, 1s));
  std::map<ShardId, u64> known;
  for (const auto& reply : co_await runtime::join_all(env.executor(), std::move(calls)))
    if (reply)
      for (const auto& [shard, end] : reply->message.ends) known[shard] = std::max(known[shard], end);
  std::vector<u64> ends;
  for (ShardId shard{}; shard.value < shard_count; ++shard) {
    if (!known.contains(shard))
      known[shard] = (co_await router.call(shard, meta::ReadQueue(volume.id, UINT64_MAX))).end;
    ends.push_back(known[shard]);
  }
  co_return ends;
}

Task<Result<meta::FragmentMap>> Replica::fragments(InodeId directory) {
  auto reply = co_await router.call(directory.shard(), meta::ReadFragments(directory));
  if (reply.inode.volume != volume.id) co_return fail(Errc::stale);
  co_return std::move(reply.fragments);
}

Task<Result<Replica::Listing>> Replica::list(InodeId directory, u64 cookie, u32 max) {
  const meta::FragmentMap map = co_await fragments(directory);
  Listing listing{{}, cookie};
  do {
    const InodeId holder = holder_of(directory, map, listing.next + 1);
    meta::ReadDirectoryReply page =
        co_await router.call(holder.shard(), meta::ReadDirectory(holder, listing.next, max));
    listing.next = !page.end ? page.entries.back().cookie : page.range_end == 0 ? 0 : page.range_end - 1;
    for (auto& entry : page.entries) listing.entries.push_back(std::move(entry.dentry));
  } while (listing.next != 0 && listing.entries.size() < max);
  co_return listing;
}

Task<Result<std::shared_ptr<void>>> Replica::reserve(u64 bytes) {
  using Outcome = data::SpaceReservation::Outcome;
  data::SpaceReservation* const space = chunks->reservation();
  const auto nothing_buffered = [] { return u64{0}; };
  if (bytes != 0 && !space->covers(bytes)) {
    Outcome outcome = co_await space->extend(bytes, nothing_buffered, false);
    if (outcome == Outcome::full) outcome = co_await space->extend(bytes, nothing_buffered, true);
    space->keep_renewed(renewals_, stopping_, nothing_buffered);
    if (outcome == Outcome::full || outcome == Outcome::contended)
      co_return fail(Errc::no_space, "the cluster is full; delete files or add a node");
  }
  if (bytes == 0) co_return nullptr;
  space->begin_write(bytes, 0);
  co_return std::shared_ptr<void>(nullptr, [space, bytes](void*) { space->end_write(bytes); });
}

Task<Result<meta::Snapshot>> Replica::take_snapshot(std::string prefix) {
  const u64 token = env.random().next();
  const meta::CreateSnapshot create{.volume = volume.id,
                                    .name = fmt::format("{}{:016x}", prefix, token),
                                    .temporary = true,
                                    .token = token};
  meta::Snapshot snapshot = co_await router.call(ShardId{0}, create);
  while (snapshot.state == meta::SnapshotState::creating) {
    co_await env.executor().sleep(20ms);
    snapshot = co_await router.call(ShardId{0}, meta::FindSnapshot(snapshot.ref));
  }
  co_return snapshot;
}

Task<Result<void>> Replica::count_conflicts() {
  constexpr u32 kMaxCountedEntries = 4096;
  const InodeId root = volume.root;
  const InodeId holder = holder_of(root, co_await fragments(root), meta::cookie_of(kConflictDirectory));
  const auto found = co_await router.call(holder.shard(), meta::Lookup(holder, kConflictDirectory)).result();
  if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
  Listing listing;
  if (found) listing = co_await list(found->inode.id, 0, kMaxCountedEntries);
  conflicts = std::ranges::count_if(
      listing.entries, [](const meta::Dentry& entry) { return entry.name.ends_with(kInfoSuffix); });
  co_return Result<void>();
}

Task<Result<void>> Replica::hold(std::vector<InodeId> inodes, std::vector<InodeId> released) {
  std::map<ShardId, meta::HoldOpen> by_shard;
  for (const InodeId inode : inodes) by_shard[inode.shard()].inodes.push_back(inode);
  for (const InodeId inode : released) by_shard[inode.shard()].released.push_back(inode);
  for (auto& [shard, op] : by_shard) {
    op.session = session_.session;
    co_await router.call(shard, std::move(op));
  }
  co_return Result<void>();
}

Task<Result<Replica::Answers<meta::FindFileUses>>> Replica::find_uses(std::set<meta::LocalId> files) {
  std::map<ShardId, std::vector<meta::LocalId>> by_shard;
  for (const meta::LocalId& file : files) by_shard[shard_of(file)].push_back(file);
  Answers<meta::FindFileUses> uses;
  std::vector<Task<Result<void>>> calls;
  for (auto& [shard, its] : by_shard)
    calls.push_back(query_shard(shard, meta::FindFileUses{volume.id, std::move(its)}, &uses));
  for (const Result<void>& done : co_await runtime::join_all(env.executor(), std::move(calls)))
    if (!done && done.error().code != Errc::unsupported) co_return fail(done.error());
  co_return uses;
}

}  // namespace claudefs::site
