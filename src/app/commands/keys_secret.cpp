// `claudefs keys secret`: replaces the cluster's secret and CA in two steps. The operator distributes the
// file, because the cluster's own connections trust whoever has the old secret. docs/keys.md
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "admin/join_tokens.h"
#include "app/commands/keys.h"
#include "app/manage/admin_access.h"
#include "app/process/process.h"
#include "base/cluster_secrets.h"
#include "base/hex.h"
#include "cluster/formats.h"
#include "meta/level.h"
#include "net/next_authority.h"
#include "node/secret_state.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;
using runtime::Task;

struct SecretFlags {
  std::string file = kClusterFile;
  bool finish = false;
  bool json = false;
};

// Keeps the file's comments, owner and mode.
Result<void> replace_secret_in(const std::string& file, const std::string& before, const std::string& after) {
  std::error_code error;
  const std::string path = std::filesystem::weakly_canonical(file, error), temporary = path + ".new";
  TRY_ASSIGN(std::string text, read_file(path));
  if (const std::size_t at = text.find(before); at != text.npos) text.replace(at, before.size(), after);
  if (cluster::parse_spec(text).value_or(cluster::ClusterSpec()).secret != after)
    return fail(Errc::invalid_argument, file + " must be UTF-8, and have the secret only once");
  TRY(write_file(temporary, text, 0600));
  struct stat old{};
  if (::stat(path.c_str(), &old) != 0 || ::chown(temporary.c_str(), old.st_uid, old.st_gid) != 0 ||
      ::chmod(temporary.c_str(), old.st_mode & 0777) != 0 || ::rename(temporary.c_str(), path.c_str()) != 0)
    return fail_errno(errno, "replace " + path);
  return sync_directory(bootstrap::parent_of(path));
}

Task<Result<void>> check_secret_state(ClusterClient& cluster, const cluster::ClusterSpec& spec, bool finish) {
  const cluster::ClusterMap map = cluster.router->map();
  if (cluster::formats_of(map).begun < 3) co_return fail(Errc::unsupported, meta::kNeedsLevel);
  for (const cluster::NodeView& node : map.nodes) {
    const auto reply = co_await net::call(*cluster.rpc, node.address, node::GetSecretState(), 60s);
    const node::GetSecretState::Reply& state = reply.message;
    if (state.newest_authority != net::newest_authority(spec.id, spec.secret) || (state.replacing && !finish))
      co_return fail(Errc::busy, fmt::format("node {} runs with another cluster file: give all nodes the "
                                             "newest one, and restart them one at a time",
                                             node.id));
    if (!state.outdated_peers.empty())
      co_return fail(Errc::busy, fmt::format("{} would be locked out: restart it with the new cluster file, "
                                             "or run `claudefs client renew` on an enrolled client",
                                             state.outdated_peers.front()));
    if (state.outdated_bucket)
      co_return fail(Errc::busy,
                     "the bucket's passphrase could not restore later backups: run `claudefs tier set` "
                     "again, with a passphrase");
  }
  co_return Result<void>();
}

Task<Result<void>> advance_secret(runtime::Env& env, ClusterClient& cluster, SecretFlags flags) {
  const cluster::ClusterSpec spec = co_await load_admin_file(flags.file);
  const ClusterSecrets secrets(spec.secret);
  if (secrets.next().empty() == flags.finish)
    co_return fail(
        Errc::invalid_argument,
        flags.finish
            ? "this file has no new secret: run `claudefs keys secret begin`"
            : "this file has a new secret already: distribute it, then run `claudefs keys secret finish`");
  co_await check_secret_state(cluster, spec, flags.finish);
  if (flags.finish) {
    // A holder of the old secret may have created them.
    const auto tokens = co_await admin::list_join_tokens(admin_of(env, cluster), std::nullopt);
    for (const admin::JoinToken& token : tokens)
      co_await cluster.router->call(ShardId{0}, meta::CancelJoinToken{token.hash});
  }
  std::array<std::byte, 32> random;
  env.random().fill_secret(random);
  co_await replace_secret_in(
      flags.file, spec.secret,
      flags.finish ? secrets.with_current_retired() : secrets.with_next(hex_text(random)));
  if (flags.json)
    fmt::print("{}\n", nlohmann::json{{"admits_old_secret", !flags.finish}}.dump());
  else
    fmt::print(
        "{} now admits {}.\n"
        "1. Copy it to every machine that should keep it, and replace your offline copy.\n"
        "2. Restart the servers one at a time, then gateways and mounts (`claudefs mount --replace`).\n"
        "3. Run `claudefs client renew` on enrolled clients, or wait an hour.\n{}",
        flags.file, flags.finish ? "only the new secret" : "the old and a new secret",
        flags.finish ? "" : "4. Run `claudefs keys secret finish`.\n");
  co_return Result<void>();
}

void add_secret_step(Cli& cli, CLI::App* group, const char* name, const char* description, bool finish) {
  const auto flags = std::make_shared<SecretFlags>(SecretFlags{.finish = finish});
  CLI::App* command = group->add_subcommand(name, description);
  const AdminWork work = [flags](runtime::Env& env, ClusterClient& cluster) {
    return advance_secret(env, cluster, *flags);
  };
  command->final_callback(
      [&cli, flags, work] { cli.run = [flags, work] { return run_as_admin(flags->file, work); }; });
  add_option(command, "cluster", flags->file, "the cluster's file")->capture_default_str();
  command->add_flag("--json", flags->json, "for scripts");
}

}  // namespace

void add_secret_commands(Cli& cli, CLI::App* keys) {
  CLI::App* group =
      keys->add_subcommand("secret", "replace the cluster's secret and CA, to lock out a removed machine");
  group->require_subcommand(1);
  add_secret_step(cli, group, "begin", "add a new secret to the cluster file", false);
  add_secret_step(cli, group, "finish", "retire the old secret, once everything has the new one", true);
}

}  // namespace claudefs::app
