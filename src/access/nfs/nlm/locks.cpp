#include "access/nfs/nlm/locks.h"

#include <algorithm>

#include "access/nfs/nlm/machine_calls.h"
#include "base/log.h"
#include "base/mutant.h"

namespace claudefs::access::nfs::nlm {
namespace {

using namespace std::chrono_literals;

constexpr u64 kLocksMost = 65'536;             // of one machine
constexpr u64 kWaitersMost = 1024;             // of one machine; later ones get a lock only when they ask
constexpr u32 kCallingMost = 64;               // machines at once
constexpr runtime::Duration kSoon = 200ms;     // a call for a lock is answered within that, about
constexpr runtime::Duration kAsksAgain = 90s;  // Linux does so every 30 s
constexpr runtime::Duration kCallEvery = 1min;
constexpr runtime::Duration kGrace = 30s;
constexpr runtime::Duration kAgain = 500ms;
constexpr runtime::Duration kTidyEvery = 1min;
constexpr runtime::Duration kGoneAfter = 10min;
constexpr runtime::Duration kForgottenAfter = 24h;  // who can never be called may still be there

HeldRanges::Range range_of(const client::Lock& lock) { return {lock.start, lock.end}; }
bool overlap(const client::Lock& one, const client::Lock& other) {
  return one.start <= other.end && other.start <= one.end;
}
bool is_held(const Waiter& waiter) {
  return waiter.outcome.has_value() && *waiter.outcome == client::LockOutcome::held;
}

// Status monitors and lock managers name a machine with its domain or without.
std::string_view without_domain(std::string_view name) { return name.substr(0, name.find('.')); }
bool is_same_machine(std::string_view one, std::string_view other) {
  return Address::parse(std::string(other)) || without_domain(one) == without_domain(other);
}

// What a client has sent is part of a larger block.
Test copy_of(const Test& from) {
  Test out = from;
  for (Buffer* bytes : {&out.cookie, &out.place.file, &out.place.owner})
    *bytes = Buffer::copy_of(bytes->span());
  return out;
}

Task<Result<bool>> reserve_for(LockerPtr locker, v4::Mode mode, bool reclaim) {
  const client::ShareReservation wanted{locker->share_number(), locker->identity,
                                        static_cast<u8>(mode.access), static_cast<u8>(mode.denies), reclaim};
  locker->reserved |= mode.denies != 0;
  Result<bool> granted = co_await locker->share->files->reserve_share(locker->inode, wanted).result();
  if (!granted && granted.error().code == Errc::unsupported) granted = true;  // during an upgrade
  if (granted && *granted) locker->reserved = mode.denies != 0;
  co_return granted;
}

}  // namespace

Status status_of(Errc code) {
  switch (code) {
    case Errc::stale:
    case Errc::not_found:
    case Errc::wrong_cluster:
      return Status::stale;
    case Errc::read_only:
      return Status::read_only;
    case Errc::too_big:  // many locks on one file
      return Status::no_locks;
    case Errc::unavailable:
    case Errc::timed_out:
    case Errc::connection_lost:
    case Errc::overloaded:
      return Status::grace;
    default:
      return Status::failed;
  }
}

// A call or a waiter that needs the locker. With the last one an idle locker goes.
class Locks::Use {
 public:
  Use(Locks& of, MachinePtr machine, LockerPtr locker)
      : of_(of), machine_(std::move(machine)), locker_(std::move(locker)) {
    ++locker_->calls;
  }
  ~Use() {
    --locker_->calls;
    of_.leave(machine_, locker_);
  }
  Use(const Use&) = delete;

