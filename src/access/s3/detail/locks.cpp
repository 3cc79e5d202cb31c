// A named lock is a byte-range lock on one of a few files, which lie in different metadata shards.
#include <fcntl.h>

#include "access/s3/catalog.h"
#include "access/s3/detail/digest.h"

namespace claudefs::access::s3 {
namespace {

constexpr u64 kLockFiles = 64;
constexpr runtime::Duration kLockTimeout = std::chrono::seconds(30);

struct LockDeadline final : client::LockWait {
  explicit LockDeadline(runtime::Env& clock) : env(clock), deadline(clock.now() + kLockTimeout) {}
  bool cancelled() const override { return env.now() > deadline; }
  runtime::Env& env;
  runtime::Instant deadline;
};

// Waiters of one gateway queue here, so that only the first of them polls the cluster.
struct HeldLock {
  std::shared_ptr<runtime::Mutex> queue;
  runtime::Mutex::Guard turn;
  std::optional<path::File> file;
};

Task<void> release_held_lock(std::unique_ptr<HeldLock> held) {
  if (held->file) (void)co_await held->file->close();  // a lost session has released it too
}

}  // namespace

Task<Result<path::File>> Catalog::open_lock_file(u64 number) {
  const std::string directory = fmt::format("locks/{}", number);
  co_await tree_.make_directories(directory, Caller());
  co_return co_await tree_.open(directory + "/lock", Caller(), O_RDONLY | O_CREAT).result();
}

Task<Result<Catalog::Lock>> Catalog::lock(std::string name) {
  const std::shared_ptr<HeldLock> held(new HeldLock, [this](HeldLock* ended) {
    releasing_.spawn(release_held_lock(std::unique_ptr<HeldLock>(ended)));
  });
  held->queue = lock_queues_[name].lock();
  if (!held->queue) {
    held->queue.reset(new runtime::Mutex(env_.executor()), [this, name](runtime::Mutex* unused) {
      lock_queues_.erase(name);
      delete unused;
    });
    lock_queues_[name] = held->queue;
  }
  held->turn = co_await held->queue->lock();
  const u64 hash = from_big_endian(digest_of(Algorithm::sha256, name).substr(0, 8));
  held->file = co_await open_lock_file(hash % kLockFiles);
  const client::Lock range{.owner = ++lock_owners_, .exclusive = true, .start = hash >> 2, .end = hash >> 2};
  LockDeadline wait(env_);
  if (co_await files().wait_for_lock(held->file->handle(), range, wait) != client::LockOutcome::held)
    co_return fail(Errc::busy, "another gateway is changing the same object; try again");
  co_return Lock(held);
}

}  // namespace claudefs::access::s3
