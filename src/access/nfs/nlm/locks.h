// What clients have locked. The locks are those of the cluster; this is the list of them by client, so that
// they end with it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "access/nfs/detail/context.h"
#include "access/nfs/nlm/held_ranges.h"
#include "access/nfs/nlm/known_machines.h"
#include "access/nfs/nlm/types.h"
#include "access/nfs/v4/all_opens.h"
#include "runtime/scope.h"

namespace claudefs::access::nfs::nlm {

using detail::Target;
using runtime::Task;

// A program waits for a lock.
struct Waiter final : client::LockWait {
  Waiter(runtime::Executor& executor, Test wanted_, const client::Lock& lock_)
      : wanted(std::move(wanted_)), lock(lock_), ended(executor), told(executor) {}
  bool cancelled() const override { return is_cancelled; }
  const Test wanted;  // as the client has asked
  const client::Lock lock;
  bool is_cancelled = false;
  u32 asking = 0;        // calls that want to know how it ends
  runtime::Event ended;  // the outcome is there
  runtime::Event told;   // the client knows it, or does not want to
  Result<client::LockOutcome> outcome = client::LockOutcome::interrupted;
};
using WaiterPtr = std::shared_ptr<Waiter>;

// A program that locks one file, or has it open as DOS does. It has a handle of its own, because a handle is
// of no use any more when its locks are lost.
struct Locker {
  // Volume, inode, generation; then machine, process and owner as the client says.
  using Key = std::tuple<VolumeId, InodeId, u32, std::string, u32, std::string>;
  Locker(runtime::Executor& executor, Key key_) : key(std::move(key_)), turn(executor) {}
  const Key key;
  const std::string& machine() const { return std::get<3>(key); }
  SharePtr share;
  InodeId inode{};
  u64 number = 0;    // stands for the program in the cluster, in all files
  u64 identity = 0;  // the same at every gateway
  std::optional<client::HandleId> handle;
  HeldRanges held;
  std::vector<WaiterPtr> waiters;
  std::optional<v4::Mode> open_as;
  u64 share_number() const { return number ^ 2; }  // its share reservation is another owner in the cluster
  bool reserved = false;                           // the cluster may have one
  u32 calls = 0;                                   // under way
  bool ended = false;
  runtime::Mutex turn;  // to change `held` together with the cluster
  bool is_idle() const { return calls == 0 && held.empty() && waiters.empty() && !open_as; }
  v4::AllOpens::File file() const { return {share->files, inode}; }
};
using LockerPtr = std::shared_ptr<Locker>;

// A machine, by its address.
struct Machine {
  std::string address;
  // Part of what its programs are in the cluster. It is another one after a new start: the end of the old
  // locks may still be under way.
  u64 number = 0;
  std::map<Locker::Key, LockerPtr> lockers;
  u64 locks = 0;  // ranges, waiters and opens of them all
  u64 waiters = 0;
  runtime::Instant heard{};   // of its last call or answer
  runtime::Instant called{};  // by us
  bool answers = false;       // it can be called
  u32 state = 0;              // as its last lock said
  std::optional<u32> starts;  // as its status monitor says
};
using MachinePtr = std::shared_ptr<Machine>;

Status status_of(Errc code);

class Locks {
 public:
  // `opens` are those of NFS 4, which the opens of DOS clients exclude.
  Locks(detail::Context& context, v4::AllOpens& opens)
      : context_(context),
        opens_(opens),
        known_(context.env),
        telling_(context.env.executor(), kToldAtOnce),
        stopping_(context.env.executor()),
        scope_(context.env.executor()) {}

  // Before the first call: machines that had locks in the last run are told to ask for them again, and only
  // they get any for a while. The file says which they are. Errors: those of the disk.
  Task<Result<void>> recover(std::string file);

  Task<Status> lock(Target file, std::string from, LockArgs args);
  // Nothing: it could be locked.
  Task<Result<std::optional<Holder>>> test(Target file, std::string from, Test args);
  Task<Status> cancel(std::string from, Cancel args);
  Task<Status> unlock(std::string from, Unlock args);
  Task<Status> share(Target file, std::string from, Share args);
  Task<void> unshare(std::string from, Share args);
  // The machine has started anew, or its user wants to be rid of all locks.
  void free_all(const std::string& from, const std::string& machine);

  void hear(const std::string& from) {  // it has called
    if (const auto at = machines_.find(from); at != machines_.end()) at->second->heard = context_.env.now();
  }
  void look_after();                        // every second, as soon as files are found by their handles
  std::set<std::string> addresses() const;  // of the machines
  // Machines that had locks at another server come here: its address has moved.
  void welcome(const std::string& address, const std::set<std::string>& machines);
  void dismiss(const std::set<std::string>& machines);  // they go to another server, and reclaim their locks
  // When nobody calls any more. First the locks go that came for programs which do not know it.
  Task<void> end_waits();
  Task<void> stop();
  std::size_t machines() const { return machines_.size(); }

 private:
  class Use;
  std::optional<Locker::Key> key_of(const Buffer& file, const std::string& machine, u32 process,
                                    const Buffer& owner) const;
  LockerPtr find(const std::string& from, const std::optional<Locker::Key>& key) const;
  LockerPtr find_or_add(const Target& file, const MachinePtr& machine, Locker::Key key);
  MachinePtr machine_at(const std::string& address);
  Task<Result<void>> open(LockerPtr locker);
  Task<void> close(LockerPtr locker, detail::LockFate fate);
  void set_share(Machine& machine, Locker& locker, std::optional<v4::Mode> mode);
  void leave(const MachinePtr& machine, const LockerPtr& locker);
  void end(const MachinePtr& machine, const LockerPtr& locker,
           detail::LockFate fate = detail::LockFate::release);
  void end_all(const MachinePtr& machine, detail::LockFate fate = detail::LockFate::release);
  void count(Machine& machine, i64 more);

  Task<Status> take(MachinePtr machine, LockerPtr locker, client::Lock lock, bool reclaim);
  Task<Status> wait(MachinePtr machine, LockerPtr locker, Test wanted, client::Lock lock);
  Task<void> run(MachinePtr machine, LockerPtr locker, WaiterPtr waiter);
  Task<void> wait_for_cluster(LockerPtr locker, WaiterPtr waiter);
  Task<Result<Status>> tell(MachinePtr machine, WaiterPtr waiter);
  Status settle(Machine& machine, Locker& locker, const WaiterPtr& waiter);
  Task<bool> give_up(MachinePtr machine, LockerPtr locker, WaiterPtr waiter);
  void forget(Machine& machine, Locker& locker, const WaiterPtr& waiter);
  void hold(Machine& machine, Locker& locker, const client::Lock& lock);
  Task<void> tell_restart(std::string machine, std::string server);
  void look_after_restart();
  void look_after_sessions();
  Task<bool> call_back(MachinePtr machine);
  Task<void> call_and_count(MachinePtr machine);

  detail::Context& context_;
  v4::AllOpens& opens_;
  std::map<std::string, MachinePtr> machines_;
  u64 last_number_ = 0;
  u32 calling_ = 0;  // machines, now

  static constexpr std::size_t kToldAtOnce = 256;
  KnownMachines known_;
  std::map<client::FileSystem*, u64> sessions_lost_;  // when all that is in the list was locked
  std::set<std::string> to_tell_;                     // that their locks are gone
  runtime::Instant grace_until_{};                    // only who had locks before gets them
  runtime::Instant tidied_{};                         // known_
  runtime::Semaphore telling_;
  runtime::Event stopping_;
  runtime::Scope scope_;
};

}  // namespace claudefs::access::nfs::nlm
