#include "site/detail/receiver.h"

#include <ranges>

#include "base/log.h"

namespace claudefs::site {
namespace {

constexpr runtime::Duration kBusyFileInterval = 30s, kUrgentAfter = 5s, kNamedAfter = 5s, kParkAfter = 10s;
constexpr runtime::Duration kRetryPullInterval = 1s;
// The stored cursor stays before parked changes, so a new agent goes through at most this much again.
constexpr runtime::Duration kMaxCursorAge = 1h;
constexpr std::size_t kMaxWaiting = 64 * kMaxBatch, kRetriesPerPull = 256;

bool needs_operator(const Error& why) { return is_refusal(why) && why.code != Errc::locked; }

}  // namespace

const PairState* find_unfinished_copy(const Replica& replica, u64 except_link) {
  for (const auto& [link, pair] : replica.pairs) {
    const u64 copied_in = pair->cursors.copied_in;
    if (link != except_link && copied_in != replica.node.birth() &&
        (replica.settings.joined || copied_in != 0))
      return pair;
  }
  return nullptr;
}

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
      out.error = each.path + ": " + each.why.to_string();
  }
  out.lag_ms = (now - oldest) / 1ms;
  return out;
}

std::vector<WaitingChange> Receiver::oldest_waiting() const {
  const runtime::Instant now = replica_.env.now();
  std::vector<const Waiting*> named;
  for (const auto& [id, each] : waiting_)
    if (is_refusal(each.why) || now - each.since >= kNamedAfter) named.push_back(&each);
  const auto end = named.begin() + std::min<std::ptrdiff_t>(std::ssize(named), kMaxNamedChanges);
  std::ranges::partial_sort(named, end, {}, [](const Waiting* each) {
    return std::tuple(!is_refusal(each->why), each->since, std::string_view(each->path));
  });
  std::vector<WaitingChange> changes;
  for (const Waiting* each : std::ranges::subrange(named.begin(), end))
    changes.push_back({each->path, each->why.text.empty() ? each->why.to_string() : each->why.text,
                       static_cast<u64>((now - each->since) / 1ms)});
  return changes;
}

Task<Result<Pull::Reply>> Receiver::fetch(Pull request) {
  if (!request.parked) request.parked = 0;
  request.birth = replica_.node.birth();
  request.now = replica_.now();
  request.takes_large = replica_.level >= meta::kSiteGuardsLevel;
  Pull::Reply reply = co_await state_.remote.call(std::move(request));
  for (auto& [id, offer] : reply.offers) state_.pair.ids.translate(offer.object, IdMap::To::local);
  co_return reply;
}

