#include "client/detail/state.h"

namespace claudefs::client {

constexpr int kLookupAttempts = 16;  // gives up when others make and remove the name all the time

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
    if (const std::optional<InodeId> known = state.leases.name(place, name)) {
      ++state.leases.counts().answered_here;
      if (*known == InodeId{}) co_return fail(Errc::not_found);
      state.scans.budget().use(ScanKind::lookup, *known);
      state.names.note_link(*known, {parent, name});
      Result<Inode> inode = co_await get_attributes(*known).result();
      if (inode || inode.error().code != Errc::stale) co_return inode;
      state.leases.now_unknown(place, name);
    }
    const auto timer = co_await state.gate.admit();
    meta::Lookup lookup;
    lookup.parent = parent;
    lookup.name = name;
    lookup.caller = state_->session.known_as(caller);
    const auto found = co_await state.names.ask(std::move(lookup), &meta::Lookup::parent, name);
    if (!found.reply && found.reply.error().code != Errc::not_found) co_return fail(found.reply.error());
    state.prefetch.on_lookup_miss(parent, found.place, found.reply.has_value(), caller);
    if (!found.reply) {
      state.leases.learn_name(found.started, found.place, name, InodeId{});
      co_return fail(found.reply.error());
    }
    const meta::InodeReply& reply = *found.reply;
    state.names.remember(parent, name, reply.inode.id);
    state.leases.learn_name(found.started, found.place, name, reply.inode.id);
    if (reply.inode.type != FileType::none && !is_split(reply.inode) &&
        !state.kernel.asked_since(reply.inode.id, found.started))
      co_return state.files.learn(found.started, reply.inode);
    // This answer may lack the inode: a directory, or a file with names in several shards, may live in
    // another shard. If it is gone when we ask there, the name is gone too or leads to another inode.
    Result<Inode> inode = co_await get_attributes(reply.inode.id).result();
    if (inode || inode.error().code != Errc::stale || attempt == kLookupAttempts) co_return inode;
  }
}

}  // namespace claudefs::client
