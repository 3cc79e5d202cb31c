#include "site/detail/receiver.h"

#include "base/log.h"

namespace claudefs::site {
namespace {

constexpr runtime::Duration kBusyFileInterval = 30s, kUrgentAfter = 5s;
constexpr std::size_t kMaxWaiting = 16 * kMaxBatch;

// Others come from a race with a program at one of the sites.
bool needs_operator(const Error& why) {
  using enum Errc;
  constexpr std::array kRaces{conflict,  busy,      stale,      moved,       exists,
                              not_found, not_empty, would_loop, cross_device};
  return std::ranges::count(kRaces, why.code) == 0;
}

}  // namespace

Progress Receiver::progress() const {
  const runtime::Instant now = replica_.env.now();
  Progress out = rest_;
  out.pending = std::max<u64>({out.pending, waiting_.size(), requeue_.size()});
  const bool is_current = has_pulled && rest_.pending == 0 && rest_.error.empty() &&
                          state_.remote.is_open() && !state_.pair.paused;
  runtime::Instant oldest = is_current ? now : since_;
  for (const auto& [id, each] : waiting_) {
    oldest = std::min(oldest, each.since);
    if (out.error.empty() &&
        (needs_operator(each.why) || (each.why.code != Errc::busy && now - each.since > 10min)))
      out.error = each.why.text;
  }
  out.lag_ms = (now - oldest) / 1ms;
  return out;
}

Task<Pull::Reply> Receiver::fetch(Pull request) {
  request.birth = replica_.node.birth();
  request.now = replica_.now();
  Pull::Reply reply = co_await state_.remote.call(std::move(request));
  for (auto& [id, offer] : reply.offers) state_.pair.ids.translate(offer.object, IdMap::To::local);
  co_return reply;
}

// A file that never rests is read from a snapshot.
Task<void> Receiver::add_busy_files(Batch* batch) {
  const runtime::Instant now = replica_.env.now();
  if (now < next_snapshot_) co_return Result<void>();
  Pull request{.from_snapshot = true};
  for (const auto& [id, each] : waiting_)
    if (each.busy && now - each.since > kBusyFileInterval && request.ids.size() < kMaxBatch)
      request.ids.push_back(id);
  if (request.ids.empty()) co_return Result<void>();
  next_snapshot_ = now + kBusyFileInterval / 2;
  Result<Pull::Reply> reply = co_await fetch(request).result();
  if (!reply) co_return Result<void>();
  for (const ObjectId id : request.ids)
    if (const auto* transfer = transfers.find(id);
        transfer != nullptr && transfer->offer.file.snapshot == meta::SnapshotId{})
      transfers.remove(id, false);
  batch->add(std::move(*reply));
  co_return Result<void>();
}

void Receiver::note_outcome(const Batch& batch) {
  const runtime::Instant now = replica_.env.now();
  applied += batch.applied.size();
  for (const auto& [id, offer] : batch.offers)
    if (!batch.deferred.contains(id) || batch.applied.contains(id)) waiting_.erase(id);
  for (const auto& [id, why] : batch.deferred) {
    if (!CFS_MUTANT(site_drops_deferred)) requeue_.push_back(id);
    if (waiting_.size() >= kMaxWaiting && !waiting_.contains(id)) continue;
    Waiting& each = waiting_.try_emplace(id, Waiting{now}).first->second;
    // A retry is no reason to stop reporting the error.
    if (why.code != Errc::busy || each.why.text.empty() || !needs_operator(each.why))
      each.why = {why.code, batch.path_of(id) + ": " + printable(why.to_string())};
    const Transfers::Transfer* transfer = transfers.find(id);
    each.busy = (each.busy || batch.busy.contains(id)) &&
                (transfer == nullptr || transfer->offer.file.snapshot == meta::SnapshotId{});
  }
}

Task<runtime::Duration> Receiver::round() {
  Pull request{.cursor = next_, .ids = transfers.finished(), .requeue = requeue_, .progress = progress()};
  Pull::Reply reply = co_await fetch(request);
  if (state_.pair.paused) co_return 0s;
  // Only now has the other site queued again what this one passed over.
  state_.cursors.received = next_;
  requeue_.clear();
  state_.addresses = std::move(reply.addresses);
  const Cursor next = reply.next;
  const u64 more = reply.rest.pending;
  const runtime::Instant now = replica_.env.now();
  since_ = now + -std::chrono::milliseconds(std::min<u64>(reply.rest.lag_ms, UINT32_MAX));
  rest_ = {more + reply.offers.size()};
  has_pulled = true;
  if (rest_.pending == 0) waiting_.clear();
  for (const ObjectId id : request.ids)
    if (!reply.offers.contains(id) && more == 0) transfers.remove(id, false);
  const bool urgent = std::ranges::any_of(reply.offers, [&](const auto& each) {
    return waiting_.contains(each.first) && now - waiting_.at(each.first).since > kUrgentAfter &&
           !exists(each.second.object);
  });
  Batch batch(replica_, transfers, std::bind_front(&Receiver::fetch, this), state_.source(reply.birth));
  batch.add(std::move(reply));
  co_await add_busy_files(&batch);
  co_await batch.run(urgent);
  note_outcome(batch);
  next_ = next;
  rest_.pending = more;
  // A short pause lets changes gather, and keeps those that cannot be applied from spinning.
  if (batch.applied.empty() && !batch.deferred.empty()) co_return progress().error.empty() ? 300ms : 2s;
  co_return more != 0 || batch.offers.empty() ? 1ms : 100ms;
}

runtime::Task<void> Receiver::run() {
  next_ = state_.cursors.received;
  for (;;) {
    Result<runtime::Duration> pause = 200ms;
    if (state_.remote.is_open() && !state_.pair.paused) pause = co_await round();
    if (!pause && state_.remote.is_open()) {
      const std::string why =
          printable(pause.error().text.empty() ? pause.error().to_string() : pause.error().text);
      if (std::exchange(rest_.error, why) != why)
        log::warn("site", "changes cannot be pulled",
                  {log::kv("volume", replica_.volume.name), log::kv("error", why)});
    }
    has_pulled &= pause && state_.remote.is_open() && !state_.pair.paused;
    co_await replica_.env.executor().sleep(pause.value_or(1s));
  }
}

}  // namespace claudefs::site