// A file that never rests is read from a snapshot.
Task<Result<void>> Receiver::add_busy_files(Batch* batch) {
  const runtime::Instant now = replica_.env.now();
  if (now < next_snapshot_) co_return Result<void>();
  Pull request{.from_snapshot = true};
  for (const auto& [id, each] : waiting_)
    if (each.busy && !each.retry_at && now - each.since > kBusyFileInterval && request.ids.size() < kMaxBatch)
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

void Receiver::unpark(ObjectId id, Waiting& each) {
  if (std::exchange(each.retry_at, std::nullopt)) requeue_.push_back(id);
}

void Receiver::defer(ObjectId id, std::string path, const Error& why, bool is_busy,
                     runtime::Duration park_after) {
  if (CFS_MUTANT(site_drops_deferred)) return;
  if (waiting_.size() >= kMaxWaiting && !waiting_.contains(id)) return requeue_.push_back(id);
  const runtime::Instant now = replica_.env.now();
  Waiting& each = waiting_.try_emplace(id, Waiting{now}).first->second;
  each.path = std::move(path);
  // A retry is no reason to stop reporting the error.
  if (why.code != Errc::busy || each.why.text.empty() || !needs_operator(each.why))
    each.why = {why.code, printable(why.text)};
  const Transfers::Transfer* const transfer = transfers.find(id);
  each.busy =
      (each.busy || is_busy) && (transfer == nullptr || transfer->offer.file.snapshot == meta::SnapshotId{});
  const runtime::Duration age = now - each.since;
  each.retry_at.reset();
  if (may_park_ && (is_refusal(why) || (why.code != Errc::busy && !each.busy && age >= park_after)))
    each.retry_at = now + each.backoff.next();
  else
    requeue_.push_back(id);
  transfers.set_parked(id, each.retry_at.has_value());
}

void Receiver::note_outcome(const Batch& batch) {
  applied += batch.applied.size();
  bool ends_refusal = false;
  for (const auto& [id, offer] : batch.offers) {
    const auto each = waiting_.find(id);
    if (each == waiting_.end() || batch.too_large.contains(id)) continue;
    if (batch.deferred.contains(id) && !batch.applied.contains(id)) continue;
    ends_refusal |= is_refusal(each->second.why);
    waiting_.erase(each);
  }
  // A whole chain of renames may wait for a refused one, and must not be merged again at full speed.
  const runtime::Duration park_after =
      std::ranges::any_of(std::views::values(batch.deferred), is_refusal) ? 0s : kParkAfter;
  for (const auto& [id, why] : batch.deferred)
    defer(id, batch.path_of(id), why, batch.busy.contains(id), park_after);
  for (const auto& [id, change] : batch.too_large)
    if (!batch.deferred.contains(id))
      defer(id, printable(change.path), {Errc::too_big, change.reason}, false, park_after);
  if (!ends_refusal) return;
  next_retry_ = {};
  for (auto& [id, each] : waiting_)
    if (!is_refusal(each.why)) unpark(id, each);  // it may have waited for that one
}

// A file that is too large, protected or in use does not delay its end. Other refusals do: a quota, a full
// cluster or an outage can keep out most of the volume.
void Receiver::note_first_copy(runtime::Instant pulled, bool is_peer_partial) {
  if (state_.cursors.copied_in == replica_.node.birth() || is_peer_partial) return;
  const auto may_affect_many = [](const Waiting& each) {
    return needs_operator(each.why) && each.why.code != Errc::too_big && each.why.code != Errc::not_permitted;
  };
  if (std::ranges::any_of(std::views::values(waiting_), may_affect_many)) {
    copy_target_ = copy_pulled_ = std::nullopt;
    return;
  }
  if (!copy_target_) copy_target_ = pulled;
  if (!copy_pulled_ && applied_through >= *copy_target_) copy_pulled_ = replica_.env.now();
  const auto is_under_way = [&](const Waiting& each) {
    return each.since <= *copy_pulled_ && !each.retry_at && !is_refusal(each.why);
  };
  if (copy_pulled_ && std::ranges::none_of(std::views::values(waiting_), is_under_way))
    state_.cursors.copied_in = replica_.node.birth();
}

Pull Receiver::plan_pull(std::vector<ObjectId>* retried) {
  const runtime::Instant now = replica_.env.now();
  Pull request{.cursor = next_, .ids = transfers.finished(), .parked = 0};
  std::vector<std::pair<runtime::Instant, ObjectId>> due;
  for (auto& [id, each] : waiting_) {
    if (!may_park_ || now - cursor_stored_ > kMaxCursorAge) unpark(id, each);
    if (!each.retry_at) continue;
    ++*request.parked;
    if (*each.retry_at <= now && now >= next_retry_) due.emplace_back(*each.retry_at, id);
  }
  std::ranges::sort(due);
  for (const auto& [at, id] : due | std::views::take(kRetriesPerPull)) retried->push_back(id);
  if (!due.empty()) next_retry_ = now + kRetryPullInterval;
  request.ids.insert(request.ids.end(), retried->begin(), retried->end());
  request.without_data = !retried->empty();
  request.requeue = requeue_;
  request.progress = progress();
  request.waiting = oldest_waiting();
  request.reading = transfers.sources();
  request.may_wait =
      has_pulled && rest_.pending == 0 && rest_.error.empty() && requeue_.empty() && due.empty();
  return request;
}

// What the batch has got so far is not applied yet, so it counts as parked.
Task<Result<std::optional<Pull::Reply>>> Receiver::next_page(Cursor* cursor) {
  if (unread_ == 0) co_return std::nullopt;
  const Pull request{
      .cursor = *cursor, .progress = progress(), .parked = rest_.pending, .waiting = oldest_waiting()};
  Pull::Reply reply = co_await fetch(request);
  if (reply.next.births != cursor->births) co_return fail(Errc::conflict, "the other site was restored");
  *cursor = reply.next;
  unread_ = reply.rest.pending;
  co_return std::move(reply);
}

Task<Result<runtime::Duration>> Receiver::round() {
  std::vector<ObjectId> retried;
  const Pull request = plan_pull(&retried);
  Pull::Reply reply = co_await fetch(request);
  if (state_.pair.paused) co_return 0s;
  is_applying = true;
  const runtime::Instant now = replica_.env.now();
  // Only now has the other site queued again what this one passed over.
  if (request.parked == 0 || CFS_MUTANT(site_forgets_parked)) {
    state_.cursors.received = next_;
    cursor_stored_ = now;
  }
  requeue_.clear();
  state_.addresses = std::move(reply.addresses);
  may_park_ = reply.too_large.has_value();
  const bool is_peer_partial = reply.is_partial;
  Cursor next = reply.next;
  unread_ = reply.rest.pending;
  since_ = now + -std::chrono::milliseconds(std::min<u64>(reply.rest.lag_ms, UINT32_MAX));
  rest_ = {unread_ + reply.offers.size()};
  has_pulled = true;
  if (rest_.pending == 0) std::erase_if(waiting_, [](const auto& each) { return !each.second.retry_at; });
  for (const ObjectId id : retried)
    if (!reply.offers.contains(id) && !(may_park_ && reply.too_large->contains(id)))
      unpark(id, waiting_.at(id));
  for (const ObjectId id : request.ids)
    if (!reply.offers.contains(id) && unread_ == 0) transfers.remove(id, false);
  const bool urgent = std::ranges::any_of(reply.offers, [&](const auto& each) {
    return waiting_.contains(each.first) && now - waiting_.at(each.first).since > kUrgentAfter &&
           !exists(each.second.object);
  });
  Batch batch(replica_, transfers, std::bind_front(&Receiver::fetch, this),
              std::bind_front(&Receiver::next_page, this, &next), state_.source(reply.birth));
  batch.add(std::move(reply));
  co_await add_busy_files(&batch);
  co_await batch.run(urgent);
  note_outcome(batch);
  next_ = next;
  rest_.pending = unread_;
  applied_through = unread_ == 0 ? now : since_;
  note_first_copy(now, is_peer_partial);
  // A short pause lets changes gather, and keeps those that cannot be applied from spinning.
  if (batch.applied.empty() && !requeue_.empty())
    co_return may_park_ || progress().error.empty() ? 300ms : 2s;
  co_return unread_ != 0 || batch.offers.empty() ? 1ms : 100ms;
}

Task<void> Receiver::run() {
  next_ = state_.cursors.received;
  for (;;) {
    Result<runtime::Duration> pause = 200ms;
    if (state_.remote.is_open() && !state_.pair.paused) pause = co_await round();
    is_applying = false;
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
