// The workload's locks. A lane holds only one lock at a time, so there are no deadlocks.
#include <fmt/format.h>

#include "simulator/workload.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;

namespace {

// A client looks for a cancellation only while it waits for its turn.
class Patient final : public client::LockWait {
 public:
  explicit Patient(std::function<void()> on_sleep) : on_sleep_(std::move(on_sleep)) {}
  bool cancelled() const override {
    on_sleep_();
    return false;
  }

 private:
  std::function<void()> on_sleep_;
};

client::Lock draw_lock(sim::RandomStream& random, u64 owner) {
  client::Lock lock;
  lock.owner = owner;
  lock.flock = random.coin();
  lock.exclusive = random.chance(700'000);
  if (lock.flock) return lock;
  lock.start = 10 * random.between(0, 3);
  lock.end = lock.start + 10 * random.between(1, 3) - 1;
  return lock;
}

}  // namespace

runtime::Task<void> Workload::watch_wait(Client* client, client::HandleId handle, u64 number, bool flock) {
  const client::Lock all{.owner = number, .flock = flock, .exclusive = true};
  while (locks_.is_waiting(number)) {
    const auto other = co_await client->files().test_lock(handle, all).result();
    locks_.probe(number, other ? std::optional(!other->has_value()) : std::nullopt, now());
    co_await client->machine->executor().sleep(100ms);
  }
}

runtime::Task<void> Workload::hold_lock(Client* client, Random* random) {
  const Result<InodeId> inode = co_await find_file(client, random, true).result();
  if (!inode) co_return;
  const Result<OpenFile> file = co_await open(client, *inode, true).result();
  if (!file) co_return;
  const u64 number = ++last_lock_;
  const client::Lock lock = draw_lock(*random, number);
  const Process by = process(*client);
  note(fmt::format("lock    client {} file {:#x} lock {}: {} {} [{}, {}]", client->number, *inode, number,
                   lock.flock ? "flock" : "fcntl", lock.exclusive ? "exclusive" : "shared", lock.start,
                   lock.end));
  bool held = false;
  const LockOracle::Held wanted{*inode, lock.flock, lock.exclusive, lock.start, lock.end, by};
  runtime::Scope watcher(client->machine->executor());
  if (random->coin() || (plan_.lock_crowd && random->coin())) {
    if (plan_.lock_crowd) {
      locks_.begin_wait(number, wanted, now());
      watcher.spawn(watch_wait(client, file->handle, number, lock.flock));
    }
    Patient wait([this, number] { locks_.sleeps(number, now()); });
    const auto outcome = co_await client->files().wait_for_lock(file->handle, lock, wait).result();
    held = outcome && *outcome == client::LockOutcome::held;
  } else {
    const Result<bool> outcome = co_await client->files().set_lock(file->handle, lock).result();
    held = outcome && *outcome;
  }
  note(fmt::format("lock    {} {}", number, held ? "held" : "not held"));
  if (held) locks_.granted(number, wanted, now());
  locks_.end_wait(number);
  if (held) {
    ++report_.operations;
    co_await client->machine->executor().sleep(random->between_times(0ms, plan_.lock_hold_max));
    locks_.released(number);
    if (random->coin()) (void)co_await client->files().unlock(file->handle, lock).result();
  }
  if (plan_.lock_crowd) co_await watcher.join();
  co_await release(client, *file);
}

// Judges the answers that are wrong unless a session was lost, now that all lost sessions are known.
void Workload::judge_suspicions() {
  for (const auto& client : cluster_.clients())
    if (client->ready && client->files().lease_stats().sessions_lost != 0) lost(process(*client));
  take_counts();
  complain(names_.judge_suspicions());
  if (std::optional<std::string> wrong = content_.judge_suspicions()) violation(std::move(*wrong));
  if (std::optional<std::string> wrong = locks_.judge_suspicions()) violation(std::move(*wrong));
}

void Workload::lost(Process by) {
  content_.lost(by);
  locks_.lost(by);
}

}  // namespace claudefs::simulator
