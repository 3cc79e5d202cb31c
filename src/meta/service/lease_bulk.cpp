// Recalls the leases on closed files in bulk: docs/architecture/leases.md#bulk-recall.
#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/bulk_recall.h"
#include "meta/service/lease_keeper.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;

constexpr runtime::Duration kBulkRecallTimeout = 1s;  // single recalls of its files wait for it
constexpr runtime::Duration kBulkRecallAwaited = 100ms;
constexpr runtime::Duration kSweepTimeout = 10s;
constexpr std::size_t kSweepGrowth = 16;
constexpr std::size_t kMaxSweepWindow = 1024;
constexpr std::size_t kMaxSweepGap = 8;  // files that a sweep in the order of IDs may skip

}  // namespace

void LeaseKeeper::recall_for(const LedPtr& led, SessionId session, InodeId inode, SessionId holder,
                             bool keep_read) {
  const LeaseTable& table = led->table;
  if (table.is_recalled(inode, holder)) return;
  const LeaseMode mode = table.mode_of(inode, holder);
  start_recall(led, inode, holder, keep_read, session == SessionId{} && !keep_read);
  if (session == SessionId{} || mode == LeaseMode::none || may_be_directory(inode)) return;

  const auto [at, is_first] = led->sweeps.try_emplace({session, holder, keep_read});
  LeaseSweep& sweep = at->second;
  sweep.until = env_.now() + kSweepTimeout;
  if (std::exchange(sweep.last, inode) == inode) return;
  // A downgrade costs the holder little. But it loses its caches only to a sweep in the order of IDs.
  const auto is_next = [&] {
    return std::ranges::count(table.files_near(sweep.end, holder, mode, kMaxSweepGap, true), inode) != 0;
  };
  const bool continues = !is_first && (keep_read || is_next());
  sweep.window = continues ? std::clamp(sweep.window * kSweepGrowth, kSweepGrowth, kMaxSweepWindow)
                           : sweep.window / kSweepGrowth;

  std::vector<InodeId> files = table.files_near(inode, holder, mode, sweep.window, true);
  sweep.end = files.empty() ? inode : files.back();
  if (keep_read)
    std::ranges::copy(table.files_near(inode, holder, mode, sweep.window - files.size(), false),
                      std::back_inserter(files));
  start_bulk_recall(led, holder, std::move(files), keep_read);
}

runtime::Task<void> LeaseKeeper::recall_idle(LedPtr led, SessionId session, std::vector<InodeId> files,
                                             bool keep_read) {
  std::map<SessionId, std::vector<InodeId>> by_holder;
  for (const InodeId file : files)
    for (const SessionId holder : led->table.holders(file)) {
      const bool conflicts = !keep_read || led->table.mode_of(file, holder) == LeaseMode::write;
      if (holder != session && conflicts && !may_be_directory(file)) by_holder[holder].push_back(file);
    }
  for (const auto& [holder, its] : by_holder) start_bulk_recall(led, holder, its, keep_read);
  const runtime::Instant deadline = env_.now() + kBulkRecallAwaited;
  for (const auto& [holder, its] : by_holder)
    for (const InodeId file : its)
      while (!led->over && led->table.is_recalled(file, holder))
        if (!co_await led->changed.wait_until(deadline)) co_return;
}

void LeaseKeeper::start_bulk_recall(const LedPtr& led, SessionId holder, std::vector<InodeId> files,
                                    bool keep_read) {
  const auto heard = heard_.find(holder);
  if (heard == heard_.end() || !heard->second.knows_bulk_recall) return;
  std::shared_ptr<net::Channel> channel = heard->second.channel.lock();
  std::ranges::sort(files);
  files.erase(std::ranges::unique(files).begin(), files.end());
  std::erase_if(files, [&](InodeId file) { return led->table.is_recalled(file, holder); });
  if (files.empty() || channel == nullptr) return;
  for (const InodeId file : files) led->table.begin_recall(file, holder);
  scope_.spawn(bulk_recall(led, holder, std::move(files), keep_read, std::move(channel)));
}

// It is not repeated, and fences nobody: a request that needs one of the files recalls it singly.
runtime::Task<void> LeaseKeeper::bulk_recall(LedPtr led, SessionId holder, std::vector<InodeId> files,
                                             bool keep_read, std::shared_ptr<net::Channel> channel) {
  CFS_PROBE(meta_bulk_recall, "the leases on many files are recalled with one message");
  Buffer body = wire::encode(RecallIdle{holder, files, ++led->sequence, led->term, keep_read});
  const Result<net::Reply> answer =
      co_await channel->call(RecallIdle::kMethod, std::move(body), {}, kBulkRecallTimeout);
  RecallIdle::Reply reply;
  if (answer) reply = wire::decode<RecallIdle::Reply>(answer->body).value_or(reply);
  if (CFS_MUTANT(bulk_recall_takes_all)) reply.returned = files;
  if (!answer && answer.error().code == Errc::unsupported && heard_.contains(holder))
    heard_.at(holder).knows_bulk_recall = false;
  for (const InodeId file : reply.returned)
    if (std::ranges::binary_search(files, file))
      led->table.reduce(file, holder, keep_read ? LeaseMode::read : LeaseMode::none);
  for (const InodeId file : files) led->table.end_recall(file, holder);
  led->changed.notify_all();
}

}  // namespace claudefs::meta
