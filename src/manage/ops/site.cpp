// Volumes that are paired with other clusters. docs/sites.md
#include "admin/join_tokens.h"
#include "base/units.h"
#include "base/user_text.h"
#include "manage/core/admin_access.h"
#include "manage/local/process.h"
#include "manage/operation.h"
#include "manage/ops/nouns.h"
#include "manage/reports/site_report.h"
#include "manage/reports/text.h"

namespace claudefs::manage {
namespace {

site::Admin site_admin_of(const Context* context) { return {context->env, context->router}; }
PairFilter pair_filter_of(const Call& call) { return {call.id, text_of(call, "site")}; }
SiteProgress site_progress_of(const Context* context) { return std::bind_front(&Context::progress, context); }

Result<u64> parse_bandwidth(const Argument&, std::string_view text) {
  if (text == "off" || text == "none") return 0;
  return parse_byte_rate("--bwlimit", text, site::kMinBandwidth);
}

Result<u64> parse_recovery_interval(const Argument&, std::string_view text) {
  return text == "off" ? 0 : parse_seconds(text);
}

// What the table has no column for.
std::string pair_notes(const site::PairStatus& pair) {
  std::string out;
  if (!pair.problem.empty()) out += fmt::format("{}: {}\n", pair.volume, pair.problem);
  for (const bool incoming : {true, false})
    for (const site::WaitingChange& each : incoming ? pair.waiting.incoming : pair.waiting.outgoing)
      out += fmt::format("{}: {} has waited {} s to be {}: {}\n", pair.volume, each.path, each.age_ms / 1000,
                         incoming ? "received" : "sent", each.reason);
  out += recovery_point_line(pair);
  if (pair.bytes_to_fetch != 0)
    out += fmt::format("{}: fetching {} of files\n", pair.volume, format_size(pair.bytes_to_fetch));
  if (pair.bandwidth != 0)
    out += fmt::format("{}: limited to {}/s\n", pair.volume, format_size(pair.bandwidth));
  return out;
}

std::string pairs_text(const std::string& own_site, std::vector<site::PairStatus> pairs) {
  const auto backlog = [](const site::Progress& each) {
    return each.pending == 0 && each.lag_ms < 1000
               ? "-"
               : fmt::format("{}, {} s behind", format_rate(static_cast<double>(each.pending)),
                             each.lag_ms / 1000);
  };
  std::vector<std::vector<std::string>> rows{
      {"volume", "other site", "state", "to receive", "to send", "conflicts"}};
  std::string notes;
  for (site::PairStatus& pair : pairs) {
    std::ranges::replace(pair.state, '_', ' ');
    rows.push_back({pair.volume + (pair.read_only ? " (read-only)" : ""), pair.peer, pair.state,
                    backlog(pair.incoming), backlog(pair.outgoing), std::to_string(pair.conflicts)});
    notes += pair_notes(pair);
  }
  return fmt::format(
      "this site is {}\n{}{}", own_site,
      pairs.empty() ? "no volume is paired; see `claudefs site pair --help`\n" : format_table(rows), notes);
}

// A command gets the chosen pairs, and a request a page of all.
Reply report_pairs(Context* context, Call call, bool with_text = true) {
  const PairFilter filter = context->console != nullptr ? pair_filter_of(call) : PairFilter();
  const std::vector<site::PairStatus> pairs = co_await pair_statuses(site_admin_of(context), filter);
  Json items = Json::array();
  for (const site::PairStatus& pair : pairs) items.push_back(pair_json(pair));
  if (context->console == nullptr) co_return web::page_of(call, std::move(items));
  const std::string own_site = site::site_name(context->router.map());
  if (with_text) context->show(pairs_text(own_site, pairs));
  co_return Json{{"site", own_site}, {"pairs", items}};
}

Reply show_pairs(Context* context, Call call) {
  const site::Admin admin = site_admin_of(context);
  const PairFilter filter = pair_filter_of(call);
  if (call.flag("wait") || !filter.volume.empty() || !filter.peer.empty())
    co_await admin.select(filter.volume, filter.peer);
  if (call.flag("wait") &&
      !co_await wait_for_sync(admin, filter, call.body.value("timeout", 0u), site_progress_of(context)))
    context->set_incomplete();
  co_return co_await report_pairs(context, std::move(call));
}

Reply create_pair_token(Context* context, Call call) {
  const std::string conduit = text_of(call, "conduit");
  std::string address = conduit;
  if (conduit.empty() && context->gateway != nullptr)
    address = co_await admin::find_join_address(co_await with_fresh_map(context));
  const std::string token =
      co_await create_site_token(site_admin_of(context), text_of(call, "volume"), conduit);
  context->show(token + "\n");
  Json reply = site_token_json(token);
  if (!address.empty()) reply["address"] = address;
  co_return reply;
}

Reply create_pair(Context* context, Call call) {
  const std::string token = co_await decode_user_text(text_of(call, "token"));  // perhaps from $(cat FILE)
  site::PairRequest request{text_of(call, "address"), token, call.id, call.flag("read_only")};
  request.bandwidth = static_cast<u64>(call.number("bandwidth").value_or(0));
  request.ids.users = co_await site::parse_id_ranges(text_of(call, "uid_map"));
  request.ids.groups = co_await site::parse_id_ranges(text_of(call, "gid_map"));
  co_await with_fresh_map(context);
  const site::Paired paired = co_await pair_volume(site_admin_of(context), std::move(request));
  if (context->console == nullptr)
    co_return Json{{"volume", call.id}, {"site", paired.peer}, {"is_replica", paired.is_replica}};
  context->show(fmt::format(
      "paired '{}' with {}; its files are being copied {}, where it is {}\n`claudefs site status --wait` "
      "shows the progress\n",
      call.id, paired.peer, paired.is_replica ? "to this site" : "to that site",
      call.flag("read_only") ? "read-only" : "writable too"));
  call.body["site"] = paired.peer;
  co_return co_await report_pairs(context, std::move(call), false);
}

template <bool kPaused>
Reply set_pairs_paused(Context* context, Call call) {
  const site::Admin admin = site_admin_of(context);
  for (const auto& [link, pair] : co_await admin.select(call.id, text_of(call, "site")))
    co_await admin.set_paused(link, kPaused);
  co_return co_await report_pairs(context, std::move(call));
}

Reply set_pair(Context* context, Call call) {
  const PairChange change{call.number("bandwidth"), call.text("address"), call.number("recovery_seconds")};
  if (!change.bandwidth && !change.address && !change.recovery_seconds)
    co_return fail(Errc::invalid_argument, context->console != nullptr
                                               ? "give --bwlimit, --with or --recovery-interval"
                                               : "give a bandwidth, an address or recovery_seconds");
  co_await change_pair(site_admin_of(context), pair_filter_of(call), change);
  co_return co_await report_pairs(context, std::move(call));
}

runtime::Task<Result<void>> check_point(Context* context, std::string volume, std::string snapshot) {
  Call call;
  call.body["name"] = std::move(snapshot);
  co_await in_session(context, std::move(volume), check_snapshot_restore, std::move(call));
  co_return Result<void>();
}

Reply promote_pair(Context* context, Call call) {
  const site::Admin admin = site_admin_of(context);
  std::string point;  // VOLUME@NAME
  if (call.flag("from_recovery_point")) {
    point = co_await promote_for_recovery(admin, pair_filter_of(call), std::bind_front(check_point, context));
  } else {
    for (const auto& [link, pair] : co_await admin.select(call.id, text_of(call, "site")))
      co_await admin.promote(pair.volume);
  }
  Json result = co_await report_pairs(context, call);
  for (const Json& each : result.value("pairs", Json::array()))
    context->show(fmt::format("'{}' is writable at this site\n", each["volume"].get<std::string>()));
  if (point.empty()) {
    context->warn(
        "Files that the other site was writing may be from different moments. For a database, run this "
        "again with --from-recovery-point.\n");
    co_return result;
  }
  context->show(fmt::format("from {}: ", point));
  call.id = point.substr(0, point.find('@'));
  call.body["name"] = point.substr(call.id.size() + 1);
  result["restore"] = co_await in_volume<restore_snapshot>(context, std::move(call));
  co_return result;
}

Reply end_pair(Context* context, Call call) {
  const Unpaired done =
      co_await unpair_volume(site_admin_of(context), pair_filter_of(call), call.flag("dry_run"));
  context->show(
      fmt::format("unpaired '{}' from {}; both sites keep their files\n", done.pair.volume, done.pair.peer));
  if (!done.was_in_sync) context->show("they were not in sync: each may have changes that the other lacks\n");
  if (!done.other_site_told)
    context->show("the other site is not connected: run `claudefs site unpair` there too\n");
  if (!done.recovery_point.empty())
    context->show(fmt::format("the recovery point stays readable until `claudefs snapshot delete {}`\n",
                              done.recovery_point));
  co_return unpaired_json(done);
}

Reply verify_pairs(Context* context, Call call) {
  const site::Admin admin = site_admin_of(context);
  const std::map<u64, site::Pair> pairs = co_await admin.select(call.id, text_of(call, "site"));
  if (!co_await wait_before_verify(admin, pair_filter_of(call), call.body.value("timeout", 0u),
                                   site_progress_of(context)))
    context->show("the sites are not in sync, so pending changes show as differences\n");
  Json reports = Json::array();
  for (const auto& [link, pair] : pairs) {
    const site::Verified done =
        co_await verify_pair(admin, link, pair.volume, !call.flag("quick"), site_progress_of(context));
    for (const auto& [path, what] : done.differences)
      context->show(fmt::format("{} {}\n", printable_path(path), what));
    context->show(fmt::format("'{}' with {}: {} names and {} compared, {} differ\n", pair.volume_name,
                              pair.peer_name, done.files, format_size(done.bytes), done.different));
    if (done.different != 0) context->set_incomplete();
    reports.push_back(verified_json(pair, done));
  }
  co_return reports;
}

Reply compare_sites(site::Admin admin, u64 link, site::Pair pair, bool with_content, Json* state) {
  const SiteProgress progress = [state](const std::string& what, u64 done, u64 total) {
    state->update({{"phase", what}, {"done", done}, {"total", total}});
  };
  const bool in_sync =
      co_await wait_before_verify(admin, PairFilter(pair.volume_name, pair.peer_name), 0, progress);
  (*state)["in_sync"] = in_sync;
  co_return verified_json(pair, co_await verify_pair(admin, link, pair.volume, with_content, progress));
}

runtime::Task<void> run_verification(Reply comparison, Json* state) {
  const Result<Json> report = co_await std::move(comparison);
  if (report)
    state->update({{"state", "done"}, {"report", *report}});
  else
    state->update({{"state", "failed"}, {"error", report.error().text}});
}

Reply get_verification(Context* context, Call) { co_return context->gateway->latest("verification"); }

// It can take hours, so a gateway runs it as a job.
Reply verify_sites(Context* context, Call call) {
  if (context->console != nullptr) co_return co_await verify_pairs(context, std::move(call));
  Json* const state = &context->gateway->latest("verification");
  const site::Admin admin = site_admin_of(context);
  const auto [link, pair] = co_await select_pair(admin, pair_filter_of(call));
  if ((*state)["state"] == "running")
    co_return fail(Errc::busy, "a verification is running: wait until it ends");
  *state = {{"state", "running"},
            {"started", context->env.wall_now().ns / 1'000'000'000},
            {"volume", pair.volume_name},
            {"site", pair.peer_name}};
  context->gateway->jobs.spawn(
      run_verification(compare_sites(admin, link, pair, !call.flag("quick"), state), state));
  co_return *state;
}

}  // namespace

Result<void> pair_playgrounds(const std::string& first_file, const std::string& second_file) {
  Console first(first_file), second(second_file);
  first.json = second.json = true;  // so that the operations show no text
  Call call{.body = Json::object()};
  TRY_ASSIGN(const Json present, perform(second, show_pairs, call));
  if (!present["pairs"].empty()) return {};
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_admin_file(second_file));
  TRY_ASSIGN(const Json made, perform(second, create_pair_token, call));
  call.id = meta::kDefaultVolumeName;
  call.body = {{"address", spec.nodes.front().address}, {"token", made["token"]}};
  TRY(perform(first, create_pair, call));
  return {};
}

void add_site_operations(Table& table) {
  const Access changes{Role::admin, Tenants::refused, Audit::always},
      operates{Role::operator_, Tenants::refused, Audit::always};
  const Access reads_names{Role::admin, Tenants::refused,
                           Audit::never};  // differences name everybody's files
  const Argument volume = arg::text("--volume", "only this volume").as_subject(),
                 peer = arg::text("--site", "only the pairs with this site");
  const Argument address =
      arg::text("--with", "HOST:PORT of a node of the other site, or of the conduit").named("address");
  const Argument bandwidth =
      arg::number("--bwlimit", "bytes a second in each direction, such as 100MiB; 0: no limit")
          .named("bandwidth")
          .in("bytes/s")
          .parsed_by(parse_bandwidth);
  const auto timeout = [](std::string_view help) {
    return arg::number("--timeout", help).in("seconds").within(0, UINT32_MAX).command_only();
  };
  table.group("site", "replicate volumes with other clusters");
  table.add(
      {.command = "site token",
       .route = {"POST /site-tokens", "createPairToken", "SiteToken"},
       .summary = "create a token with which another site can pair once, within an hour",
       .access = changes,
       .arguments = {arg::text("--volume", "only this volume; else the token's holder chooses").restricts(),
                     arg::text("--conduit", "HOST:PORT of a relay that both sites dial").may_be_empty()},
       .run = create_pair_token});
  table.add(
      {.command = "site pair",
       .route = {"POST /volumes/{volume}/sites", "createPair", "Paired"},
       .summary = "pair a volume with the site that made the token; one side must be new or empty",
       .access = changes,
       .arguments = {arg::subject("--volume", "it has this name at both sites"), address.required(),
                     arg::secret("--token", "from `claudefs site token` there").required().environment(),
                     arg::flag("--read-only", "the new or empty side refuses changes until it is promoted"),
                     bandwidth, arg::text("--uid-map", "LOCAL:REMOTE[:COUNT],...").may_be_empty(),
                     arg::text("--gid-map", "the same for groups").may_be_empty()},
       .run = create_pair});
  table.add({.command = "site status",
             .route = {"GET /sites", "listPairs", "SitePairPage"},
             .summary = "show state, lag and conflicts of the pairs",
             .access = {Role::viewer, Tenants::refused, Audit::never},
             .arguments = {volume, peer.command_only(),
                           arg::flag("--wait", "until both sites have all changes").command_only(),
                           timeout("seconds to wait before exit status 3; default: no limit")},
             .run = show_pairs});
  table.add({.command = "site pause",
             .route = {"POST /volumes/{volume}/sites/pause", "pausePair", "SitePairPage"},
             .summary = "stop both directions; changes queue up",
             .access = operates,
             .arguments = {volume, peer},
             .run = set_pairs_paused<true>});
  table.add({.command = "site resume",
             .route = {"POST /volumes/{volume}/sites/resume", "resumePair", "SitePairPage"},
             .summary = "continue after a pause, or after a restore from backup",
             .access = operates,
             .arguments = {volume, peer},
             .run = set_pairs_paused<false>});
  table.add({.command = "site set",
             .route = {"PATCH /volumes/{volume}/sites", "changePair", "SitePairPage"},
             .summary = "change a pair's bandwidth, address or recovery points",
             .access = changes,
             .arguments = {volume, peer, bandwidth, address,
                           arg::number("--recovery-interval",
                                       "between the recovery points that this site keeps of the other, such "
                                       "as 5m, or off; default: 1m")
                               .named("recovery_seconds")
                               .in("seconds")
                               .parsed_by(parse_recovery_interval)},
             .run = set_pair});
  table.add({.command = "site verify",
             .route = {"POST /volumes/{volume}/sites/verify", "verifyPair", "Verification",
                       "start to compare both sites; /site-verification has the result"},
             .summary = "compare names, attributes and content of both sites",
             .access = reads_names,
             .arguments = {volume, peer, arg::flag("--quick", "do not read content"),
                           timeout("seconds to wait for pending changes first; default: 30")},
             .run = verify_sites});
  table.add({.route = {"GET /site-verification", "getPairVerification", "Verification"},
             .summary = "this gateway's latest comparison of two sites",
             .access = reads_names,
             .run = get_verification});
  table.add(
      {.command = "site promote",
       .route = {"POST /volumes/{volume}/sites/promote", "promotePair", "PromotedPairs"},
       .summary = "make a read-only replica writable",
       .access = changes,
       .arguments = {volume, peer,
                     arg::flag(
                         "--from-recovery-point",
                         "also pause the pair and restore its recovery point; a snapshot keeps what is newer")
                         .restricts()},
       .run = promote_pair});
  table.add({.command = "site unpair",
             .route = {"POST /volumes/{volume}/sites/unpair", "deletePair", "Unpaired"},
             .summary = "end a pair; both sites keep their files",
             .access = changes,
             .arguments = {volume, peer,
                           arg::flag("dry_run", "only tell whether the sites are in sync").request_only()},
             .warning = "A new pair needs a new or empty volume at one site.",
             .run = end_pair});
}

}  // namespace claudefs::manage
