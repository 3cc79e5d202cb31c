#include "data/detail/segments/segment_pool.h"

#include <algorithm>

#include "data/detail/index/wanted.h"

namespace claudefs::data {

using runtime::Task;

SegmentPool::SegmentPool(runtime::Env& env, cluster::Router& router, SessionId owner,
                         std::shared_ptr<Stock> stock)
    : env_(env),
      router_(router),
      owner_(owner),
      asking_(env.executor()),
      stock_(stock != nullptr ? std::move(stock) : std::make_shared<Stock>()) {}

Redundancy SegmentPool::wanted() const {
  const std::lock_guard lock(stock_->lock_);
  return stock_->wanted_.value_or(Redundancy{});
}

Task<Result<void>> SegmentPool::learn_wanted() {
  const auto is_known = [this] {
    const std::lock_guard lock(stock_->lock_);
    return stock_->wanted_.has_value();
  };
  if (is_known()) co_return Result<void>();
  const auto asking = co_await asking_.lock();
  if (!is_known()) keep(co_await grant(next_count(), {}));
  co_return Result<void>();
}

void SegmentPool::keep(std::span<const Granted> granted) {
  const std::lock_guard lock(stock_->lock_);
  for (const Granted& each : granted)
    if (each.wanted == stock_->wanted_) stock_->ready_.push_back(each);
}

std::optional<Granted> SegmentPool::take_ready() {
  const std::lock_guard lock(stock_->lock_);
  while (!stock_->ready_.empty()) {
    const Granted granted = stock_->ready_.front();
    stock_->ready_.pop_front();
    if (env_.now() - granted.known_at <= kFresh) return granted;
    stock_->next_count_ = kGrantLeast;  // they were used more slowly than expected
  }
  return std::nullopt;
}

u32 SegmentPool::next_count() {
  const std::lock_guard lock(stock_->lock_);
  return std::exchange(stock_->next_count_, std::min(stock_->next_count_ * 2, kGrantMost));
}

Task<Result<Granted>> SegmentPool::take(Redundancy wanted) {
  const auto asking = co_await asking_.lock();
  std::optional<Granted> ready = take_ready();
  if (!ready) {
    const std::vector<Granted> more = co_await grant(next_count(), {});
    ready = more.front();
    keep(std::span(more).subspan(1));
  }
  Granted granted = *ready;
  if (wanted.is_set()) {
    WantSegments op{wanted, {granted.id}};
    co_await router_.call(shard_of(granted.id), std::move(op));
    granted.wanted = wanted;
  }
  co_return granted;
}

Task<Result<Granted>> SegmentPool::grant_open(std::vector<NodeId> journals) {
  const std::vector<Granted> granted = co_await grant(1, std::move(journals));
  co_return granted.front();
}

Task<Result<std::vector<Granted>>> SegmentPool::grant(u32 count, std::vector<NodeId> journals) {
  const u16 shards = router_.shard_count();
  if (shards == 0) co_return fail(Errc::unavailable, "the cluster map is not known yet");
  const ShardId shard{static_cast<u16>(env_.random().next() % shards)};
  GrantSegments op{owner_, count, std::move(journals)};
  // Take the time of the request, not of the answer: the promise runs from the grant.
  const runtime::Instant asked = env_.now();
  const SegmentsReply reply = co_await router_.call(shard, std::move(op));
  std::vector<Granted> granted;
  for (const SegmentRecord& record : reply.records) {
    // For an open segment the layout says what the owner's volume asks for. One copy means that it asks for
    // nothing.
    const bool asks = record.layout != Layout{};
    const Redundancy wanted =
        asks ? Redundancy{record.layout.data_shards, record.layout.parity_shards} : Redundancy{};
    granted.push_back({record.id, record.granted, asked, wanted});
    // Those were granted for what was asked for before.
    const std::lock_guard lock(stock_->lock_);
    if (wanted != std::exchange(stock_->wanted_, wanted)) stock_->ready_.clear();
  }
  if (granted.size() != count)
    co_return fail(Errc::corrupt, "the segment table granted another number of segments");
  co_return granted;
}

}  // namespace claudefs::data
