#include "app/api/api.h"
#include "app/site_report.h"

namespace claudefs::app::api {
namespace {

web::Reply get_sites(Context* context, web::Call call) {
  const site::Admin admin{context->env, context->router};
  web::Json items = web::Json::array();
  for (const site::PairStatus& pair : co_await admin.status()) items.push_back(pair_json(pair));
  co_return web::page_of(call, std::move(items));
}

web::Reply post_site_action(Context* context, std::string_view action, web::Call call) {
  const site::Admin admin{context->env, context->router};
  for (const auto& [link, pair] : co_await admin.select(call.id, call.text("site").value_or("")))
    co_await (action == "promote" ? admin.promote(pair.volume) : admin.set_paused(link, action == "pause"));
  co_return co_await get_sites(context, call).result();
}

web::Reply get_conflicts(VolumeAdmin volume, web::Call call) {
  const ConflictAdmin admin{volume.files, volume.router};
  web::Json items = web::Json::array();
  for (const ConflictEntry& entry : co_await admin.list()) items.push_back(conflict_json(call.id, entry));
  co_return web::page_of(call, std::move(items));
}

web::Reply post_conflict(VolumeAdmin volume, web::Call call) {
  const std::map<std::string, Resolution> choices{
      {"winner", Resolution::winner}, {"loser", Resolution::loser}, {"both", Resolution::both}};
  const auto choice = choices.find(*call.text("keep"));
  if (choice == choices.end()) co_return fail(Errc::invalid_argument, "keep is winner, loser or both");
  const ConflictAdmin admin{volume.files, volume.router, site::site_name(volume.router.map())};
  for (const ConflictEntry& entry : co_await admin.list()) {
    if (entry.id != call.text("id")) continue;
    web::Json item = conflict_json(call.id, entry);
    item["resolved"] = co_await admin.resolve(entry, choice->second);
    co_return item;
  }
  co_return fail(Errc::not_found, "there is no such conflict; it may have been resolved at the other site");
}

}  // namespace

std::vector<web::Route> site_routes(Context* context) {
  using web::Field;
  using web::Role;
  const auto action = [context](std::string_view name) {
    return std::bind_front(post_site_action, context, name);
  };
  return {
      {"GET", "/sites", Role::viewer, std::bind_front(get_sites, context)},
      {"POST", "/volumes/{}/sites/pause", Role::operator_, action("pause"), {{"site"}}},
      {"POST", "/volumes/{}/sites/resume", Role::operator_, action("resume"), {{"site"}}},
      {"POST", "/volumes/{}/sites/promote", Role::admin, action("promote"), {{"site"}}},
      {"GET", "/volumes/{}/conflicts", Role::admin, std::bind_front(in_volume, context, get_conflicts)},
      {"POST",
       "/volumes/{}/conflicts/resolve",
       Role::admin,
       std::bind_front(in_volume, context, post_conflict),
       {{"id", Field::text, true}, {"keep", Field::text, true}}},
  };
}

}  // namespace claudefs::app::api
