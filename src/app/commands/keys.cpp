#include "app/commands/keys.h"

#include <unistd.h>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "app/manage/admin_access.h"
#include "app/manage/key_admin.h"
#include "app/process/ask.h"
#include "app/reports/text.h"
#include "base/cluster_secrets.h"
#include "base/log.h"
#include "bootstrap/host.h"
#include "data/data_keys.h"
#include "meta/feed.h"
#include "net/next_authority.h"
#include "node/secret_state.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;
using runtime::Task;
using KeyAction = node::ChangeNodeKeys::Action;

struct KeyFlags {
  std::string file = kClusterFile;
  std::string node;  // empty: all
  std::string source;
  std::string passphrase_file;
  std::string passphrase;  // not an option
  bool json = false;
  bool no_wait = false;
};
using KeyVerb = Task<Result<void>> (*)(KeyAdmin&, const KeyFlags&);

void print_node_keys(const KeyAdmin::Reply& reply) {
  const auto& [address, node] = reply;
  std::string text = key_state(node);
  if (text == "plaintext") text += ": run `claudefs keys encrypt`";
  if (text == "rewriting") text += fmt::format(" ({} left)", format_size(node->stale_bytes));
  if (node && node->version != 0)
    text += fmt::format(", key {}, wrapped by its {}", node->version, node::key_source_name(node->source));
  if (node && !node->problem.empty()) text += "\n  It " + node->problem;
  if (!node) text += fmt::format(" ({})", node.error().text);
  fmt::print("node {}: {}\n", node ? fmt::format("{} ({})", node->node, address) : address, text);
}

std::string data_keys_text(const data::DataKeyStatus& data) {
  if (data.reencrypting)
    return fmt::format("re-encrypting to key epoch {}, {} in {} segments left{}", data.epoch,
                       format_size(data.bytes_left), data.segments_left,
                       data.problem.empty() ? "" : "; " + data.problem);
  if (data.oldest == data.epoch) return fmt::format("key epoch {}", data.epoch);
  return fmt::format("key epochs {} to {}; `claudefs keys reencrypt` rewrites the old ones", data.oldest,
                     data.epoch);
}

struct SecretStatus {
  std::string state;  // settled, changing or unknown
  std::string advice;
};

Task<SecretStatus> secret_status(KeyAdmin& admin, const std::vector<KeyAdmin::Reply>& nodes) {
  if (!ClusterSecrets(admin.spec.secret).next().empty())
    co_return SecretStatus{"changing",
                           "the old secret is still valid: distribute this cluster file, then run `claudefs "
                           "keys secret finish`"};
  SecretStatus status{"settled", ""};
  for (const auto& [address, keys] : nodes) {
    Result<net::TypedReply<node::GetSecretState::Reply>> reply = fail(Errc::unavailable);
    if (keys && !keys->locked)
      reply = co_await net::call(*admin.cluster.rpc, address, node::GetSecretState(), 10s);
    if (!reply) {
      status = {"unknown", fmt::format("node {} does not report it; see `claudefs status`", address)};
    } else if (reply->message.replacing) {
      const bool has_newest =
          reply->message.newest_authority == net::newest_authority(admin.spec.id, admin.spec.secret);
      co_return SecretStatus{
          "changing",
          fmt::format(
              "node {} still admits the old secret: {}", address,
              has_newest
                  ? "restart it with this cluster file"
                  : "run `claudefs keys secret finish` with its cluster file, which is newer than this one")};
    }
  }
  co_return status;
}

// Each is plaintext on one node, whatever that node's keys are.
Task<std::size_t> count_search_indexes(cluster::Router* router) {
  const auto listed = co_await router->call(ShardId{0}, meta::ListFeeds()).result();
  if (!listed) co_return 0;  // an older release has none
  co_return std::ranges::count_if(
      listed->feeds, [](const meta::Feed& feed) { return feed.consumers.contains(meta::kIndexConsumer); });
}

