#include "feed/source.h"

#include <charconv>

#include <fmt/format.h>

#include "cluster/ask_shards.h"
#include "meta/hlc.h"

namespace claudefs::feed {
namespace {

constexpr Cursor kEnd{meta::Hlc{~u64{0}}};
constexpr runtime::Duration kStartTimeout = std::chrono::seconds(60);

Task<Result<meta::Feed>> start_feed(const Source* source) {
  for (const runtime::Instant deadline = source->env.now() + kStartTimeout;;) {
    const Result<Cursor> told = co_await source->now().result();
    if (told) break;
    if (told.error().code != Errc::not_configured) co_return fail(told.error());
    if (source->env.now() > deadline)
      co_return fail(Errc::timed_out, "not all shards record changes yet; see `claudefs status`");
    co_await source->env.executor().sleep(std::chrono::milliseconds(50));
  }
  // Transactions that were planned without events are prepared after one round, and have ended after the
  // next.
  co_await source->now();
  const meta::Hlc now = (co_await source->now()).at;
  const meta::StartFeed start{source->volume.id, meta::Hlc{now.value - 1}};
  co_return co_await source->router.call(ShardId{0}, start);
}

}  // namespace

std::string format_cursor(VolumeId volume, Cursor cursor) {
  return fmt::format("{}-{:016x}{:06x}", volume.value, cursor.at.value, cursor.index);
}

Result<Cursor> parse_cursor(VolumeId volume, std::string_view text) {
  Cursor cursor;
  if (text.size() > 22) {
    const char* const end = text.data() + text.size();
    std::from_chars(end - 22, end - 6, cursor.at.value, 16);
    std::from_chars(end - 6, end, cursor.index, 16);
  }
  if (cursor.at != meta::Hlc{} && format_cursor(volume, cursor) == text) return cursor;
  return fail(Errc::invalid_argument, "that is no cursor of this volume; take one from the output of --json");
}

Task<Result<void>> Source::set_retention(u64 seconds) const {
  co_await router.call(ShardId{0}, meta::SetFeed(volume.id, seconds));
  if (seconds != 0) co_await describe();
  co_return Result<void>();
}

Task<Result<meta::Feed>> Source::describe() const {
  const meta::ListFeeds::Reply listed = co_await router.call(ShardId{0}, meta::ListFeeds());
  const auto found = std::ranges::find(listed.feeds, volume.id, &meta::Feed::volume);
  if (found == listed.feeds.end()) co_return fail(Errc::not_configured);
  if (found->start != meta::Hlc{}) co_return *found;
  co_return co_await start_feed(this);
}

Task<Result<meta::FeedStatus::Reply>> Source::status(Cursor from) const {
  meta::FeedStatus::Reply sum;
  for (const auto& [shard, reply] :
       co_await cluster::ask_all_shards(env, router, meta::FeedStatus(volume.id, from.at))) {
    sum.newest = std::max(sum.newest, reply.newest);
    sum.trimmed = std::max(sum.trimmed, reply.trimmed);
    sum.lag.add(reply.lag);
  }
  co_return sum;
}

Task<Result<Cursor>> Source::now() const {
  co_await status(kEnd);  // the replies bring the shards' clocks
  const meta::Hlc clock{router.seen_hlc()};
  co_await cluster::ask_all_shards(env, router, meta::ReadFeed(volume.id, kEnd.at, clock, 0));
  co_return Cursor::after(clock);
}

Task<Result<Cursor>> Source::oldest() const {
  const meta::Feed feed = co_await describe();
  const meta::Hlc horizon = meta::hlc_before((co_await now()).at, feed.retention_seconds * 1000);
  const meta::Hlc trimmed = (co_await status(kEnd)).trimmed;
  co_return Cursor::after(std::max({feed.start, horizon, trimmed}));
}

Task<Result<void>> Source::update_consumer(std::string name, meta::UpdateConsumer::Action action,
                                           meta::FeedConsumer state) const {
  const meta::UpdateConsumer update{volume.id, std::move(name), action, std::move(state)};
  co_await router.call(ShardId{0}, update);
  co_return Result<void>();
}

}  // namespace claudefs::feed
