#include "admin/join_tokens.h"
#include "app/api/api.h"
#include "app/reports/site_report.h"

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

site::Admin site_admin_of(const Context* context) { return {context->env, context->router}; }
PairFilter pair_filter_of(const web::Call& call) { return {call.id, call.text("site").value_or("")}; }

web::Reply post_site_token(Context* context, web::Call call) {
  const std::string conduit = call.text("conduit").value_or("");
  std::string address = conduit;
  if (conduit.empty()) address = co_await admin::find_join_address(co_await with_fresh_map(context));
  web::Json reply = site_token_json(
      co_await create_site_token(site_admin_of(context), call.text("volume").value_or(""), conduit));
  reply["address"] = address;
  co_return reply;
}

web::Reply post_pair(Context* context, web::Call call) {
  site::PairRequest request{*call.text("address"), *call.text("token"), call.id, call.flag("read_only")};
  request.bandwidth = static_cast<u64>(call.number("bandwidth").value_or(0));
  request.ids.users = co_await site::parse_id_ranges(call.text("uid_map").value_or(""));
  request.ids.groups = co_await site::parse_id_ranges(call.text("gid_map").value_or(""));
  co_await context->router.refresh();
  const site::Paired paired = co_await pair_volume(site_admin_of(context), std::move(request));
  co_return web::Json{{"volume", call.id}, {"site", paired.peer}, {"is_replica", paired.is_replica}};
}

web::Reply patch_pair(Context* context, web::Call call) {
  const PairChange change{call.number("bandwidth"), call.text("address")};
  if (!change.bandwidth && !change.address)
    co_return fail(Errc::invalid_argument, "give a bandwidth or an address");
  co_await change_pair(site_admin_of(context), pair_filter_of(call), change);
  co_return co_await get_sites(context, call).result();
}

web::Reply post_unpair(Context* context, web::Call call) {
  co_return unpaired_json(
      co_await unpair_volume(site_admin_of(context), pair_filter_of(call), call.flag("dry_run")));
}

// The latest run of this gateway, as GET /site-verification returns it. It can take hours.
using Verification = std::shared_ptr<web::Json>;

web::Reply compare_sites(site::Admin admin, u64 link, site::Pair pair, bool with_content,
                         Verification state) {
  const SiteProgress progress = [state](const std::string& what, u64 done, u64 total) {
    state->update({{"phase", what}, {"done", done}, {"total", total}});
  };
  const bool in_sync =
      co_await wait_before_verify(admin, PairFilter(pair.volume_name, pair.peer_name), 0, progress);
  (*state)["in_sync"] = in_sync;
  co_return verified_json(pair, co_await verify_pair(admin, link, pair.volume, with_content, progress));
}

runtime::Task<void> run_verification(web::Reply comparison, Verification state) {
  const Result<web::Json> report = co_await std::move(comparison);
  if (report)
    state->update({{"state", "done"}, {"report", *report}});
  else
    state->update({{"state", "failed"}, {"error", report.error().text}});
}

web::Reply get_verification(Verification state, web::Call) { co_return *state; }

web::Reply post_verify(Context* context, Verification state, web::Call call) {
  const site::Admin admin = site_admin_of(context);
  const auto [link, pair] = co_await select_pair(admin, pair_filter_of(call));
  if ((*state)["state"] == "running")
    co_return fail(Errc::busy, "a verification is running: wait until it ends");
  *state = {{"state", "running"},
            {"started", context->env.wall_now().ns / 1'000'000'000},
            {"volume", pair.volume_name},
            {"site", pair.peer_name}};
  context->jobs.spawn(run_verification(compare_sites(admin, link, pair, !call.flag("quick"), state), state));
  co_return *state;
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
  const Verification verification = std::make_shared<web::Json>(web::Json::object({{"state", "none"}}));
  return {
      {"GET", "/sites", Role::viewer, std::bind_front(get_sites, context)},
      {"POST",
       "/site-tokens",
       Role::admin,
       std::bind_front(post_site_token, context),
       {{"volume"}, {"conduit"}}},
      {"POST",
       "/volumes/{}/sites",
       Role::admin,
       std::bind_front(post_pair, context),
       {{"address", Field::text, true},
        {"token", Field::secret, true},
        {"read_only", Field::flag},
        {"bandwidth", Field::number},
        {"uid_map"},
        {"gid_map"}}},
      {"PATCH",
       "/volumes/{}/sites",
       Role::admin,
       std::bind_front(patch_pair, context),
       {{"site"}, {"bandwidth", Field::number}, {"address"}}},
      {"POST",
       "/volumes/{}/sites/unpair",
       Role::admin,
       std::bind_front(post_unpair, context),
       {{"site"}, {"dry_run", Field::flag}}},
      // Differences name everybody's files.
      {"GET", "/site-verification", Role::admin, std::bind_front(get_verification, verification)},
      {"POST",
       "/volumes/{}/sites/verify",
       Role::admin,
       std::bind_front(post_verify, context, verification),
       {{"site"}, {"quick", Field::flag}}},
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
