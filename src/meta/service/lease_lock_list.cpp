// Lists the holders and waiters of a shard's locks, with what their clients know of them.
#include <algorithm>

#include "meta/detail/keys.h"
#include "meta/detail/lock_table.h"
#include "meta/service/lease_keeper.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kLocksDescribedWithin = 1s;  // less than a router's limit for one attempt
constexpr std::size_t kListedPathBytes = 1024, kListedNameBytes = 128;

class LockListing {
 public:
  LockListing(const ReadContext& state, const LedShard& led, const ListLocks& op, runtime::Instant now)
      : state_(state), led_(led), op_(op), now_(now) {}

  ListLocks::Reply collect() && {
    if (op_.inode != InodeId{}) {
      add(op_.inode);
      return std::move(reply_);
    }
    for (const auto& [inode, queue] : led_.lock_queues) add(inode);
    if (op_.waited_ms != 0) return std::move(reply_);
    std::vector<InodeId> others;
    const std::string table = key_of_table(Table::file_lock);
    state_.scan(table, table, [&](std::string_view key, std::string_view) {
      others.push_back(InodeId{number_in(key, table.size())});
      return true;
    });
    for (const InodeId inode : others)
      if (!led_.lock_queues.contains(inode)) add(inode);
    return std::move(reply_);
  }

 private:
  void add(InodeId id) {
    const std::optional<Inode> inode = state_.load<Inode>(inode_key(id));
    if (!inode || (!op_.volumes.empty() && std::ranges::count(op_.volumes, inode->volume) == 0)) return;
    LockedFile file{.inode = id, .volume = inode->volume};
    const LockTable table = load_lock_table(state_, id);
    for (const FileLock& lock : table.locks)
      if (!table.is_expired(lock)) file.locks.push_back({.lock = lock});
    u64 longest_wait = 0;
    if (const auto queue = led_.lock_queues.find(id); queue != led_.lock_queues.end())
      for (const auto& [ticket, waiter] : queue->second.waiters()) {
        const auto waited = static_cast<u64>((now_ - waiter.since) / 1ms);
        longest_wait = std::max(longest_wait, waited);
        file.locks.push_back({.lock = waiter.wanted.lock, .waits = true, .user = {.age_ms = waited}});
      }
    if (longest_wait < op_.waited_ms) return;
    const std::size_t shown = std::min(file.locks.size(), kLocksListed - listed_);
    reply_.omitted += file.locks.size() - shown;
    listed_ += shown;
    file.locks.resize(shown);
    if (shown != 0) reply_.files.push_back(std::move(file));
  }

  const ReadContext& state_;
  const LedShard& led_;
  const ListLocks& op_;
  runtime::Instant now_;
  ListLocks::Reply reply_;
  std::size_t listed_ = 0;
};

// The locks of one session, and where they are in the listing.
struct LocksToDescribe {
  DescribeLocks request;
  std::vector<LockedFile*> files;
  std::vector<std::vector<ListedLock*>> locks;
  std::shared_ptr<net::Channel> channel;

  void add(LockedFile& file, ListedLock& lock) {
    if (files.empty() || files.back() != &file) {
      request.files.push_back({.inode = file.inode});
      files.push_back(&file);
      locks.emplace_back();
    }
    request.files.back().locks.push_back(lock);
    locks.back().push_back(&lock);
  }
  // A client is trusted with nothing but short texts about its own locks.
  void take(const std::vector<LockedFile>& described) const {
    for (std::size_t i = 0; i < std::min(files.size(), described.size()); ++i) {
      if (files[i]->path.empty()) files[i]->path = described[i].path.substr(0, kListedPathBytes);
      for (std::size_t k = 0; k < std::min(locks[i].size(), described[i].locks.size()); ++k) {
        const LockUser& user = described[i].locks[k].user;
        locks[i][k]->user = {user.uid, user.program.substr(0, kListedNameBytes),
                             user.job.substr(0, kListedNameBytes), user.age_ms};
      }
    }
  }
};

runtime::Task<void> ask_to_describe(const LocksToDescribe* of) {
  const Result<net::Reply> answer = co_await of->channel->call(
      DescribeLocks::kMethod, wire::encode(of->request), {}, kLocksDescribedWithin);
  if (!answer) co_return;
  if (const auto reply = wire::decode<DescribeLocks::Reply>(answer->body)) of->take(reply->files);
}

}  // namespace

runtime::Task<Result<Buffer>> LeaseKeeper::list_locks(cluster::ShardRequest request) {
  const ListLocks op = co_await wire::decode<ListLocks>(request.body);
  // Without a read barrier, which would wake all quiescent shards for each listing.
  const LedPtr led = this->led(request.shard);
  if (led == nullptr) co_return fail(Errc::not_leader);
  ListLocks::Reply reply =
      LockListing(service_.machine(request.shard)->reader(), *led, op, env_.now()).collect();
  std::map<SessionId, LocksToDescribe> sessions;
  for (LockedFile& file : reply.files)
    for (ListedLock& lock : file.locks) {
      const auto heard = heard_.find(lock.lock.session);
      if (heard == heard_.end()) continue;
      lock.mount = heard->second.about.name.substr(0, kListedPathBytes);
      sessions[heard->first].add(file, lock);
      sessions[heard->first].channel = heard->second.channel.lock();
    }
  std::vector<runtime::Task<void>> calls;
  for (const auto& [session, locks] : sessions)
    if (locks.channel != nullptr) calls.push_back(ask_to_describe(&locks));
  co_await runtime::join_all(env_.executor(), std::move(calls));
  co_return wire::encode(reply);
}

}  // namespace claudefs::meta
