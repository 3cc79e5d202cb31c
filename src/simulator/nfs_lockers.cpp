#include "simulator/nfs_lockers.h"

#include <fmt/format.h>

#include "base/probe.h"
#include "meta/lease_operations.h"
#include "meta/names.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;
using access::nfs::v4::Op;
using access::nfs::v4::Operations;
using access::nfs::v4::Stateid;
using access::nfs::v4::Status;
using access::nfs::v4::Values;
using runtime::Task;

namespace {

constexpr u64 kBytes = 8, kBytesAtOnce = 3;
constexpr u32 kWriteWithoutDelegation = 0x402, kDenyRead = 1, kToWrite = 2;
constexpr u64 kToTheEnd = ~u64{0};
// A gateway that lives keeps it for this time though the client is silent, and one that has died for longer.
// Clocks drift by up to 3 %.
constexpr runtime::Duration kNfsSurelyKept = std::chrono::seconds(access::nfs::v4::kLeaseSeconds) * 9 / 10;
static_assert(kNfsSurelyKept < meta::kLocksLeft);

// 0 as its number stands for the newest state.
Stateid id_after(access::nfs::XdrReader& in, std::initializer_list<Op> all) {
  for (const Op op : all) access::nfs::v4::next_result(in, op);
  Stateid out = access::nfs::read_xdr<Stateid>(in).value_or(Stateid());
  out.sequence = 0;
  return out;
}

}  // namespace

NfsLockers::NfsLockers(Workload& workload, sim::Node& machine, const std::string& server,
                       sim::RandomStream random, std::function<void()> crash)
    : workload_(workload),
      machine_(machine),
      random_(random),
      crash_(std::move(crash)),
      file_(machine.name() + ".locks") {
  for (const char* which : {"a", "b"}) {
    const std::string name = fmt::format("{}.{}", machine.name(), which);
    Locker& made = *lockers_.emplace_back(std::make_unique<Locker>(
        Locker{.name = name, .client = std::make_unique<NfsClient>(machine, server, name)}));
    made.client->on_new_session([this, &made] { return reclaim(&made); });
  }
  lockers_.front()->denies = kDenyRead;
}

void NfsLockers::begin(runtime::Scope& scope, Buffer root, client::FileSystem& mount) {
  for (const auto& each : lockers_) scope.spawn(use(each.get(), root));
  scope.spawn(use_mount(&mount));
}

NfsLockers::Range NfsLockers::some_range() {
  const u64 start = random_.between(0, kBytes - 1);
  return {start, random_.between(1, kBytesAtOnce)};
}

Task<void> NfsLockers::pause(runtime::Duration most) {
  co_await machine_.executor().sleep(random_.between_times(1ms, most));
}

void NfsLockers::judge(const std::string& by, const Range& range, runtime::Instant asked, Got got) {
  for (const auto& other : lockers_) {
    const bool conflicts =
        got == Got::flock ? other->range.length == kToTheEnd : other->range.overlaps(range);
    if (other->name == by || !conflicts) continue;
    if (other->kept_from <= asked && now() < other->kept_until)
      workload_.violation(
          fmt::format("{} hears that a range is free which {} has locked by NFS", by, other->name));
    if (got != Got::test && other->granted && *other->granted <= asked) other->lost = true;
  }
}

Task<void> NfsLockers::try_denied_open(client::FileSystem* files, InodeId inode) {
  const runtime::Instant asked = now();
  const Result<client::Opened> file = co_await files->open(inode, {}).result();
  if (!file) co_return;
  for (const auto& other : lockers_)
    if (other->denies != 0 && other->kept_from <= asked && now() < other->kept_until)
      workload_.violation(
          fmt::format("a mount opens a file for reading, which {} denies by NFS", other->name));
  (void)co_await files->release(file->handle).result();
}

