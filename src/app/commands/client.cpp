// `claudefs client`: who may use the cluster, who does, and how to shut somebody out. docs/security.md
#include <algorithm>
#include <map>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "app/admin_access.h"
#include "app/cli.h"
#include "app/cluster_access.h"
#include "app/enrolment.h"
#include "app/join_tokens.h"
#include "app/text.h"
#include "base/log.h"
#include "meta/client_admin.h"
#include "meta/clients.h"
#include "meta/lease_operations.h"
#include "meta/rights.h"
#include "meta/session_volume.h"
#include "meta/volumes.h"
#include "net/server_control.h"

namespace claudefs::app {
using namespace std::chrono_literals;
namespace {

using meta::AskSessions;

struct ClientFlags {
  std::string file = kClusterFile;
  std::string name;
  std::vector<std::string> volumes;
  std::vector<std::string> uids;
  bool read_only = false;
  bool root = false;
  unsigned minutes = 60;
  std::string client;  // a number or a name
  std::string session;
  bool json = false;
};
using ClientShared = std::shared_ptr<ClientFlags>;
using ClientWork = runtime::Task<Result<void>> (*)(runtime::Env&, ClusterClient&, ClientFlags);

Result<void> run_for_clients(const ClientFlags& options, ClientWork work) {
  return run_as_admin(options.file,
                      [&](runtime::Env& env, ClusterClient& cluster) { return work(env, cluster, options); });
}

struct ConnectedSession : AskSessions::Session {
  std::optional<bool> tls{};  // nodes before 0.3.0 do not say
  std::string release{};
};

runtime::Task<Result<std::vector<ConnectedSession>>> ask_node(net::Client* rpc, std::string address) {
  const auto reply = co_await net::call(*rpc, address, AskSessions(), 3s);
  const auto listed = co_await net::call(*rpc, address, net::ListConnections(), 3s).result();
  std::vector<ConnectedSession> out;
  for (const AskSessions::Session& session : reply.message.sessions) {
    out.push_back({session});
    if (!listed) continue;
    const auto found =
        std::ranges::find(listed->message.connections, session.address, &net::ConnectionInfo::address);
    if (found == listed->message.connections.end()) continue;
    out.back().tls = found->tls;
    out.back().release = found->release.empty() ? "<0.3.0" : found->release;
  }
  co_return out;
}

// What all nodes know of the sessions.
runtime::Task<std::map<SessionId, ConnectedSession>> ask_for_sessions(runtime::Env& env,
                                                                      ClusterClient& cluster) {
  std::vector<runtime::Task<Result<std::vector<ConnectedSession>>>> questions;
  for (const cluster::NodeView& node : cluster.router->map().nodes)
    questions.push_back(ask_node(cluster.rpc.get(), node.address));
  const auto replies = co_await runtime::join_all(env.executor(), std::move(questions));
  std::map<SessionId, ConnectedSession> out;
  for (const Result<std::vector<ConnectedSession>>& reply : replies) {
    if (!reply) continue;
    for (const ConnectedSession& each : *reply) {
      const auto [at, fresh] = out.emplace(each.id, each);
      if (fresh) continue;
      ConnectedSession& known = at->second;
      known.read_leases += each.read_leases;
      known.write_leases += each.write_leases;
      known.silent_ms = std::min(known.silent_ms, each.silent_ms);
      if (each.tls) known.tls = *each.tls && known.tls.value_or(true);
      if (known.release.empty()) known.release = each.release;
    }
  }
  co_return out;
}

runtime::Task<Result<std::vector<meta::EnrolledClient>>> ask_for_enrolled(cluster::Router& router) {
  std::vector<meta::EnrolledClient> out;
  for (bool end = false; !end;) {
    const meta::ListClients ask{out.empty() ? 0 : out.back().id};
    const auto page = co_await router.call(ShardId{0}, ask).result();
    if (!page && page.error().code == Errc::unsupported) break;  // an older release leads: there are none
    if (!page) co_return fail(page.error());
    end = page->end;
    out.insert(out.end(), page->clients.begin(), page->clients.end());
  }
  co_return out;
}

runtime::Task<Result<std::map<VolumeId, std::string>>> ask_for_names(cluster::Router& router) {
  std::map<VolumeId, std::string> out;
  const meta::ListVolumesReply all = co_await router.call(ShardId{0}, meta::ListVolumes());
  for (const meta::Volume& volume : all.whole()) out[volume.id] = volume.name;
  co_return out;
}

std::string text_of(const meta::Rights& rights, const std::map<VolumeId, std::string>& names) {
  std::vector<std::string> volumes, out;
  for (const VolumeId volume : rights.volumes) {
    const auto name = names.find(volume);
    volumes.push_back(name == names.end() ? fmt::format("{} (deleted)", volume) : name->second);
  }
  out.push_back(volumes.empty() ? "all volumes" : fmt::format("{}", fmt::join(volumes, " ")));
  if (rights.read_only) out.emplace_back("read-only");
  if (!rights.squash_root) out.emplace_back("root");
  for (const auto& [from, to] : rights.uids)
    out.push_back(from == to ? fmt::format("uid {}", from) : fmt::format("uids {}-{}", from, to));
  return fmt::format("{}", fmt::join(out, ", "));
}

std::string volume_of_session(SessionId session, const std::map<VolumeId, std::string>& names) {
  const auto name = names.find(meta::volume_of(session));
  return name == names.end() ? "-" : name->second;
}

runtime::Task<Result<void>> list(runtime::Env& env, ClusterClient& cluster, ClientFlags options) {
  const std::map<VolumeId, std::string> names = co_await ask_for_names(*cluster.router);
  const std::vector<meta::EnrolledClient> enrolled = co_await ask_for_enrolled(*cluster.router);
  const std::map<SessionId, ConnectedSession> sessions = co_await ask_for_sessions(env, cluster);
  nlohmann::json json{{"sessions", nlohmann::json::array()}, {"enrolled", nlohmann::json::array()}};
  std::vector<std::vector<std::string>> rows{{"SESSION", "CLIENT", "MOUNT", "FROM", "VOLUME", "OPEN",
                                              "UNWRITTEN", "LEASES", "HEARD", "RELEASE", "TLS"}};
  for (const auto& [id, session] : sessions) {
    const std::string volume = volume_of_session(id, names);
    rows.push_back({fmt::format("{:x}", id.value), session.client == 0 ? "-" : std::to_string(session.client),
                    session.about.name, session.address, volume, std::to_string(session.about.open_files),
                    format_size(session.about.dirty_bytes),
                    fmt::format("{} w, {} r", session.write_leases, session.read_leases),
                    fmt::format("{:.1f} s ago", static_cast<double>(session.silent_ms) / 1000),
                    session.release.empty() ? "?" : session.release,
                    !session.tls   ? "?"
                    : *session.tls ? "yes"
                                   : "NO"});
    json["sessions"].push_back({{"session", fmt::format("{:x}", id.value)},
                                {"client", session.client},
                                {"mount", session.about.name},
                                {"from", session.address},
                                {"volume", volume},
                                {"open_files", session.about.open_files},
                                {"dirty_bytes", session.about.dirty_bytes},
                                {"write_leases", session.write_leases},
                                {"read_leases", session.read_leases},
                                {"silent_ms", session.silent_ms},
                                {"version", session.release},
                                {"tls", session.tls ? nlohmann::json(*session.tls) : nlohmann::json()}});
  }
  std::vector<std::vector<std::string>> known{{"CLIENT", "NAME", "HOST", "SINCE", "MAY USE"}};
  for (const meta::EnrolledClient& client : enrolled) {
    const Result<meta::Rights> rights = meta::parse_rights(client.rights);
    const std::string name = rights ? rights->name : "?";
    const std::string may = client.revoked ? "nothing: revoked"
                            : rights       ? text_of(*rights, names)
                                           : client.rights;
    known.push_back({std::to_string(client.id), name, client.host,
                     fmt::format("{:%Y-%m-%d}", fmt::gmtime(static_cast<std::time_t>(client.since))), may});
    json["enrolled"].push_back({{"client", client.id},
                                {"name", name},
                                {"host", client.host},
                                {"since", client.since},
                                {"revoked", client.revoked},
                                {"may_use", may}});
  }
  if (options.json) {
    // A mount point need not be UTF-8.
    fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
    co_return Result<void>();
  }
  fmt::print("{}", rows.size() == 1 ? "Nobody is connected.\n" : format_table(rows));
  if (known.size() > 1) fmt::print("\n{}", format_table(known));
  co_return Result<void>();
}

// Every shard refuses the session from then on, and gives its locks and leases to others.
runtime::Task<Result<void>> fence_everywhere(runtime::Env& env, cluster::Router& router, SessionId session) {
  std::vector<runtime::Task<Result<meta::Nothing>>> calls;
  for (u16 shard = 0; shard < router.shard_count(); ++shard)
    calls.push_back(router.call(ShardId{shard}, meta::FenceSession{session}));
  std::vector<Result<meta::Nothing>> done = co_await runtime::join_all(env.executor(), std::move(calls));
  for (const Result<meta::Nothing>& each : done)
    if (!each) co_return fail(each.error());
  co_return Result<void>();
}

runtime::Task<Result<void>> evict(runtime::Env& env, ClusterClient& cluster, ClientFlags options) {
  const auto sessions = co_await ask_for_sessions(env, cluster);
  const SessionId session{std::strtoull(options.session.c_str(), nullptr, 16)};
  if (!sessions.contains(session))
    co_return fail(Errc::not_found,
                   fmt::format("there is no session {}: `claudefs client list` shows them", options.session));
  co_await fence_everywhere(env, *cluster.router, session);
  fmt::print("Session {} has ended: its locks are free, and what it had not written is lost.\n",
             options.session);
  co_return Result<void>();
}

std::string enrolled_name(const meta::EnrolledClient& client) {
  return meta::parse_rights(client.rights).value_or(meta::Rights()).name;
}

// A number stands for that client, and a name for the one client of that name that is not revoked.
runtime::Task<Result<meta::EnrolledClient>> find_enrolled(cluster::Router& router, std::string given) {
  const std::vector<meta::EnrolledClient> all = co_await ask_for_enrolled(router);
  std::vector<u64> named;
  for (const meta::EnrolledClient& client : all) {
    if (std::to_string(client.id) == given) co_return client;
    if (!client.revoked && enrolled_name(client) == given) named.push_back(client.id);
  }
  if (named.empty())
    co_return fail(Errc::not_found,
                   fmt::format("no client {} is enrolled: `claudefs client list` shows them", given));
  if (named.size() > 1)
    co_return fail(Errc::invalid_argument, fmt::format("clients {} are all named {}: give the number of one",
                                                       fmt::join(named, ", "), given));
  co_return *std::ranges::find(all, named.front(), &meta::EnrolledClient::id);
}

runtime::Task<Result<void>> revoke(runtime::Env& env, ClusterClient& cluster, ClientFlags options) {
  const meta::EnrolledClient client = co_await find_enrolled(*cluster.router, options.client);
  co_await cluster.router->call(ShardId{0}, meta::RevokeClient{client.id});
  // Nodes close its connections as soon as they hear of it. Its sessions need not wait for that.
  for (const auto& [id, session] : co_await ask_for_sessions(env, cluster))
    if (session.client == client.id) co_await fence_everywhere(env, *cluster.router, id);
  fmt::print("Client {} is shut out: {}. To let it in again, enrol it with a new token.\n", client.id,
             enrolled_name(client));
  co_return Result<void>();
}

runtime::Task<Result<void>> resolve_rights(cluster::Router& router, ClientFlags options, meta::Rights& out) {
  out = {.name = options.name, .read_only = options.read_only, .squash_root = !options.root};
  for (const std::string& range : options.uids) out.uids.push_back(co_await meta::parse_uids(range));
  for (const std::string& name : options.volumes) {
    const auto volume = co_await router.call(ShardId{0}, meta::FindVolume{name});
    out.volumes.push_back(volume.id);
  }
  co_await meta::parse_rights(meta::format_rights(out));  // checks the name
  co_return Result<void>();
}

runtime::Task<Result<void>> change_rights(runtime::Env&, ClusterClient& cluster, ClientFlags options) {
  const meta::EnrolledClient client = co_await find_enrolled(*cluster.router, options.client);
  if (client.revoked)
    co_return fail(Errc::invalid_argument,
                   fmt::format("client {} is revoked: enrol it with a new token", client.id));
  options.name = enrolled_name(client);
  meta::Rights rights;
  co_await resolve_rights(*cluster.router, options, rights);
  const std::string may = text_of(rights, co_await ask_for_names(*cluster.router));
  const meta::SetClientRights op{client.id, meta::format_rights(rights)};
  co_await cluster.router->call(ShardId{0}, op);
  if (options.json)
    fmt::print("{}\n", nlohmann::json{{"client", client.id}, {"name", rights.name}, {"may_use", may}}.dump());
  else
    fmt::print("Client {} ({}) may now use: {}.\nOn that machine, run `claudefs client renew` and remount.\n",
               client.id, rights.name, may);
  co_return Result<void>();
}

Result<void> renew_own_certificate(const ClientFlags& options) {
  log::set_level(log::Level::error);
  TRY(renew_certificate(options.file));
  fmt::print("{} has a new certificate with this client's current rights. Remount to use them.\n",
             options.file);
  return {};
}

// Standard output has only the token, for `$(...)`.
Result<void> show_token(const ClientFlags& options, const std::string& rights, const std::string& command) {
  TRY_ASSIGN(const std::string token, make_token(options.file, rights, options.minutes));
  TRY_ASSIGN(const std::string address, find_join_address(options.file));
  if (options.json) {
    fmt::print("{}\n",
               nlohmann::json{{"token", token}, {"minutes", options.minutes}, {"address", address}}.dump());
    return {};
  }
  fmt::print("{}\n", token);
  std::fflush(stdout);
  fmt::print(stderr, "\nIt works once, within {} minutes. On the new machine:\n  claudefs {} {} --token {}\n",
             options.minutes, command, address, token);
  return {};
}

Result<void> token(const ClientFlags& options) {
  meta::Rights rights;
  TRY(run_as_admin(options.file, [&](runtime::Env&, ClusterClient& cluster) {
    return resolve_rights(*cluster.router, options, rights);
  }));
  return show_token(options, meta::format_rights(rights), "enroll");
}

CLI::App* add_one(Cli& cli, CLI::App* group, const ClientShared& options, const std::string& name,
                  const std::string& description, ClientWork work) {
  CLI::App* command = group->add_subcommand(name, description);
  command->final_callback(
      [&cli, options, work] { cli.run = [options, work] { return run_for_clients(*options, work); }; });
  add_option(command, "cluster", options->file, "the cluster's file")->capture_default_str();
  return command;
}

void add_rights_options(CLI::App* command, const ClientShared& options) {
  command->add_option("--volume", options->volumes,
                      "a volume that it may mount; may be given again (default: all)");
  command->add_flag("--read-only", options->read_only, "it may only read");
  command->add_flag("--root", options->root, "its root is root here as well (default: nobody)");
  command->add_option("--uid", options->uids,
                      "users whom it may speak for, as 1000 or 1000-1999; may be given again (default: all)");
}

void add_minutes(CLI::App* command, const ClientShared& options) {
  command->add_option("--minutes", options->minutes, "how long it can be used")
      ->check(CLI::Range(1, 7 * 24 * 60))
      ->capture_default_str();
  command->add_flag("--json", options->json, "for scripts");
  add_option(command, "cluster", options->file, "the cluster's file")->capture_default_str();
}

}  // namespace

void add_client(Cli& cli) {
  CLI::App* group = cli.root.add_subcommand("client", "let clients in, see who is there, shut one out");
  group->require_subcommand(1);
  const auto options = std::make_shared<ClientFlags>();
  CLI::App* command = group->add_subcommand("token", "make a token with which a machine becomes a client");
  command->final_callback([&cli, options] { cli.run = [options] { return token(*options); }; });
  command->add_option("--name", options->name, "what the client is called in lists")->required();
  add_rights_options(command, options);
  add_minutes(command, options);
  CLI::App* list_command = add_one(cli, group, options, "list", "who is connected, and who may come", list);
  list_command->add_flag("--json", options->json, "for scripts");
  CLI::App* evict_command =
      add_one(cli, group, options, "evict",
              "end a session of a client that is lost; the client may come again", evict);
  evict_command->add_option("session", options->session, "its number, as `claudefs client list` has it")
      ->required();
  CLI::App* revoke_command = add_one(cli, group, options, "revoke", "shut a client out for good", revoke);
  revoke_command->add_option("client", options->client, "its name or number")->required();
  CLI::App* set_command =
      add_one(cli, group, options, "set-rights", "replace all rights of an enrolled client", change_rights);
  set_command->add_option("client", options->client, "its name or number")->required();
  add_rights_options(set_command, options);
  set_command->add_flag("--json", options->json, "for scripts");
  CLI::App* renew_command =
      group->add_subcommand("renew", "on a client: fetch a certificate with its current rights");
  renew_command->final_callback(
      [&cli, options] { cli.run = [options] { return renew_own_certificate(*options); }; });
  add_option(renew_command, "cluster", options->file, "the cluster's file")->capture_default_str();
  add_join_token_commands(cli, group, meta::Enrols::client);
}

Result<void> show_node_token(const std::string& cluster_file, unsigned minutes, bool json) {
  log::set_level(log::Level::error);
  ClientFlags options;
  options.file = cluster_file;
  options.minutes = minutes;
  options.json = json;
  return show_token(options, "", "setup --join");
}

void add_node_token(Cli& cli, CLI::App* group) {
  const auto options = std::make_shared<ClientFlags>();
  CLI::App* command = group->add_subcommand("token", "make a token with which a machine becomes a node");
  command->final_callback([&cli, options] {
    cli.run = [options] { return show_node_token(options->file, options->minutes, options->json); };
  });
  add_minutes(command, options);
  add_join_token_commands(cli, group, meta::Enrols::node);
}

}  // namespace claudefs::app
