#include "client/detail/state.h"
#include "meta/content_lookup.h"

namespace claudefs::client {

constexpr int kLookupAttempts = 16;  // gives up when others make and remove the name all the time

// A lookup then saves the request for the extents.
static bool prefers_lookup_with_content(const State& state, InodeId place, InodeId inode) {
  return state.prefetch.lookup_extents_up_to() != 0 && inode != InodeId{} && inode.shard() == place.shard() &&
         state.leases.granted(inode) == LeaseMode::none;
}

Task<Result<Inode>> FileSystem::lookup(InodeId parent, std::string name, Caller caller) {
  if (name == meta::kSnapshotsDirectory && !is_in_snapshot(parent))
    return lookup_snapshots(parent, std::move(caller));
  return lookup_entry(parent, std::move(name), std::move(caller));
}

// A real entry of that name comes first: it may be older than the snapshots.
Task<Result<Inode>> FileSystem::lookup_snapshots(InodeId parent, Caller caller) {
  Result<Inode> real = co_await lookup_entry(parent, meta::kSnapshotsDirectory, std::move(caller)).result();
  if (real || real.error().code != Errc::not_found) co_return real;
  co_return co_await state_->snapshots.entrance(parent);
}

Task<Result<Inode>> FileSystem::lookup_entry(InodeId parent, std::string name, Caller caller) {
  if (name.size() > meta::kNameMax) co_return fail(Errc::name_too_long, "a name has at most 255 bytes");
  State& state = *state_;
  for (int attempt = 1;; ++attempt) {
    const InodeId place = state.names.fragments().place_of(parent, name);
    co_await state.leases.settled(place);
    std::optional<InodeId> known = state.leases.name(place, name);
    if (!known && attempt == 1 && place == parent) {
      co_await state.prefetch.before_lookup_miss(parent, caller);
      known = state.leases.name(place, name);
    }
    if (known && !prefers_lookup_with_content(state, place, *known)) {
      ++state.leases.counts().answered_here;
      if (*known == InodeId{}) co_return fail(Errc::not_found);
      state.prefetch.on_lookup_hit(*known);
      state.names.note_link(*known, {parent, name});
      Result<Inode> inode = co_await get_attributes(*known).result();
      if (inode) state.prefetch.on_found(*inode);
      if (inode || inode.error().code != Errc::stale) co_return inode;
      state.leases.now_unknown(place, name);
    }
    const auto timer = co_await state.gate.admit();
    meta::ContentLookup lookup;
    lookup.parent = parent;
    lookup.name = name;
    lookup.caller = state_->session.known_as(caller);
    lookup.extents_up_to = state.prefetch.lookup_extents_up_to();
    auto found =
        co_await state.names.ask<meta::ContentLookup>(std::move(lookup), &meta::Lookup::parent, name);
    if (!found.reply && found.reply.error().code != Errc::not_found) co_return fail(found.reply.error());
    if (state.prefetch.on_lookup_miss(parent, found.place, found.reply.has_value(), caller))
      state.lender.end_lookup_loan(found.place);
    else
      state.lender.note_lookup_miss(parent, found.place, found.reply ? &found.reply->inode : nullptr, caller);
    if (!found.reply) {
      state.leases.learn_name(found.started, found.place, name, InodeId{});
      co_return fail(found.reply.error());
    }
    meta::ContentLookupReply& reply = *found.reply;
    state.session.server_clock().saw(reply.inode.changed);
    if (reply.extents) {
      state.scans.budget().spend(ScanKind::extents, reply.inode.id);
      state.files.keep_extents(reply.inode, std::move(*reply.extents));
    }
    state.names.remember(parent, name, reply.inode.id);
    state.leases.learn_name(found.started, found.place, name, reply.inode.id);
    if (reply.inode.type != FileType::none && !is_split(reply.inode) &&
        !state.queries.asked_since(reply.inode.id, found.started)) {
      Inode inode = state.files.learn(found.started, reply.inode);
      state.prefetch.on_found(inode);
      co_return inode;
    }
    // This answer may lack the inode: a directory, or a file with names in several shards, may live in
    // another shard. If it is gone when we ask there, the name is gone too or leads to another inode.
    Result<Inode> inode = co_await get_attributes(reply.inode.id).result();
    if (inode || inode.error().code != Errc::stale || attempt == kLookupAttempts) co_return inode;
  }
}

}  // namespace claudefs::client