Task<Result<void>> print_keys(KeyAdmin& admin, const KeyFlags& flags, std::vector<KeyAdmin::Reply> replies) {
  nlohmann::json all;
  for (const KeyAdmin::Reply& reply : replies) {
    all["nodes"].push_back(node_keys_json(reply));
    if (!flags.json) print_node_keys(reply);
  }
  const bool exposed = ::access((bootstrap::parent_of(flags.file) + "/superblock").c_str(), F_OK) == 0 &&
                       std::ranges::any_of(replies, [](const KeyAdmin::Reply& reply) {
                         return reply.status && reply.status->source == node::KeySource::cluster_file;
                       });
  if (exposed)
    fmt::print(
        stderr,
        "{} is in the data directory that it should protect: run `claudefs keys rewrap --to SOURCE`.\n",
        flags.file);
  Result<data::DataKeyStatus> data = fail(Errc::unavailable, "the cluster does not answer");
  if (admin.cluster.router->shard_count() != 0)
    data = co_await data::data_key_status(admin.env, *admin.cluster.router).result();
  if (data) all["data"] = data_keys_json(*data);
  if (!flags.json && flags.node.empty())
    fmt::print("file data: {}\n", data ? data_keys_text(*data) : data.error().text);
  const std::size_t indexes = data ? co_await count_search_indexes(admin.cluster.router.get()) : 0;
  if (data) all["plaintext_indexes"] = indexes;
  if (!flags.json && indexes != 0)
    fmt::print(
        "search index: not encrypted, for {} volume{} with index=on; keep the nodes' --index-dir on an "
        "encrypted file system\n",
        indexes, indexes == 1 ? "" : "s");
  const SecretStatus secret = co_await secret_status(admin, replies);
  all["secret"] = {{"state", secret.state}, {"advice", secret.advice}};
  if (!flags.json && secret.state != "settled")
    fmt::print("cluster secret: {}; {}\n", secret.state, secret.advice);
  if (flags.json) fmt::print("{}\n", all.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  co_return Result<void>();
}

Task<Result<void>> show_keys(KeyAdmin& admin, const KeyFlags& flags) {
  co_return co_await print_keys(admin, flags, co_await admin.status(true)).result();
}

Task<Result<void>> check_keys(KeyAdmin& admin, const KeyFlags& flags) {
  const std::vector<KeyAdmin::Reply> replies = co_await admin.status(true);
  co_await print_keys(admin, flags, replies);
  const auto down = std::ranges::count_if(
      replies, [](const KeyAdmin::Reply& reply) { return key_state(reply.status) == "unreachable"; });
  if (down == 0) co_return Result<void>();
  co_return fail(
      Errc::unavailable,
      fmt::format("{} of {} nodes are unreachable, so their keys were not checked: see `claudefs status`",
                  down, replies.size()));
}

template <KeyAction kAction>
Task<Result<void>> change_node_keys(KeyAdmin& admin, const KeyFlags& flags) {
  node::ChangeNodeKeys request{.action = kAction, .passphrase = flags.passphrase};
  for (u8 i = 0; i < node::kKeySourceNames.size(); ++i)
    if (flags.source == node::kKeySourceNames[i]) request.source = node::KeySource{i};
  co_await admin.change_all(request);
  if (kAction != KeyAction::rewrap && !flags.no_wait) co_await admin.wait_for_rewrite();
  co_return co_await show_keys(admin, flags).result();
}

Task<Result<void>> rotate_keys(KeyAdmin& admin, const KeyFlags& flags) {
  co_await admin.rotate();
  if (!flags.no_wait) {
    co_await admin.env.executor().sleep(data::kKeyLease);
    co_await admin.wait_for_rewrite();
  }
  co_return co_await show_keys(admin, flags).result();
}

Task<Result<void>> reencrypt_data(KeyAdmin& admin, const KeyFlags& flags) {
  co_await admin.reencrypt();
  if (!flags.no_wait) co_await admin.wait_for_reencryption();
  co_return co_await show_keys(admin, flags).result();
}

Task<Result<void>> unlock_nodes(KeyAdmin& admin, const KeyFlags& flags) {
  const node::ChangeNodeKeys request{.action = KeyAction::unlock, .passphrase = flags.passphrase};
  std::set<std::string> running;
  for (const auto& [address, before] : co_await admin.status(false))
    if (before && !before->locked) running.insert(address);
  const std::vector<KeyAdmin::Reply> replies = co_await admin.send(request);
  nlohmann::json all;
  for (const KeyAdmin::Reply& reply : replies) {
    all["nodes"].push_back(node_keys_json(reply));
    if (reply.status && !flags.json)
      fmt::print("node {} ({}): {}\n", reply.status->node, reply.address,
                 running.contains(reply.address) ? "was not locked" : "unlocked");
  }
  if (flags.json) fmt::print("{}\n", all.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  co_return check_key_replies(replies, "That node was not unlocked");
}

Task<Result<void>> with_key_admin(runtime::Env& env, cluster::ClusterSpec spec, KeyFlags flags,
                                  KeyVerb verb) {
  KeyAdmin admin(env, spec);
  Result<void> done;
  if (flags.node.empty())
    done = co_await admin.find_nodes().result();
  else
    admin.use_only(flags.node);
  const bool works_while_locked = verb == check_keys || verb == unlock_nodes;
  if (!works_while_locked) admin.cluster.router->set_give_up_after(30s);
  if (done || (works_while_locked && is_retryable(done.error().code)))
    done = co_await verb(admin, flags).result();
  co_await admin.cluster.rpc->stop();
  co_return done;
}

Result<void> run_key_verb(KeyFlags flags, KeyVerb verb) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_admin_file(flags.file));
  if (!flags.node.empty()) TRY(cluster::check_address(flags.node));
  if (verb == unlock_nodes || flags.source == "passphrase") {
    const auto find = verb == unlock_nodes ? find_passphrase : find_new_passphrase;
    TRY_ASSIGN(flags.passphrase, find(flags.passphrase_file, "Passphrase of the nodes"));
    if (flags.passphrase.empty())
      return fail(Errc::not_configured,
                  "give the passphrase with --passphrase-file, CLAUDEFS_PASSPHRASE, or at a terminal");
  } else if (!flags.passphrase_file.empty()) {
    return fail(Errc::invalid_argument, "--passphrase-file needs --to passphrase");
  }
  return run_on_reactor(
      [&](runtime::Reactor& reactor) { return with_key_admin(reactor.env(), spec, flags, verb); });
}