 private:
  Locks& of_;
  MachinePtr machine_;
  LockerPtr locker_;
};

std::optional<Locker::Key> Locks::key_of(const Buffer& file, const std::string& machine, u32 process,
                                         const Buffer& owner) const {
  const std::optional<detail::FileHandle> handle = context_.handles.read(file);
  if (!handle) return std::nullopt;
  return Locker::Key{handle->volume, handle->inode, handle->generation,
                     machine,        process,       std::string(owner.text())};
}

LockerPtr Locks::find(const std::string& from, const std::optional<Locker::Key>& key) const {
  const auto machine = machines_.find(from);
  if (machine == machines_.end() || !key) return nullptr;
  const auto at = machine->second->lockers.find(*key);
  return at == machine->second->lockers.end() ? nullptr : at->second;
}

MachinePtr Locks::machine_at(const std::string& address) {
  MachinePtr& machine = machines_[address];
  if (machine == nullptr) {
    machine = std::make_shared<Machine>();
    machine->address = address;
    machine->number = ++last_number_;
  }
  machine->heard = context_.env.now();
  return machine;
}

LockerPtr Locks::find_or_add(const Target& file, const MachinePtr& machine, Locker::Key key) {
  if (const auto at = machine->lockers.find(key); at != machine->lockers.end()) return at->second;
  auto made = std::make_shared<Locker>(context_.env.executor(), std::move(key));
  made->share = file.share;
  made->inode = file.inode.id;
  const auto& [volume, inode, generation, name, process, owner] = made->key;
  made->number = detail::lock_owner(machine->number, fmt::format("{} {} {}", process, name, owner));
  made->identity = detail::owner_identity(process, fmt::format("{} {} {}", machine->address, name, owner));
  machine->lockers[made->key] = made;
  sessions_lost_.try_emplace(file.share->files, file.share->files->lease_stats().sessions_lost);
  return made;
}

void Locks::count(Machine& machine, i64 more) {
  machine.locks += static_cast<u64>(more);
  opens_.count_locks(more);
}

Task<Result<void>> Locks::open(LockerPtr locker) {
  if (locker->handle) co_return Result<void>();
  const client::Opened opened = co_await locker->share->files->open_unaudited(locker->inode, {});
  locker->handle = opened.handle;
  co_return Result<void>();
}

// Whatever is locked through the handle is free then.
Task<void> Locks::close(LockerPtr locker, detail::LockFate fate) {
  const auto turn = co_await locker->turn.lock();
  for (const WaiterPtr& waiter : std::vector(locker->waiters)) co_await waiter->ended.wait();
  client::FileSystem* const files = locker->share->files;
  if (!locker->held.empty())
    (void)co_await context_.detached.keep(files, locker->inode, locker->number, fate);
  // When the gateway stops, reservations stay with its session, as its locks do.
  if (locker->reserved && !stopping_.is_set()) {
    if (!co_await context_.detached.keep(files, locker->inode, locker->share_number(), fate))
      (void)co_await reserve_for(locker, v4::Mode(), false).result();
  }
  const std::optional<client::HandleId> handle = std::exchange(locker->handle, std::nullopt);
  if (handle && !CFS_MUTANT(nlm_locks_outlive_client))
    (void)co_await locker->share->files->release(*handle).result();
}

void Locks::leave(const MachinePtr& machine, const LockerPtr& locker) {
  if (!locker->ended && locker->is_idle()) end(machine, locker);
}

void Locks::end(const MachinePtr& machine, const LockerPtr& locker, detail::LockFate fate) {
  if (std::exchange(locker->ended, true)) return;
  count(*machine, -static_cast<i64>(locker->held.size()));
  for (const WaiterPtr& waiter : locker->waiters) {
    waiter->is_cancelled = true;
    waiter->told.set();
    --machine->waiters;
    count(*machine, -1);
  }
  set_share(*machine, *locker, std::nullopt);
  machine->lockers.erase(locker->key);
  if (machine->lockers.empty()) machines_.erase(machine->address);
  scope_.spawn(close(locker, fate));
}

void Locks::end_all(const MachinePtr& machine, detail::LockFate fate) {
  while (!machine->lockers.empty()) end(machine, LockerPtr(machine->lockers.begin()->second), fate);
  machine->number = ++last_number_;
}

void Locks::hold(Machine& machine, Locker& locker, const client::Lock& lock) {
  const i64 before = static_cast<i64>(locker.held.size());
  locker.held.add(range_of(lock));
  count(machine, static_cast<i64>(locker.held.size()) - before);
}

Task<Status> Locks::lock(Target file, std::string from, LockArgs args) {
  // It may have started anew since its last lock. Only its status monitor knows: one kernel may have several
  // of them, each with a state of its own.
  const auto known = machines_.find(from);
  if (const MachinePtr before = known == machines_.end() ? nullptr : known->second;
      before != nullptr && before->state != args.state) {
    const bool is_sure = co_await call_back(before);
    if (!is_sure && before->starts) co_return Status::grace;
  }
  if (!args.reclaim && context_.env.now() < grace_until_ && !CFS_MUTANT(nlm_no_grace))
    co_return Status::grace;
  const std::optional<Locker::Key> key =
      key_of(args.place.file, args.place.machine, args.place.process, args.place.owner);
  if (!key) co_return Status::stale;
  const MachinePtr machine = machine_at(from);
  machine->state = args.state;
  const LockerPtr locker = find_or_add(file, machine, *key);
  const Use use(*this, machine, locker);
  std::optional<client::Lock> wanted = detail::lock_of(args.place.range, args.exclusive, locker->number);
  if (!wanted) co_return Status::range_too_big;
  wanted->identity = locker->identity;
  if (machine->locks >= kLocksMost || !opens_.has_room()) {
    log::warn("nfs", "a lock is refused: there are too many",
              {log::kv("client", from), log::kv("its locks", machine->locks)});
    co_return Status::no_locks;
  }
  co_await known_.add(from);
  if (args.reclaim || !args.waits) co_return co_await take(machine, locker, *wanted, args.reclaim);
  co_return co_await wait(machine, locker, Test{args.cookie, args.exclusive, args.place}, *wanted);
}

Task<Status> Locks::take(MachinePtr machine, LockerPtr locker, client::Lock lock, bool reclaim) {
  const auto turn = co_await locker->turn.lock();
  if (locker->ended) co_return Status::grace;
  const Result<void> opened = co_await open(locker).result();
  if (!opened) co_return status_of(opened.error().code);
  client::FileSystem* const files = locker->share->files;
  auto step = reclaim ? files->reclaim_lock(*locker->handle, lock) : files->set_lock(*locker->handle, lock);
  const Result<bool> got = co_await std::move(step).result();
  // What was locked through the handle went with the session. The client is told to ask for it again.
  if (!got && sessions_lost_.at(files) != files->lease_stats().sessions_lost) co_return Status::grace;
  if (!got) co_return status_of(got.error().code);
  if (!*got && reclaim) context_.note_refused_reclaim(machine->address, locker->inode);
  if (!*got) co_return Status::denied;
  if (locker->ended) co_return Status::grace;  // the lock goes with the handle
  hold(*machine, *locker, lock);
  co_return Status::granted;
}

Task<Status> Locks::wait(MachinePtr machine, LockerPtr locker, Test wanted, client::Lock lock) {
  const auto same = [&](const WaiterPtr& other) {
    return other->lock.start == lock.start && other->lock.end == lock.end &&
           other->lock.exclusive == lock.exclusive;
  };
  const auto known = std::ranges::find_if(locker->waiters, same);
  WaiterPtr waiter = known == locker->waiters.end() ? nullptr : *known;
  if (waiter == nullptr) {
    if (locker->ended) co_return Status::grace;
    if (machine->waiters >= kWaitersMost) {
      const Status status = co_await take(machine, locker, lock, false);
      co_return status == Status::denied ? Status::blocked : status;
    }
    waiter = std::make_shared<Waiter>(context_.env.executor(), copy_of(wanted), lock);
    locker->waiters.push_back(waiter);
    ++machine->waiters;
    count(*machine, 1);
    scope_.spawn(run(machine, locker, waiter));
  }
  ++waiter->asking;
  const bool ended = co_await waiter->ended.wait_until(context_.env.now() + kSoon);
  --waiter->asking;
  co_return ended ? settle(*machine, *locker, waiter) : Status::blocked;
}

Task<void> Locks::wait_for_cluster(LockerPtr locker, WaiterPtr waiter) {
  Result<void> opened = fail(Errc::cancelled);
  {
    const auto turn = co_await locker->turn.lock();
    if (!locker->ended) opened = co_await open(locker).result();
  }
  if (opened)
    waiter->outcome =
        co_await locker->share->files->wait_for_lock(*locker->handle, waiter->lock, *waiter).result();
  else
    waiter->outcome = fail(opened.error());
  waiter->ended.set();
}

Task<void> Locks::run(MachinePtr machine, LockerPtr locker, WaiterPtr waiter) {
  const Use use(*this, machine, locker);
  co_await wait_for_cluster(locker, waiter);
  if (waiter->asking != 0) co_return;  // that call's answer tells the client
  if (is_held(*waiter) && !waiter->told.is_set()) {
    const Result<Status> said = co_await tell(machine, waiter).result();
    if (said && *said == Status::granted) (void)settle(*machine, *locker, waiter);
    if (said && *said == Status::denied) (void)co_await give_up(machine, locker, waiter);
  }
  // A client that cannot be called asks again by itself.
  if (!co_await waiter->told.wait_until(context_.env.now() + kAsksAgain))
    (void)co_await give_up(machine, locker, waiter);
}

Task<Result<Status>> Locks::tell(MachinePtr machine, WaiterPtr waiter) {
  XdrWriter arguments;
  arguments.put(waiter->wanted);
  XdrReader in(co_await call_machine(&context_.env, machine->address, kLockManager, kLockManagerVersion,
                                     static_cast<u32>(Procedure::granted), std::move(arguments)));
  (void)read_xdr<Buffer>(in);
  const std::optional<Status> status = read_xdr<Status>(in);
  if (!status) co_return fail(Errc::unsupported, "the client answers something else");
  co_return *status;
}

// The client learns with this answer how its waiting has ended.
Status Locks::settle(Machine& machine, Locker& locker, const WaiterPtr& waiter) {
  if (locker.ended) return Status::grace;
  if (!waiter->told.is_set()) {
    forget(machine, locker, waiter);
    if (is_held(*waiter)) hold(machine, locker, waiter->lock);
  }
  if (!waiter->outcome) return status_of(waiter->outcome.error().code);
  if (*waiter->outcome == client::LockOutcome::held) return Status::granted;
  return *waiter->outcome == client::LockOutcome::would_deadlock ? Status::deadlock : Status::denied;
}

void Locks::forget(Machine& machine, Locker& locker, const WaiterPtr& waiter) {
  waiter->told.set();
  std::erase(locker.waiters, waiter);
  --machine.waiters;
  count(machine, -1);
}

// Returns false if the client has the lock.
Task<bool> Locks::give_up(MachinePtr machine, LockerPtr locker, WaiterPtr waiter) {
  waiter->is_cancelled = true;
  co_await waiter->ended.wait();
  if (waiter->told.is_set()) co_return !is_held(*waiter);
  forget(*machine, *locker, waiter);
  const bool held = is_held(*waiter);
  waiter->outcome = client::LockOutcome::interrupted;
  if (!held || CFS_MUTANT(nlm_unwanted_lock_stays)) co_return true;
  const auto turn = co_await locker->turn.lock();
  // The program may have had some of it before.
  for (const HeldRanges::Range part : locker->held.missing_in(range_of(waiter->lock))) {
    client::Lock unwanted = waiter->lock;
    unwanted.start = part.start;
    unwanted.end = part.end;
    if (locker->handle) (void)co_await locker->share->files->unlock(*locker->handle, unwanted).result();
  }
  co_return true;
}

Task<Result<std::optional<Holder>>> Locks::test(Target file, std::string from, Test args) {
  const Place& place = args.place;
  const LockerPtr locker = find(from, key_of(place.file, place.machine, place.process, place.owner));
  const u64 number = locker == nullptr ? 2 : locker->number;  // real owners are odd
  const std::optional<client::Lock> wanted = detail::lock_of(place.range, args.exclusive, number);
  if (!wanted) co_return fail(Errc::out_of_range);
  const detail::OpenFiles::Use open = co_await context_.open.get(file.files(), file.inode.id, false);
  const std::optional<client::Lock> other = co_await file.files().test_lock(open.handle(), *wanted);
  if (!other) co_return std::nullopt;
  co_return Holder{other->exclusive, other->pid, Buffer::copy_of(fmt::format("{:x}", other->owner)),
                   detail::range_of(*other)};
}

Task<Status> Locks::cancel(std::string from, Cancel args) {
  const Place& place = args.place;
  const LockerPtr locker = find(from, key_of(place.file, place.machine, place.process, place.owner));
  if (locker == nullptr) co_return Status::denied;
  const std::optional<client::Lock> wanted = detail::lock_of(place.range, args.exclusive, locker->number);
  const MachinePtr machine = machines_.at(from);
  const Use use(*this, machine, locker);
  for (const WaiterPtr& waiter : std::vector(locker->waiters)) {
    if (!wanted || range_of(waiter->lock) != range_of(*wanted)) continue;
    co_return co_await give_up(machine, locker, waiter) ? Status::granted : Status::denied;
  }
  co_return Status::denied;
}

Task<Status> Locks::unlock(std::string from, Unlock args) {
  const Place& place = args.place;
  const LockerPtr locker = find(from, key_of(place.file, place.machine, place.process, place.owner));
  if (locker == nullptr) co_return Status::granted;
  const std::optional<client::Lock> which = detail::lock_of(place.range, true, locker->number);
  if (!which) co_return Status::granted;
  const MachinePtr machine = machines_.at(from);
  const Use use(*this, machine, locker);
  for (const WaiterPtr& waiter : std::vector(locker->waiters))
    if (overlap(waiter->lock, *which)) (void)co_await give_up(machine, locker, waiter);
  const auto turn = co_await locker->turn.lock();
  if (!locker->handle || locker->ended) co_return Status::granted;
  const Result<void> done = co_await locker->share->files->unlock(*locker->handle, *which).result();
  if (!done && status_of(done.error().code) == Status::grace) co_return Status::grace;
  if (locker->ended) co_return Status::granted;
  const i64 before = static_cast<i64>(locker->held.size());
  locker->held.remove(range_of(*which));
  count(*machine, static_cast<i64>(locker->held.size()) - before);
  co_return Status::granted;
}

void Locks::set_share(Machine& machine, Locker& locker, std::optional<v4::Mode> mode) {
  const std::tuple key(locker.file().files, locker.inode, machine.address);
  if (const std::optional<v4::Mode> before = std::exchange(locker.open_as, mode)) {
    opens_.remove(locker.file(), *before);
    if (before->denies != 0) context_.nlm_shares.erase(context_.nlm_shares.find(key));
    --machine.locks;
  }
  if (!mode) return;
  opens_.add(locker.file(), *mode);
  if (mode->denies != 0) context_.nlm_shares.insert(key);
  ++machine.locks;
}

Task<Status> Locks::share(Target file, std::string from, Share args) {
  const v4::Mode wanted{args.access, args.denies};
  const std::optional<Locker::Key> key = key_of(args.file, args.machine, 0, args.owner);
  if (!key || wanted.access > v4::kBoth || wanted.denies > v4::kBoth) co_return Status::failed;
  const MachinePtr machine = machine_at(from);
  const LockerPtr locker = find_or_add(file, machine, *key);
  const Use use(*this, machine, locker);
  if (wanted.denies != 0) co_await known_.add(from);
  const auto turn = co_await locker->turn.lock();
  if (locker->ended) co_return Status::grace;
  if (machine->locks >= kLocksMost || !opens_.has_room()) co_return Status::no_locks;
  const std::optional<v4::Mode> before = locker->open_as;
  if (opens_.is_in_the_way(locker->file(), wanted, before.value_or(v4::Mode()))) co_return Status::denied;
  set_share(*machine, *locker, wanted);
  if (wanted.denies == 0 && !locker->reserved && !meta::may_deny(file.inode, wanted.access))
    co_return Status::granted;
  const Result<bool> granted = co_await reserve_for(locker, wanted, args.reclaim).result();
  if (locker->ended) co_return Status::grace;
  if (granted && *granted) co_return Status::granted;
  set_share(*machine, *locker, before);
  co_return granted ? Status::denied : status_of(granted.error().code);
}

Task<void> Locks::unshare(std::string from, Share args) {
  const LockerPtr locker = find(from, key_of(args.file, args.machine, 0, args.owner));
  if (locker == nullptr) co_return;
  const MachinePtr machine = machines_.at(from);
  const Use use(*this, machine, locker);
  const auto turn = co_await locker->turn.lock();
  set_share(*machine, *locker, std::nullopt);
  if (locker->reserved) (void)co_await reserve_for(locker, v4::Mode(), false).result();
}

void Locks::free_all(const std::string& from, const std::string& name) {
  const auto at = machines_.find(from);
  if (at == machines_.end()) return;
  const MachinePtr machine = at->second;
  log::info("nfs", "a client has started anew; what it had locked is free now",
            {log::kv("client", from), log::kv("name", name)});
  std::vector<LockerPtr> lockers;
  for (const auto& [key, locker] : machine->lockers)
    if (is_same_machine(locker->machine(), name)) lockers.push_back(locker);
  for (const LockerPtr& locker : lockers) end(machine, locker);
  machine->number = ++last_number_;
}

// Calls its lock manager, which says that it is there, and its status monitor, which says whether it has
// started anew. Linux tells that by itself, too, but only over UDP. Returns whether it is sure now.
Task<bool> Locks::call_back(MachinePtr machine) {
  machine->called = context_.env.now();
  const Result<Buffer> answer =
      co_await call_machine(&context_.env, machine->address, kLockManager, kLockManagerVersion, 0, {})
          .result();
  if (!answer || stopping_.is_set()) co_return false;
  machine->answers = true;
  machine->heard = context_.env.now();
  XdrWriter whom;
  whom.put(std::string("localhost"));
  const Result<Buffer> said =
      co_await call_machine(&context_.env, machine->address, kStatusMonitor, kStatusMonitorVersion,
                            static_cast<u32>(MonitorProcedure::state), std::move(whom))
          .result();
  if (!said) co_return false;
  XdrReader in(*said);
  const bool is_known = in.number() == 0;
  const u32 starts = in.number();
  if (!in.ok() || !is_known) co_return false;
  const std::optional<u32> before = std::exchange(machine->starts, starts);
  if (!before || *before == starts) co_return true;
  log::info("nfs", "a client has started anew; what it had locked is free now",
            {log::kv("client", machine->address)});
  end_all(machine);
  co_return true;
}

Task<Result<void>> Locks::recover(std::string file) {
  to_tell_ = co_await known_.load(std::move(file));
  if (!to_tell_.empty()) grace_until_ = runtime::Instant::never();  // it begins when they are told
  co_return Result<void>();
}

// `server`: a name or an address by which the machine may know us.
Task<void> Locks::tell_restart(std::string machine, std::string server) {
  // Any number will do that is another one than that of the last run.
  const u32 state = (static_cast<u32>(context_.env.random().next()) & 0x7fffffff) | 1;
  constexpr int kTries = 3;
  const auto turn = co_await telling_.acquire();
  for (int i = 0; i < kTries && !stopping_.is_set(); ++i) {
    XdrWriter arguments;
    arguments.put(Started{server, state});
    const Result<Buffer> told =
        co_await call_machine(&context_.env, machine, kStatusMonitor, kStatusMonitorVersion,
                              static_cast<u32>(MonitorProcedure::notify), std::move(arguments))
            .result();
    if (told) co_return;
    (void)co_await stopping_.wait_until(context_.env.now() + kAgain);
  }
  log::warn("nfs", "a client of NFS 3 has lost its locks, and could not be told to ask for them again",
            {log::kv("client", machine)});
}

// The cluster has ended a session that it has not heard of for a while, and its locks with it.
void Locks::look_after_sessions() {
  std::vector<std::pair<MachinePtr, LockerPtr>> lost;
  for (auto& [files, before] : sessions_lost_) {
    const u64 now = files->lease_stats().sessions_lost;
    if (std::exchange(before, now) == now) continue;
    for (const auto& [address, machine] : machines_)
      for (const auto& [key, locker] : machine->lockers)
        if (locker->share->files == files) lost.emplace_back(machine, locker);
  }
  for (const auto& [machine, locker] : lost) {
    to_tell_.insert(machine->address);
    end(machine, locker, detail::LockFate::detach);
  }
}

void Locks::look_after_restart() {
  const runtime::Instant now = context_.env.now();
  if (!to_tell_.empty()) {
    log::info("nfs", "clients of NFS 3 are told to ask for their locks again",
              {log::kv("clients", to_tell_.size())});
    grace_until_ = now + kGrace;
    for (const std::string& machine : std::exchange(to_tell_, {}))
      scope_.spawn(tell_restart(machine, "claudefs"));
  }
  if (now < grace_until_ || now - tidied_ < kTidyEvery) return;
  tidied_ = now;
  scope_.spawn(known_.set(addresses()));
}

std::set<std::string> Locks::addresses() const {
  std::set<std::string> out;
  for (const auto& [address, machine] : machines_) out.insert(address);
  return out;
}

void Locks::welcome(const std::string& address, const std::set<std::string>& machines) {
  log::info("nfs", "an address has come here; clients of NFS 3 are told to ask for their locks again",
            {log::kv("address", address), log::kv("clients", machines.size())});
  for (const std::string& machine : machines) scope_.spawn(tell_restart(machine, address));
}

void Locks::dismiss(const std::set<std::string>& machines) {
  for (const std::string& address : machines)
    if (const auto at = machines_.find(address); at != machines_.end())
      end_all(MachinePtr(at->second), detail::LockFate::detach);
}

void Locks::look_after() {
  look_after_sessions();
  look_after_restart();
  const runtime::Instant now = context_.env.now();
  std::vector<MachinePtr> all;
  for (const auto& [address, machine] : machines_) all.push_back(machine);
  for (const MachinePtr& machine : all) {
    if (now - machine->heard >= (machine->answers ? kGoneAfter : kForgottenAfter)) {
      log::warn("nfs", "a client is gone; what it had locked is free now",
                {log::kv("client", machine->address)});
      end_all(machine);
    } else if (machine->called == runtime::Instant{} || now - machine->called >= kCallEvery) {
      if (calling_ < kCallingMost) scope_.spawn(call_and_count(machine));
    }
  }
}

Task<void> Locks::call_and_count(MachinePtr machine) {
  ++calling_;
  (void)co_await call_back(std::move(machine));
  --calling_;
}

Task<void> Locks::end_waits() {
  stopping_.set();
  std::vector<Task<bool>> waiting;
  for (const auto& [address, machine] : machines_)
    for (const auto& [key, locker] : machine->lockers)
      for (const WaiterPtr& waiter : locker->waiters) waiting.push_back(give_up(machine, locker, waiter));
  (void)co_await runtime::join_all(context_.env.executor(), std::move(waiting));
}

Task<void> Locks::stop() {
  while (!machines_.empty()) end_all(MachinePtr(machines_.begin()->second));
  co_await scope_.join();
}

}  // namespace claudefs::access::nfs::nlm