Task<void> NfsLockers::use(Locker* self, Buffer root) {
  for (;; co_await pause(3s)) {
    co_await self->client->begin();
    if (!self->opened && !co_await open(self, root)) continue;
    self->range = random_.chance(200'000) ? Range{0, kToTheEnd} : some_range();
    if (random_.chance(300'000)) co_await test(self);
    const Result<Status> got = co_await lock(self, false).result();
    if (!got || *got != Status::ok) continue;
    if (random_.chance(200'000))
      crash_();
    else if (random_.chance(300'000)) {  // unresponsive for longer than its lease, or than locks are kept
      const runtime::Duration silence = self->denies != 0 ? 2 * kNfsSurelyKept : meta::kLocksLeft + 40s;
      co_await machine_.executor().sleep(silence);
    }
    co_await pause(3s);
    // The client may have lost its session, and reclaims the lock with this.
    if (self->lost || random_.coin()) (void)co_await lock(self, false).result();
    co_await unlock(self);
  }
}

Task<bool> NfsLockers::open(Locker* self, Buffer root) {
  constexpr u32 kMakes = 1, kUnchecked = 0, kByName = 0;
  Operations open;
  open.then(Op::put_handle, root);
  open.then(Op::open, u32{0}, kWriteWithoutDelegation, self->denies, u64{0}, self->name, kMakes, kUnchecked,
            Values(), kByName, file_);
  Operations find;
  find.then(Op::put_handle, root).then(Op::lookup, file_).then(Op::get_handle);
  Result<NfsClient::Reply> opened = co_await self->client->ask(std::move(open)).result();
  if (!opened || opened->status != Status::ok) co_return false;
  Result<NfsClient::Reply> found = co_await self->client->ask(std::move(find)).result();
  if (!found || found->status != Status::ok) co_return false;
  for (const Op op : {Op::put_handle, Op::lookup, Op::get_handle})
    access::nfs::v4::next_result(found->results, op);
  found->results.get(self->file);
  self->opened = id_after(opened->results, {Op::put_handle, Op::open});
  co_return true;
}

Task<Result<Status>> NfsLockers::lock(Locker* self, bool reclaims) {
  const Range range = self->range;
  Operations lock;
  lock.then(Op::put_handle, self->file);
  if (self->locked)
    lock.then(Op::lock, kToWrite, reclaims, range.start, range.length, false, *self->locked, u32{0});
  else
    lock.then(Op::lock, kToWrite, reclaims, range.start, range.length, true, u32{0}, *self->opened, u32{0},
              u64{0}, self->name);
  const runtime::Instant asked = now();
  const bool was_lost = self->lost;
  NfsClient::Reply reply = co_await self->client->ask(std::move(lock));
  workload_.note(fmt::format("NFS     {} {} {}+{}: {}", self->name, reclaims ? "reclaims" : "locks",
                             self->range.start, self->range.length, static_cast<u32>(reply.status)));
  if (reply.status != Status::ok && now() < self->kept_until)
    workload_.violation(fmt::format("{} has a lock by NFS, and hears {} when it {} it", self->name,
                                    static_cast<u32>(reply.status), reclaims ? "reclaims" : "confirms"));
  if (reply.status != Status::ok) co_return reply.status;
  if (reclaims && was_lost)
    workload_.violation(fmt::format("{} reclaims a lock by NFS that another has held meanwhile", self->name));
  self->granted = now();
  self->lost = false;
  self->locked = id_after(reply.results, {Op::put_handle, Op::lock});
  judge(self->name, self->range, asked, Got::lock);
  if (now() >= self->kept_until) self->kept_from = now();
  self->kept_until = std::max(self->kept_until, asked + kNfsSurelyKept);
  co_return reply.status;
}

// The gateway does not know the client any more. So that asks for what it had, before it does anything else.
Task<void> NfsLockers::reclaim(Locker* self) {
  self->opened.reset();
  self->locked.reset();
  constexpr u32 kMakesNothing = 0, kPrevious = 1, kNoDelegation = 0;
  Operations open;
  open.then(Op::put_handle, self->file);
  open.then(Op::open, u32{0}, kWriteWithoutDelegation, self->denies, u64{0}, self->name, kMakesNothing,
            kPrevious, kNoDelegation);
  for (; self->client->has_session() && self->granted; co_await machine_.executor().sleep(100ms)) {
    if (!self->opened) {
      Result<NfsClient::Reply> opened = co_await self->client->ask(open).result();
      if (opened && opened->status == Status::reclaim_bad) {
        if (now() < self->kept_until)
          workload_.violation(fmt::format("{} cannot reclaim its share reservation by NFS", self->name));
        self->granted.reset();
      }
      if (!opened || opened->status != Status::ok) continue;
      self->opened = id_after(opened->results, {Op::put_handle, Op::open});
    }
    const Result<Status> got = co_await lock(self, true).result();
    if (!got) continue;
    if (*got != Status::ok) self->granted.reset();
    if (*got == Status::ok)
      CFS_PROBE(sim_nfs_lock_reclaimed, "a client of NFS gets its lock back from a gateway that starts anew");
    co_return;
  }
}

Task<void> NfsLockers::test(Locker* self) {
  const Range range = self->range;
  Operations test;
  test.then(Op::put_handle, self->file);
  test.then(Op::test_lock, kToWrite, range.start, range.length, u64{0}, self->name);
  const runtime::Instant asked = now();
  const Result<NfsClient::Reply> reply = co_await self->client->ask(std::move(test)).result();
  if (reply && reply->status == Status::ok) judge(self->name, range, asked, Got::test);
}

Task<void> NfsLockers::unlock(Locker* self) {
  co_await self->client->begin();
  self->kept_until = {};  // it may be gone before the answer comes
  self->granted.reset();
  while (self->locked) {
    Operations unlock;
    unlock.then(Op::put_handle, self->file);
    unlock.then(Op::unlock, kToWrite, u32{0}, *self->locked, u64{0}, kToTheEnd);
    if (co_await self->client->ask(std::move(unlock)).result()) co_return;
    co_await machine_.executor().sleep(100ms);
  }
}

Task<void> NfsLockers::use_mount(client::FileSystem* files) {
  for (;; co_await pause(3s)) {
    const Result<client::Inode> inode = co_await files->lookup(meta::kRootInode, file_).result();
    if (!inode) continue;
    if (random_.chance(150'000)) co_await try_denied_open(files, inode->id);
    const Result<client::Opened> file =
        co_await files->open(inode->id, {.read = false, .write = true}).result();
    if (!file) continue;
    const Range range = some_range();
    client::Lock lock;
    lock.owner = 1;
    lock.exclusive = true;
    lock.flock = random_.chance(300'000);
    if (!lock.flock) {
      lock.start = range.start;
      lock.end = range.start + range.length - 1;
    }
    const runtime::Instant asked = now();
    const Result<bool> got = co_await files->set_lock(file->handle, lock).result();
    if (got && *got) judge("a mount", range, asked, lock.flock ? Got::flock : Got::lock);
    co_await pause(1s);
    (void)co_await files->unlock_all(file->handle, lock.owner).result();
    (void)co_await files->release(file->handle).result();
  }
}

}  // namespace claudefs::simulator