CLI::App* add_key_verb(Cli& cli, CLI::App* parent, const std::shared_ptr<KeyFlags>& flags, const char* name,
                       const char* description, KeyVerb verb) {
  CLI::App* command = parent->add_subcommand(name, description);
  command->final_callback(
      [&cli, flags, verb] { cli.run = [flags, verb] { return run_key_verb(*flags, verb); }; });
  add_option(command, "cluster", flags->file, "the cluster's file")->capture_default_str();
  command->add_flag("--json", flags->json, "for scripts");
  return command;
}

void add_unlock_options(CLI::App* command, KeyFlags& flags) {
  command->add_option("--passphrase-file", flags.passphrase_file, "read the passphrase from this file");
  command->add_option("--node", flags.node, "only the node at this HOST:PORT");
}

void add_wrap_options(CLI::App* command, KeyFlags& flags) {
  const std::vector<std::string> sources(node::kKeySourceNames.begin(), node::kKeySourceNames.end());
  command->add_option("--to", flags.source, "where the operator's key comes from (default: unchanged)")
      ->check(CLI::IsMember(sources));
  add_unlock_options(command, flags);
}

void add_no_wait(CLI::App* command, KeyFlags& flags) {
  command->add_flag("--no-wait", flags.no_wait, "return while the work continues in the background");
}

}  // namespace

void add_keys(Cli& cli) {
  const auto flags = std::make_shared<KeyFlags>();
  CLI::App* root = &cli.root;
  CLI::App* group = root->add_subcommand("keys", "show and change the keys of encryption at rest");
  group->require_subcommand(1);
  add_key_verb(cli, group, flags, "status", "show the keys in use, and check that each node could restart",
               check_keys);
  CLI::App* verb = add_key_verb(cli, group, flags, "encrypt",
                                "encrypt the metadata and logs of an upgraded cluster, online",
                                change_node_keys<KeyAction::encrypt>);
  add_wrap_options(verb, *flags);
  add_no_wait(verb, *flags);
  verb = add_key_verb(cli, group, flags, "rewrap", "change the operator's key, without rewriting data",
                      change_node_keys<KeyAction::rewrap>);
  add_wrap_options(verb, *flags);
  verb = add_key_verb(cli, group, flags, "rotate", "use new keys for the metadata and for new file data",
                      rotate_keys);
  add_no_wait(verb, *flags);
  verb = add_key_verb(cli, group, flags, "reencrypt", "rewrite existing file data under the newest key",
                      reencrypt_data);
  add_no_wait(verb, *flags);
  add_secret_commands(cli, group);
  verb =
      add_key_verb(cli, root, flags, "unlock", "give the passphrase to nodes that wait for it", unlock_nodes);
  add_unlock_options(verb, *flags);
}

}  // namespace claudefs::app
