// Locks of byte ranges. They are those of the cluster, so they hold for mounts of ClaudeFS, too.
#include "access/nfs/detail/byte_range.h"
#include "access/nfs/v4/compound.h"
#include "base/mutant.h"
#include "runtime/backoff.h"

namespace claudefs::access::nfs::v4 {
namespace {

enum Kind : u32 { kReadLock = 1, kWriteLock = 2, kReadLockWait = 3, kWriteLockWait = 4 };
constexpr u64 kToTheEnd = ~u64{0};  // as a length
constexpr u64 kLockWaitersMax = 4096;
constexpr runtime::Duration kLockPollMax = std::chrono::milliseconds(500);
constexpr runtime::Duration kLockWatchedFor = std::chrono::seconds(35);  // Linux asks again after 30 s

using detail::ByteRange;
struct NewLocker {
  u32 open_sequence = 0;
  Stateid open;
  u32 sequence = 0;
  Owner owner;
  static auto fields(auto& self) {
    return field_list(self.open_sequence, self.open, self.sequence, self.owner);
  }
};

Result<client::Lock> lock_of(Compound& c, const ByteRange& range, u32 kind, u64 owner) {
  if (range.length == 0 || kind < kReadLock || kind > kWriteLockWait) return c.refuse(Status::invalid);
  if (range.length != kToTheEnd && range.offset > kToTheEnd - range.length) return c.refuse(Status::invalid);
  const bool exclusive = kind == kWriteLock || kind == kWriteLockWait;
  const std::optional<client::Lock> out = detail::lock_of(range, exclusive, owner);
  if (!out) return c.refuse(Status::bad_range);
  return *out;
}

// Tells what is in the way.
void put_denied(Compound& c, const client::Lock& other) {
  ByteRange range = detail::range_of(other);
  if (range.length == 0) range.length = kToTheEnd;
  c.out.put(range);
  c.out.put(other.exclusive ? u32{kWriteLock} : u32{kReadLock});
  c.out.put(Owner{0, Buffer::copy_of(fmt::format("{:x}", other.owner))});
}

Task<Result<std::shared_ptr<Locks>>> locks_for(Compound* c, bool is_new) {
  Opens& opens = c->session->client->opens;
  if (!is_new) {
    const Stateid id = c->real(co_await c->read<Stateid>());
    co_await c->read<u32>();
    const Opens::Found found = opens.find(id);
    if (found.status != Status::ok) co_return c->refuse(found.status);
    if (found.locks == nullptr) co_return c->refuse(Status::bad_stateid);
    co_return found.locks;
  }
  const NewLocker args = co_await c->read<NewLocker>();
  const Opens::Found found = opens.find(c->real(args.open));
  if (found.status != Status::ok) co_return c->refuse(found.status);
  if (found.locks != nullptr) co_return c->refuse(Status::bad_stateid);
  if (std::shared_ptr<Locks> known = opens.find_locks(args.owner.name, found.open)) co_return known;
  if (!c->server.clients.opens().has_room()) co_return c->refuse(Status::delay);
  Locks made;
  made.id = c->server.new_stateid();
  made.id.sequence = 0;  // the first lock makes it 1
  made.owner = Buffer::copy_of(args.owner.name.span());
  made.open = found.open;
  made.number = detail::lock_owner(c->session->client->id, args.owner.name.text());
  made.identity = detail::owner_identity(c->session->client->identity, args.owner.name.text());
  co_return opens.add(std::move(made));
}

// Under a delegation a client takes read locks locally, so the cluster cannot have kept them. Such a lock is
// as good as kept if the file has not changed during the failover.
Task<Result<bool>> reclaim_range(Compound* c, std::shared_ptr<Open> open, client::Lock wanted) {
  client::FileSystem& files = *open->share->files;
  if (co_await files.reclaim_lock(open->use.handle(), wanted)) co_return true;
  if (wanted.exclusive || !open->was_delegated || c->server.clients.had_expired(*c->session->client))
    co_return false;
  if (!co_await files.set_lock(open->use.handle(), wanted)) co_return false;
  const Result<client::Inode> now = co_await files.get_attributes(open->inode).result();
  const i64 failover = (c->context.env.wall_now().ns - meta::kLocksLeft.count()) / 1'000'000'000;
  if (now && now->changed.seconds < failover) co_return true;
  co_await files.unlock(open->use.handle(), wanted);
  co_return false;
}

// CB_NOTIFY_LOCK. It polls, because waiting in the cluster would take the lock.
Task<void> notify_when_free(Server* server, ClientPtr client, std::shared_ptr<Locks> locks, Buffer handle) {
  runtime::Env& env = server->context.env;
  const Open& open = *locks->open;
  bool is_free = false;
  for (runtime::Backoff backoff(std::chrono::milliseconds(20), kLockPollMax); !is_free;) {
    co_await env.executor().sleep(backoff.next());
    if (server->ends || open.closed || env.now() >= locks->awaited_until) break;
    const auto other = co_await open.share->files->test_lock(open.use.handle(), *locks->awaited).result();
    is_free = !other || !*other;
  }
  locks->awaited.reset();
  --server->lock_waiters;
  const std::shared_ptr<Session> session = server->clients.find_called(*client);
  if (!is_free || session == nullptr) co_return;
  XdrWriter arguments;
  arguments.put(handle);
  arguments.put(Owner{client->id, locks->owner});
  (void)co_await session->back.ask(CallbackOp::notify_lock, std::move(arguments)).result();
}

void watch_lock(Compound& c, const std::shared_ptr<Locks>& locks, const client::Lock& wanted) {
  if (c.server.ends || c.server.lock_waiters >= kLockWaitersMax) return;
  locks->awaited_until = c.context.env.now() + kLockWatchedFor;
  if (std::exchange(locks->awaited, wanted)) return;
  ++c.server.lock_waiters;
  c.server.scope.spawn(
      notify_when_free(&c.server, c.session->client, locks, Buffer::copy_of(c.handle.span())));
}

}  // namespace

Done lock(Compound& c) {
  const u32 kind = co_await c.read<u32>();
  const bool reclaim = co_await c.read<bool>();
  const ByteRange range = co_await c.read<ByteRange>();
  const bool is_new = co_await c.read<bool>();
  const std::shared_ptr<Locks> locks = co_await locks_for(&c, is_new);
  if (reclaim && !c.session->client->reclaims) co_return c.refuse(Status::no_grace);
  client::Lock wanted = co_await lock_of(c, range, kind, locks->number);
  wanted.identity = locks->identity;
  locks->open->locked = true;
  const u32 needed = wanted.exclusive ? kWrite : kRead;
  if ((locks->open->mode.access & needed) == 0) co_return c.refuse(Status::open_mode);
  client::FileSystem& files = *locks->open->share->files;
  const bool takes_left = reclaim && !CFS_MUTANT(nfs_restart_shuts_out_holder);
  bool got = false;
  if (takes_left)
    got = co_await reclaim_range(&c, locks->open, wanted);
  else
    got = co_await files.set_lock(locks->open->use.handle(), wanted);
  if (!got && reclaim) {
    c.context.note_refused_reclaim(c.call.peer, locks->open->inode);
    co_return c.refuse(Status::reclaim_bad);
  }
  if (!got && co_await c.server.clients.end_expired())
    got = co_await files.set_lock(locks->open->use.handle(), wanted);
  if (!got) {
    const std::optional<client::Lock> other = co_await files.test_lock(locks->open->use.handle(), wanted);
    put_denied(c, other.value_or(wanted));
    if (kind >= kReadLockWait) watch_lock(c, locks, wanted);
    co_return c.refuse(Status::denied);
  }
  // It was closed while the cluster gave the lock: nobody else would end it.
  if (locks->open->closed && !CFS_MUTANT(nfs_lock_outlives_close)) {
    co_await files.unlock(locks->open->use.handle(), wanted);
    co_return c.refuse(Status::bad_stateid);
  }
  locks->held.add({wanted.start, wanted.end});
  locks->awaited_until = {};
  ++locks->id.sequence;
  c.stateid = locks->id;
  c.out.put(locks->id);
  co_return Result<void>();
}

Done test_lock(Compound& c) {
  const u32 kind = co_await c.read<u32>();
  const ByteRange range = co_await c.read<ByteRange>();
  const Owner owner = co_await c.read<Owner>();
  const Target file = co_await c.target();
  if (file.inode.type == client::FileType::directory) co_return c.refuse(Status::is_directory);
  if (file.inode.type != client::FileType::regular) co_return c.refuse(Status::invalid);
  const u64 number = detail::lock_owner(c.session->client->id, owner.name.text());
  const client::Lock wanted = co_await lock_of(c, range, kind, number);
  const detail::OpenFiles::Use open = co_await c.context.open.get(file.files(), file.inode.id, false);
  const std::optional<client::Lock> other = co_await file.files().test_lock(open.handle(), wanted);
  if (!other) co_return Result<void>();
  put_denied(c, *other);
  co_return c.refuse(Status::denied);
}

Done unlock(Compound& c) {
  const u32 kind = co_await c.read<u32>();
  co_await c.read<u32>();
  const Stateid id = c.real(co_await c.read<Stateid>());
  const ByteRange range = co_await c.read<ByteRange>();
  const Opens::Found found = c.session->client->opens.find(id);
  if (found.status != Status::ok) co_return c.refuse(found.status);
  if (found.locks == nullptr) co_return c.refuse(Status::bad_stateid);
  const client::Lock which = co_await lock_of(c, range, kind, found.locks->number);
  co_await found.open->share->files->unlock(found.open->use.handle(), which);
  found.locks->held.remove({which.start, which.end});
  ++found.locks->id.sequence;
  c.stateid = found.locks->id;
  c.out.put(found.locks->id);
  co_return Result<void>();
}

}  // namespace claudefs::access::nfs::v4
