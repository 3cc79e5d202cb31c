// Who may use the cluster and who does: sessions, enrolled clients and join tokens. docs/security.md
#include <set>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "admin/clients.h"
#include "admin/join_tokens.h"
#include "base/log.h"
#include "manage/core/admin_access.h"
#include "manage/core/cluster_access.h"
#include "manage/core/enrolment.h"
#include "manage/core/qos_admin.h"
#include "manage/operation.h"
#include "manage/ops/nouns.h"
#include "manage/reports/text.h"
#include "manage/tenancy.h"

namespace claudefs::manage {
namespace {

admin::RightsRequest rights_request_of(const Call& call) {
  return {call.texts("volumes"), call.texts("uids"), call.flag("read_only"), call.flag("root")};
}

// With the rights in the form of a request, so that a change can start from them.
Json client_item(const meta::EnrolledClient& client, const admin::VolumeNames& names) {
  const meta::Rights rights = meta::parse_rights(client.rights).value_or(meta::Rights());
  std::vector<std::string> volumes, uids;
  for (const VolumeId volume : rights.volumes)
    volumes.push_back(names.contains(volume) ? names.at(volume) : fmt::format("deleted:{}", volume));
  for (const auto& [from, to] : rights.uids) uids.push_back(fmt::format("{}-{}", from, to));
  Json item = admin::enrolled_json(client, names);
  item["rights"] = {
      {"volumes", volumes}, {"uids", uids}, {"read_only", rights.read_only}, {"root", !rights.squash_root}};
  return item;
}

Json session_items(const std::map<SessionId, admin::ConnectedSession>& sessions,
                   const admin::VolumeNames& names) {
  Json items = Json::array();
  for (const auto& [id, session] : sessions) items.push_back(admin::session_json(session, names));
  return items;
}

Reply get_sessions(Context* context, Call) {
  const admin::VolumeNames names = co_await admin::read_volume_names(context->router);
  co_return session_items(co_await admin::list_sessions(co_await with_fresh_map(context)), names);
}

Reply get_clients(Context* context, Call) {
  const admin::VolumeNames names = co_await admin::read_volume_names(context->router);
  const std::vector<meta::EnrolledClient> clients = co_await admin::list_enrolled(context->router);
  Json items = Json::array();
  for (const meta::EnrolledClient& client : clients) items.push_back(client_item(client, names));
  co_return items;
}

Reply list_clients_and_sessions(Context* context, Call call) {
  Json all;
  all["enrolled"] = co_await get_clients(context, call);
  const admin::VolumeNames names = co_await admin::read_volume_names(context->router);
  const auto sessions = co_await admin::list_sessions(context->cluster());
  const auto outdated = co_await admin::list_outdated_connections(context->cluster(), sessions);
  all["sessions"] = session_items(sessions, names);
  all["outdated"] = Json::array();
  for (const net::ConnectionInfo& peer : outdated)
    all["outdated"].push_back({{"from", peer.address}, {"version", peer.release}, {"tls", peer.tls}});
  co_return all;
}

std::string sessions_table(const Json& sessions) {
  if (sessions.empty()) return "There are no sessions.\n";
  std::vector<std::vector<std::string>> rows{{"SESSION", "CLIENT", "MOUNT", "FROM", "VOLUME", "OPEN",
                                              "UNWRITTEN", "LEASES", "HEARD", "RELEASE", "TLS"}};
  for (const Json& each : sessions)
    rows.push_back({each["session"], each["client"] == 0 ? "-" : each["client"].dump(), each["mount"],
                    each["from"], each["volume"], each["open_files"].dump(), format_size(each["dirty_bytes"]),
                    fmt::format("{} w, {} r", each["write_leases"].dump(), each["read_leases"].dump()),
                    fmt::format("{:.1f} s ago", each["silent_ms"].get<double>() / 1000),
                    each["version"] == "" ? "?" : each["version"].get<std::string>(),
                    each["tls"].is_null() ? "?"
                    : each["tls"]         ? "yes"
                                          : "NO"});
  return format_table(rows);
}

std::string outdated_table(const Json& connections) {
  if (connections.empty()) return "";
  std::vector<std::vector<std::string>> rows{{"FROM", "RELEASE", "TLS"}};
  for (const Json& each : connections)
    rows.push_back({each["from"], each["version"], each["tls"] ? "yes" : "NO"});
  return "\nGateways, commands or nodes without a session that run another release, or lack TLS:\n" +
         format_table(rows);
}

std::string clients_text(const Json& all, const Call&) {
  std::vector<std::vector<std::string>> rows{{"CLIENT", "NAME", "HOST", "SINCE", "MAY USE"}};
  for (const Json& each : all["enrolled"])
    rows.push_back({each["client"].dump(), each["name"], printable_path(each["host"].get<std::string>()),
                    fmt::format("{:%F}", fmt::gmtime(each["since"].get<std::time_t>())), each["may_use"]});
  return sessions_table(all["sessions"]) + outdated_table(all["outdated"]) +
         (rows.size() > 1 ? "\n" + format_table(rows) : "");
}

Reply post_evict(Context* context, Call call) {
  co_await admin::evict_session(co_await with_fresh_map(context), call.id);
  context->show(fmt::format(
      "Session {} has ended: its locks are free. If the mount still runs, it replays its changes.\n",
      call.id));
  co_return Json::object();
}

Reply put_rights(Context* context, Call call) {
  const admin::VolumeNames names = co_await admin::read_volume_names(context->router);
  co_return client_item(co_await admin::set_client_rights(context->router, call.id, rights_request_of(call)),
                        names);
}

std::string new_rights_text(const Json& client, const Call&) {
  return fmt::format(
      "Client {} ({}) may now use: {}.\nOn that machine, run `claudefs client renew` and remount.\n",
      client["client"].dump(), client["name"].get<std::string>(), client["may_use"].get<std::string>());
}

// A QoS rule has only the name, so it would pass to a later client. It ends with the last client of its name.
runtime::Task<Result<void>> remove_client_qos(Context* context, std::string name) {
  const auto status = co_await context->router.call(ShardId{0}, qos::GetStatus()).result();
  if (!status && status.error().code != Errc::unsupported) co_return fail(status.error());
  const auto is_its_rule = [&name](const qos::RuleStatus& each) {
    return each.rule.scope == meta::QosScope::client && each.rule.name == name;
  };
  if (!status || std::ranges::none_of(status->rules, is_its_rule)) co_return Result<void>();
  for (const meta::EnrolledClient& other : co_await admin::list_enrolled(context->router))
    if (!other.revoked && admin::enrolled_name(other) == name) co_return Result<void>();
  meta::SetQos clear{meta::QosScope::client, name, {}};
  for (const QosOption& option : kQosOptions) clear.changes[option.setting] = 0;
  co_await context->router.call(ShardId{0}, std::move(clear));
  context->show(fmt::format("The QoS rule of {} is removed.\n", name));
  co_return Result<void>();
}

// Returns false if a machine has just used the token, which is then a client.
runtime::Task<Result<bool>> cancel_unless_used(Context* context, meta::TokenHash hash) {
  const auto cancelled = co_await context->router.call(ShardId{0}, meta::CancelJoinToken{hash}).result();
  if (!cancelled && cancelled.error().code != Errc::invalid_argument) co_return fail(cancelled.error());
  co_return cancelled.has_value();
}

// Tokens go first, so that none can enroll a client after the clients were listed.
Reply revoke_name(Context* context, std::string name) {
  const admin::Cluster cluster = co_await with_fresh_map(context);
  std::size_t tokens = 0;
  for (const admin::JoinToken& token : co_await admin::list_join_tokens(cluster, meta::Enrols::client))
    if (meta::parse_rights(token.rights).value_or(meta::Rights()).name == name)
      tokens += co_await cancel_unless_used(context, token.hash) ? 1 : 0;
  const std::vector<u64> clients = co_await admin::revoke_clients_named(cluster, name);
  if (tokens + clients.size() == 0)
    co_return fail(Errc::not_found,
                   fmt::format("no client or token has the name {}: see `claudefs client list`", name));
  context->show(fmt::format("Revoked clients: {}. Cancelled tokens: {}.\n", clients.size(), tokens));
  co_await remove_client_qos(context, name);
  co_return Json{{"clients", clients.size()}, {"tokens", tokens}};
}

Reply post_revoke(Context* context, Call call) {
  if (call.flag("all")) co_return co_await revoke_name(context, call.id).result();
  const meta::EnrolledClient client =
      co_await admin::revoke_client(co_await with_fresh_map(context), call.id);
  context->show(fmt::format("Client {} is shut out: {}. To let it in again, enrol it with a new token.\n",
                            client.id, admin::enrolled_name(client)));
  co_await remove_client_qos(context, admin::enrolled_name(client));
  co_return Json::object();
}

Result<void> renew_own_certificate(Console& console, const Call&) {
  log::set_level(log::Level::error);
  TRY(renew_certificate(console.cluster_file));
  fmt::print("{} has a new certificate with this client's current rights. Remount to use them.\n",
             console.cluster_file);
  return {};
}

// A command has the tokens of its noun, and a request those of both kinds.
std::optional<meta::Enrols> token_kind_of(const Context* context) {
  if (context->console == nullptr) return std::nullopt;
  return context->console->noun == "node" ? meta::Enrols::node : meta::Enrols::client;
}

Reply get_tokens(Context* context, Call) {
  const auto tokens =
      co_await admin::list_join_tokens(co_await with_fresh_map(context), token_kind_of(context));
  Json items = Json::array();
  for (const admin::JoinToken& token : tokens)
    items.emplace_back(admin::join_token_json(token))["kind"] =
        token.enrols == meta::Enrols::node ? "node" : "client";
  co_return context->console != nullptr ? Json{{"tokens", items}} : items;
}

std::string tokens_table(const Json& result, const Call&) {
  std::vector<std::vector<std::string>> rows{{"ID", "NAME", "EXPIRES"}};
  const auto is_shared = [](const Json& each) { return !each["networks"].empty(); };
  const bool any_is_shared = std::any_of(result["tokens"].begin(), result["tokens"].end(), is_shared);
  if (any_is_shared) rows[0].insert(rows[0].end(), {"MACHINES", "NETWORKS"});
  for (const Json& each : result["tokens"]) {
    rows.push_back({each["id"], each["name"] == "" ? "-" : each["name"].get<std::string>(),
                    fmt::format("{:%F %R} UTC", fmt::gmtime(each["expires"].get<std::time_t>()))});
    if (!any_is_shared) continue;
    rows.back().push_back(fmt::format("{} of {}", each["enrolled"].dump(), each["machines"].dump()));
    rows.back().push_back(
        is_shared(each) ? fmt::format("{}", fmt::join(each["networks"].get<std::vector<std::string>>(), ","))
                        : "any");
  }
  return rows.size() == 1 ? "There are no unused tokens.\n" : format_table(rows);
}

Reply cancel_token(Context* context, Call call) {
  const std::string id =
      co_await admin::cancel_join_token(co_await with_fresh_map(context), token_kind_of(context), call.id);
  context->show(fmt::format("Token {} is cancelled.\n", id));
  co_return Json{{"id", id}, {"cancelled", true}};
}

Reply issue_token(Context* context, std::string rights, Call call) {
  const admin::TokenScope scope{call.texts("networks"), call.body.value("machines", 1u)};
  if (scope.networks.empty() && (call.body.contains("machines") || call.body.contains("days")))
    co_return fail(Errc::invalid_argument, "a token for several machines, or for days, needs their networks");
  const u64 minutes =
      call.body.contains("days") ? call.body["days"].get<u64>() * 24 * 60 : call.body["minutes"].get<u64>();
  const admin::Cluster cluster = co_await with_fresh_map(context);
  const std::string address = co_await admin::find_join_address(cluster);
  const std::string token =
      co_await admin::create_join_token(cluster, context->spec, std::move(rights), minutes, scope);
  Json made{{"token", token}, {"minutes", minutes}, {"address", address}};
  if (!scope.networks.empty()) made["machines"] = scope.machines;
  co_return made;
}

Reply post_client_token(Context* context, Call call) {
  const meta::Rights rights =
      co_await admin::resolve_rights(context->router, *call.text("name"), rights_request_of(call));
  co_return co_await issue_token(context, meta::format_rights(rights), std::move(call));
}

// The prefix keeps a tenant from taking the name, and so the QoS rule, of somebody else's client. The
// servers let no client with this prefix weaken retention.
runtime::Task<Result<meta::Rights>> rights_to_volume(Context* context, Call call) {
  admin::RightsRequest request = rights_request_of(call);
  request.volumes.push_back(call.id);
  meta::Rights rights = co_await admin::resolve_rights(context->router, *call.text("name"), request);
  rights.name = fmt::format("volume-{}.{}", rights.volumes.front(), rights.name);
  co_return meta::parse_rights(meta::format_rights(rights));
}

// Such a node would let the root of a tenant's client weaken retention.
bool has_node_without_tenant_guard(const cluster::ClusterMap& map) {
  constexpr u32 kFirstFormatWithGuard = 4;
  for (std::size_t i = 0; i < map.nodes.size() && i < map.formats.size(); ++i)
    if (map.nodes[i].state == cluster::NodeState::up && map.formats[i].reads < kFirstFormatWithGuard)
      return true;
  return false;
}

Reply post_volume_token(Context* context, Call call) {
  const meta::Rights rights = co_await rights_to_volume(context, call);
  if (!rights.squash_root && !call.user.tenant.empty()) {
    (void)co_await with_fresh_map(context);
    if (has_node_without_tenant_guard(context->router.map()))
      co_return fail(Errc::unsupported, "a tenant can grant root once all nodes run 0.4.0 or later");
  }
  Json reply = co_await issue_token(context, meta::format_rights(rights), std::move(call));
  reply["volume_id"] = rights.volumes.front().value;
  reply["addresses"] = Json::array();
  for (const cluster::NodeView& node : context->router.map().nodes)
    if (node.state == cluster::NodeState::up) reply["addresses"].push_back(node.address);
  co_return reply;
}

// The NAME of volume-ID.NAME, or "".
std::string name_in_volume(const std::string& name) {
  const std::size_t dot = name.find('.');
  return name.starts_with("volume-") && dot != name.npos ? name.substr(dot + 1) : "";
}

// A deleted volume has no tenant any more, so a tenant may revoke only clients that have no volume left.
runtime::Task<Result<void>> check_orphaned(Context* context, std::string text) {
  const meta::Rights rights = co_await meta::parse_rights(text);
  const meta::ListVolumesReply listed = co_await context->router.call(ShardId{0}, meta::ListVolumes());
  for (const meta::Volume& volume : listed.volumes)
    if (volume.state == meta::VolumeState::active && rights.may_mount(volume.id))
      co_return fail(Errc::access_denied,
                     "the client can use a volume that may not be your tenant's: ask the cluster's "
                     "administrators to revoke it");
  co_return Result<void>();
}

// Matches only the name, because an administrator may have changed the rights. Tokens go first, so that none
// can enroll a client after the clients were listed.
Reply post_volume_revoke(Context* context, Call call) {
  const bool is_deleted = call.flag("deleted"), only_orphans = is_deleted && !call.user.tenant.empty();
  if (!is_deleted) co_await check_own_volume(context, call.user, call.id);
  const bool keeps_qos = !call.user.tenant.empty();  // or a tenant could lift a cap by enrolling again
  const std::string route_volume = call.id;
  std::string wanted = *call.text("name");
  if (!is_deleted) wanted = (co_await rights_to_volume(context, std::move(call))).name;
  // Another tenant may have chosen the same NAME.
  std::set<std::string> of_other_volumes;
  if (is_deleted) {
    const meta::ListVolumesReply listed = co_await context->router.call(ShardId{0}, meta::ListVolumes());
    for (const meta::Volume& volume : listed.volumes)
      if (volume.state == meta::VolumeState::active && volume.name != route_volume)
        of_other_volumes.insert(fmt::format("volume-{}.{}", volume.id, wanted));
  }
  const auto matches = [&](const std::string& text) {
    const std::string name = meta::parse_rights(text).value_or(meta::Rights()).name;
    if (of_other_volumes.contains(name)) return false;
    return (is_deleted ? name_in_volume(name) : name) == wanted;
  };
  const admin::Cluster cluster = co_await with_fresh_map(context);
  for (const admin::JoinToken& token : co_await admin::list_join_tokens(cluster, meta::Enrols::client)) {
    if (!matches(token.rights)) continue;
    if (only_orphans) co_await check_orphaned(context, token.rights);
    co_await cancel_unless_used(context, token.hash);
  }
  for (const meta::EnrolledClient& client : co_await admin::list_enrolled(context->router)) {
    if (client.revoked || !matches(client.rights)) continue;
    if (only_orphans) co_await check_orphaned(context, client.rights);
    co_await admin::revoke_client(cluster, std::to_string(client.id));
    if (!keeps_qos) co_await remove_client_qos(context, admin::enrolled_name(client));
  }
  co_return Json::object();
}

std::string token_terms(const Json& made) {
  const u64 minutes = made["minutes"];
  if (!made.contains("machines"))
    return fmt::format("It works once, within {} minutes. On the new machine", minutes);
  const auto until = std::time(nullptr) + static_cast<std::time_t>(60 * minutes);
  return fmt::format("It works for {} address{}, also after reboots, until {:%F %R} UTC. On each machine",
                     made["machines"].dump(), made["machines"] == 1 ? "" : "es", fmt::gmtime(until));
}

// Standard output has only the token, for `$(...)`.
template <Run kCreate>
Reply show_token(Context* context, Call call) {
  const Json made = co_await kCreate(context, call);
  const std::string token = made["token"], address = made["address"];
  context->show(token + "\n");
  if (!call.flag("json"))
    context->warn(fmt::format("\n{}:\n  claudefs {} {} --token {}\n", token_terms(made),
                              call.text("name") ? "enroll" : "setup --join", address, token));
  co_return made;
}

Arguments rights_arguments() {
  return {arg::texts("--volume", "a volume that it may mount; repeatable (default: all)")
              .named("volumes")
              .restricts(),
          arg::flag("--read-only", "it may only read").restricts(),
          arg::flag("--root", "its root is root here as well (default: nobody)"),
          arg::texts("--uid", "users whom it may act for, as 1000 or 1000-1999; repeatable (default: all)")
              .named("uids")
              .restricts()};
}

Arguments shared_token_arguments() {
  return {arg::texts("--network", "only from here, such as 10.1.0.0/16, and again after a reboot; repeatable")
              .named("networks")
              .comma_separated()
              .restricts(),
          arg::number("--machines", "how many addresses of these networks may use it (default: 1)")
              .within(1, meta::kMaxTokenMachines)
              .needs("--network"),
          arg::number("--days", "how long a token with networks can be used, in place of minutes")
              .in("days")
              .within(1, admin::kMaxSharedTokenDays)
              .needs("--network")
              .excludes("--minutes")};
}

void add_token_operations(Table& table) {
  using enum Operation::Output;
  const Access reads{Role::admin, Tenants::refused, Audit::never},
      changes{Role::admin, Tenants::refused, Audit::always};
  const Argument minutes = arg::number("--minutes", "how long it can be used")
                               .in("minutes")
                               .within(1, admin::kMaxTokenMinutes)
                               .by_default("60");
  const Argument token = arg::secret("token", "its id, or the token itself").required().as_subject();
  const Argument name = arg::text("name", "the client is named volume-ID.NAME").required();
  table.add(
      {.command = "client token",
       .route = {"POST /client-tokens", "createClientToken", "NewToken"},
       .summary = "create a token with which one machine becomes a client, or several of stated networks",
       .access = changes,
       .arguments = Arguments{arg::text("--name", "what the client is called in lists").required(), minutes} +
                    rights_arguments() + shared_token_arguments(),
       .run = show_token<post_client_token>,
       .output = json_line});
  table.add(
      {.command = "node token",
       .route = {"POST /node-tokens", "createNodeToken", "NewToken"},
       .summary =
           "create a single-use token with which a machine becomes a node, and gets the cluster's secret",
       .access = changes,
       .arguments = {minutes},
       .run = show_token<create_node_token>,
       .output = json_line});
  for (const char* command : {"client tokens", "node tokens"})
    table.add({.command = command,
               .summary = "list the tokens that can still be used",
               .access = reads,
               .run = get_tokens,
               .text = tokens_table});
  for (const char* command : {"client cancel-token", "node cancel-token"})
    table.add({.command = command,
               .summary = "cancel a token; the clients that it has enrolled stay",
               .access = changes,
               .arguments = {token},
               .run = cancel_token,
               .output = json_line});
  table.add({.route = {"GET /tokens", "listTokens", "TokenPage"},
             .summary = "join tokens that can still be used",
             .access = reads,
             .run = get_tokens});
  table.add({.route = {"DELETE /tokens/{id}", "cancelToken"},
             .summary = "cancel a join token",
             .access = changes,
             .run = cancel_token});
  table.add(
      {.route = {"POST /volumes/{volume}/client-tokens", "createVolumeToken", "NewVolumeToken"},
       .summary = "create a single-use token for a client of only this volume",
       .access = {Role::admin, Tenants::own_volume, Audit::always},
       .arguments = {name, minutes, arg::flag("read_only", "it may only read").restricts(),
                     arg::flag("root", "its root is root, but cannot release holds or bypass governance")},
       .run = post_volume_token});
  table.add({.route = {"POST /volumes/{volume}/clients/revoke", "revokeVolumeClients"},
             .summary = "cancel this volume's tokens of one name, and revoke their clients",
             .access = {Role::admin, Tenants::filtered, Audit::always},
             .arguments = {name, arg::flag("deleted",
                                           "the volume was deleted, so the name matches with any volume ID")},
             .run = post_volume_revoke});
}

}  // namespace

Reply create_node_token(Context* context, Call call) { return issue_token(context, "", std::move(call)); }

void add_client_operations(Table& table) {
  const Access reads{Role::viewer, Tenants::refused, Audit::never},
      changes{Role::admin, Tenants::refused, Audit::always};
  const Arguments client = {arg::subject("client", "its name or number")};
  table.group("client", "enroll, list, evict and revoke clients");
  table.add({.command = "client list",
             .summary = "list sessions and enrolled clients",
             .access = reads,
             .run = list_clients_and_sessions,
             .text = clients_text});
  table.add({.route = {"GET /mounts", "listMounts", "MountPage"},
             .summary = "sessions of mounts and gateways",
             .access = reads,
             .run = get_sessions});
  table.add({.route = {"GET /clients", "listClients", "ClientPage"},
             .summary = "enrolled clients",
             .access = reads,
             .run = get_clients});
  table.add({.command = "client evict",
             .route = {"POST /mounts/{session}/evict", "evictMount"},
             .summary = "end a session, which frees its locks and leases; the client may come again",
             .access = changes,
             .arguments = {arg::subject("session", "its number, as `claudefs client list` has it")},
             .run = post_evict});
  table.add({.command = "client revoke",
             .route = {"POST /clients/{client}/revoke", "revokeClient"},
             .summary = "revoke a client's certificate and end its sessions",
             .access = changes,
             .arguments = client + Arguments{arg::flag("--all", "all clients of this name, and its tokens")},
             .warning = "Its unwritten data is lost, and it needs a new token.",
             .run = post_revoke});
  table.add({.command = "client set-rights",
             .route = {"PUT /clients/{client}/rights", "setClientRights", "Client"},
             .summary = "replace all rights of an enrolled client",
             .access = changes,
             .arguments = client + rights_arguments(),
             .run = put_rights,
             .text = new_rights_text,
             .output = Operation::Output::json_line});
  table.add({.command = "client renew",
             .summary = "on a client: fetch a certificate with its current rights",
             .access = changes,
             .local = renew_own_certificate,
             .output = Operation::Output::only_text});
  add_token_operations(table);
}

}  // namespace claudefs::manage
