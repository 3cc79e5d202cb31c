#include "client/detail/snapshots/views.h"

#include "client/detail/names/fragments.h"
#include "meta/names.h"
#include "meta/nfs_locks.h"

namespace claudefs::client {
namespace {

constexpr u32 kSnapshotsPerListing = 128;
constexpr u64 kSnapshotCookieBase = 256;  // protocols use lower cookies for "." and ".."

bool is_entrance(const SnapshotInode& at) { return at.snapshot == meta::SnapshotId{}; }

}  // namespace

SnapshotViews::SnapshotViews(ClusterSession& session, SnapshotInodeIds& ids) : session_(session), ids_(ids) {
  session.set_snapshot_reader(std::bind_front(&SnapshotViews::dispatch, this));
}

meta::SnapshotRef SnapshotViews::ref(meta::SnapshotId id) const {
  return {std::max(session_.volume().id, meta::kDefaultVolume), id};
}

Task<Result<Buffer>> SnapshotViews::send(ShardId shard, meta::ReadSnapshot request) {
  return session_.send_to_servers(shard, request.kKind, {}, wire::encode(request));
}

template <class Op>
auto SnapshotViews::read(meta::SnapshotId snapshot, ShardId shard, Op op, Caller caller) -> Answer<Op> {
  meta::ReadSnapshot request{ref(snapshot), std::move(caller), std::move(op)};
  co_return wire::decode<typename Op::Reply>(co_await send(shard, std::move(request)));
}

template <class Op>
Task<Result<Buffer>> SnapshotViews::decode_and_answer(Buffer body, InodeId Op::* subject) {
  Op op = co_await wire::decode<Op>(body);
  const std::optional<SnapshotInode> at = ids_.find(op.*subject);
  if (!at) co_return fail(Errc::stale, "the file of a snapshot must be looked up again");
  op.*subject = at->inode;
  co_return wire::encode(co_await answer(*at, std::move(op)));
}

Task<Result<Buffer>> SnapshotViews::dispatch(u16 kind, Buffer body) {
  using namespace meta;
  if (kind == GetAttributes::kKind) co_return co_await decode_and_answer(body, &GetAttributes::inode);
  if (kind == Lookup::kKind) co_return co_await decode_and_answer(body, &Lookup::parent);
  if (kind == ReadDirectory::kKind) co_return co_await decode_and_answer(body, &ReadDirectory::directory);
  if (kind == GetExtents::kKind) co_return co_await decode_and_answer(body, &GetExtents::inode);
  if (kind == GetXattr::kKind) co_return co_await decode_and_answer(body, &GetXattr::inode);
  if (kind == ListXattrs::kKind) co_return co_await decode_and_answer(body, &ListXattrs::inode);
  // Nobody can write, so no lock needs to be kept. Databases lock what they only read.
  if (kind == SetLock::kKind || kind == TestLock::kKind) co_return wire::encode(SetLockReply());
  if (kind == DetachLocks::kKind) co_return wire::encode(Nothing());
  if (kind == ReserveShare::kKind) {
    ShareReply reply;
    reply.granted = true;
    co_return wire::encode(reply);
  }
  co_return fail(Errc::read_only, "a snapshot cannot be changed");
}

Inode SnapshotViews::present(SnapshotInode beside, Inode inode) {
  const auto id_of = [&](InodeId id) { return ids_.id_of({beside.snapshot, beside.anchor, id}); };
  if (inode.type == FileType::directory)
    inode.parent = inode.id == beside.anchor ? ids_.id_of({{}, beside.anchor, {}}) : id_of(inode.parent);
  inode.id = id_of(inode.id);
  inode.flags &= ~(meta::kIsSplit | meta::deny_flags(meta::kShareRead | meta::kShareWrite));
  inode.quota_directory = {};
  return inode;
}

void SnapshotViews::remember(meta::SnapshotId snapshot, const Inode& inode) {
  if (inode.type != FileType::none && !is_split(inode))
    cache_.put({snapshot, inode.id}, {inode, {}, session_.common().env.now()}, 1);
}

auto SnapshotViews::load(meta::SnapshotId snapshot, InodeId inode) -> Task<Result<Cached>> {
  runtime::Env& env = session_.common().env;
  const std::pair key(snapshot, inode);
  if (const Cached* known = cache_.find(key);
      known != nullptr && env.now() - known->confirmed < kSnapshotCacheTime)
    co_return *known;
  Cached out;
  out.inode = (co_await read(snapshot, inode.shard(), meta::GetAttributes(inode))).inode;
  if (const Cached* known = cache_.find(key)) {
    out = *known;
  } else if (is_split(out.inode)) {
    out.fragments = (co_await read(snapshot, inode.shard(), meta::ReadFragments(inode))).fragments;
    std::vector<Answer<meta::GetAttributes>> parts;
    for (const meta::Fragment& part : out.fragments)
      parts.push_back(read(snapshot, part.inode.shard(), meta::GetAttributes(part.inode)));
    for (auto& part : co_await runtime::join_all(env.executor(), std::move(parts)))
      merge_fragment(out.inode, (co_await std::move(part)).inode);
  }
  out.confirmed = env.now();
  cache_.put(key, out, 1 + out.fragments.size() / 16);
  co_return out;
}

Task<Result<InodeId>> SnapshotViews::place_of(SnapshotInode directory, u64 cookie) {
  const meta::FragmentMap map = (co_await load(directory.snapshot, directory.inode)).fragments;
  const auto behind = std::ranges::upper_bound(map, cookie, {}, &meta::Fragment::first);
  co_return behind == map.begin() ? directory.inode : (behind - 1)->inode;
}

Task<Result<Inode>> SnapshotViews::live(InodeId directory) {
  co_return (co_await session_.ask(directory.shard(), meta::GetAttributes(directory))).inode;
}

Task<Result<Inode>> SnapshotViews::entrance(InodeId directory) {
  const auto list =
      co_await session_.ask(ShardId{0}, meta::ListSnapshots(ref(meta::SnapshotId()), 0)).result();
  // Older servers do not know the request, or do not allow it to enrolled clients.
  if (!list && list.error().code != Errc::unsupported && list.error().code != Errc::access_denied)
    co_return fail(list.error());
  if (!list || list->changed == meta::Time{}) co_return fail(Errc::not_found);
  const Inode anchor = co_await live(directory);
  co_return Inode{.id = ids_.id_of({{}, directory, {}}),
                  .type = FileType::directory,
                  .mode = 0555,
                  .uid = anchor.uid,
                  .gid = anchor.gid,
                  .nlink = 1,  // tells `find` that the number of subdirectories is unknown
                  .accessed = list->changed,
                  .modified = list->changed,
                  .changed = list->changed,
                  .born = anchor.born,
                  .parent = directory,
                  .volume = anchor.volume};
}

Task<Result<Inode>> SnapshotViews::top_of(meta::Snapshot snapshot, Inode anchor) {
  if (snapshot.state != meta::SnapshotState::ready || snapshot.temporary) co_return fail(Errc::not_found);
  const Result<Cached> top = co_await load(snapshot.ref.id, anchor.id).result();
  if (!top && top.error().code != Errc::stale) co_return fail(top.error());
  // An earlier directory may have had the same id, and other parents that protected it.
  if (!top || top->inode.born != anchor.born) co_return fail(Errc::not_found);
  for (Inode at = top->inode; snapshot.directory != InodeId{} && at.id != snapshot.directory;) {
    if (at.parent == InodeId{} || at.parent == at.id) co_return fail(Errc::not_found);
    at = (co_await load(snapshot.ref.id, at.parent)).inode;
  }
  co_return present({snapshot.ref.id, anchor.id, {}}, top->inode);
}

auto SnapshotViews::list_snapshots(InodeId anchor, u64 after) -> Answer<meta::ReadDirectory> {
  const Inode directory = co_await live(anchor);
  meta::ReadDirectoryReply reply{.parent = anchor};
  meta::ListSnapshots list{ref(meta::SnapshotId{after - std::min(after, kSnapshotCookieBase)}),
                           kSnapshotsPerListing};
  while (reply.entries.empty() && !reply.end) {
    const meta::ListSnapshots::Reply page = co_await session_.ask(ShardId{0}, list);
    std::vector<Task<Result<Inode>>> calls;
    for (const meta::Snapshot& snapshot : page.snapshots) calls.push_back(top_of(snapshot, directory));
    auto tops = co_await runtime::join_all(session_.common().env.executor(), std::move(calls));
    for (std::size_t i = 0; i < tops.size(); ++i) {
      list.ref = page.snapshots[i].ref;
      if (!tops[i] && tops[i].error().code == Errc::not_found) continue;
      const Inode top = co_await std::move(tops[i]);
      reply.entries.push_back(
          {{page.snapshots[i].name, top.id, top.type}, kSnapshotCookieBase + list.ref.id.value, top});
    }
    reply.end = page.end;
  }
  co_return reply;
}

auto SnapshotViews::answer(SnapshotInode at, meta::GetAttributes op) -> Answer<meta::GetAttributes> {
  if (is_entrance(at)) co_return meta::InodeReply(co_await entrance(at.anchor));
  if (op.access != 0)
    remember(at.snapshot, (co_await read(at.snapshot, at.inode.shard(), op, op.caller)).inode);
  co_return meta::InodeReply(present(at, (co_await load(at.snapshot, at.inode)).inode));
}

auto SnapshotViews::answer(SnapshotInode at, meta::Lookup op) -> Answer<meta::Lookup> {
  if (is_entrance(at)) {
    const meta::Snapshot snapshot =
        co_await session_.ask(ShardId{0}, meta::FindSnapshot(ref(at.snapshot), op.name));
    co_return meta::InodeReply(co_await top_of(snapshot, co_await live(at.anchor)));
  }
  op.parent = co_await place_of(at, meta::cookie_of(op.name));
  const Inode found = (co_await read(at.snapshot, op.parent.shard(), op, op.caller)).inode;
  remember(at.snapshot, found);
  co_return meta::InodeReply(present(at, (co_await load(at.snapshot, found.id)).inode));
}

auto SnapshotViews::answer(SnapshotInode at, meta::ReadDirectory op) -> Answer<meta::ReadDirectory> {
  if (is_entrance(at)) co_return co_await list_snapshots(at.anchor, op.after_cookie);
  op.directory = co_await place_of(at, op.after_cookie + 1);
  meta::ReadDirectoryReply reply =
      co_await read(at.snapshot, op.directory.shard(), op, op.opener.value_or(Caller()));
  reply.parent = present(at, (co_await load(at.snapshot, at.inode)).inode).parent;
  for (meta::ReadDirectoryReply::Entry& entry : reply.entries) {
    entry.dentry.inode = ids_.id_of({at.snapshot, at.anchor, entry.dentry.inode});
    if (!entry.inode) continue;
    remember(at.snapshot, *entry.inode);
    entry.inode = is_split(*entry.inode) ? std::nullopt : std::optional(present(at, *entry.inode));
  }
  co_return reply;
}

auto SnapshotViews::answer(SnapshotInode at, meta::GetExtents op) -> Answer<meta::GetExtents> {
  if (is_entrance(at)) co_return fail(Errc::is_directory);
  meta::GetExtentsReply reply = co_await read(at.snapshot, at.inode.shard(), op);
  reply.inode = present(at, std::move(reply.inode));
  co_return reply;
}

auto SnapshotViews::answer(SnapshotInode at, meta::GetXattr op) -> Answer<meta::GetXattr> {
  if (is_entrance(at)) co_return fail(Errc::no_data);
  if (at.inode != at.anchor || op.name != kSnapshotCreatedXattr)
    co_return co_await read(at.snapshot, at.inode.shard(), op, op.caller);
  const meta::Snapshot snapshot = co_await session_.ask(ShardId{0}, meta::FindSnapshot(ref(at.snapshot), ""));
  co_return meta::XattrReply(Buffer::copy_of(std::to_string(snapshot.created.seconds)));
}

auto SnapshotViews::answer(SnapshotInode at, meta::ListXattrs op) -> Answer<meta::ListXattrs> {
  if (is_entrance(at)) co_return meta::ListXattrsReply();
  co_return co_await read(at.snapshot, at.inode.shard(), op, op.caller);
}

}  // namespace claudefs::client
