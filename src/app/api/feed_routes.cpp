#include "app/api/api.h"
#include "app/audit/changes.h"
#include "app/reports/change_records.h"
#include "meta/hlc.h"

namespace claudefs::app::api {
namespace {

constexpr std::size_t kChangesPerReply = 100;
using FeedWork = web::Reply (*)(const feed::Source*, web::Call);

web::Reply on_feed(Context* context, FeedWork work, web::Call call) {
  const meta::Volume volume = co_await context->router.call(ShardId{0}, meta::FindVolume(call.id));
  const feed::Source source{context->env, context->router, volume};
  Result<web::Json> reply = co_await work(&source, std::move(call)).result();
  if (!reply && reply.error().code == Errc::stale) reply.error().code = Errc::not_found;
  if (reply || reply.error().code != Errc::not_configured) co_return reply;
  co_return fail(Errc::not_found, "the volume has no change feed; its policy `changes=on` starts one");
}

feed::Task<feed::Cursor> first_cursor(const feed::Source* source, http::Fields query) {
  if (!query["since"].empty()) {
    const feed::Cursor given = co_await feed::parse_cursor(source->volume.id, query["since"]);
    if (given.at > (co_await source->describe()).start) co_return given;
    co_return fail(Errc::stale, "the feed began after this cursor");
  }
  const feed::Cursor oldest = co_await source->oldest();
  if (query["seconds"].empty()) co_return oldest;
  const u64 seconds = co_await web::parse_number("seconds", query["seconds"], meta::kMaxFeedSeconds);
  co_return std::max(oldest,
                     feed::Cursor{meta::hlc_before(meta::Hlc{source->router.seen_hlc()}, seconds * 1000)});
}

web::Reply get_changes(const feed::Source* source, web::Call call) {
  feed::Cursor cursor = co_await first_cursor(source, call.query);
  feed::Reader reader(*source, cursor, kChangesPerReply);
  co_await reader.refresh();
  web::Json items = web::Json::array();
  for (const feed::Change& change : co_await reader.next()) {
    if (items.size() == kChangesPerReply) break;
    if (!meta::is_open_event(change.event.kind)) items.push_back(feed_record(source->volume.id, change));
    cursor = change.next;
  }
  co_return web::Json{{"items", items}, {"cursor", feed::format_cursor(source->volume.id, cursor)}};
}

web::Reply get_consumers(const feed::Source* source, web::Call call) {
  const Result<web::Json> consumers = co_await consumers_json(source).result();
  if (!consumers && consumers.error().code != Errc::not_configured) co_return consumers;
  co_return web::page_of(call, consumers.value_or(web::Json::array()));
}

web::Reply post_consumer_delete(const feed::Source* source, web::Call call) {
  co_await audit::delete_consumer(*source, *call.text("name"));
  co_return web::Json::object();
}

}  // namespace

std::vector<web::Route> feed_routes(Context* context) {
  using web::Role;
  const auto bound = [context](FeedWork work) { return std::bind_front(on_feed, context, work); };
  return {
      {"GET", "/volumes/{}/changes", Role::admin, bound(get_changes)},
      {"GET", "/volumes/{}/consumers", Role::viewer, bound(get_consumers)},
      {"POST",
       "/volumes/{}/consumers/delete",
       Role::admin,
       bound(post_consumer_delete),
       {{"name", web::Field::text, true}}},
  };
}

}  // namespace claudefs::app::api
