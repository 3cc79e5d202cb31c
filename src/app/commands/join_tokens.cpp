#include "app/join_tokens.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "app/admin_access.h"
#include "app/text.h"
#include "base/hex.h"
#include "cluster/enrolment.h"
#include "meta/client_admin.h"
#include "meta/rights.h"

namespace claudefs::app {
namespace {

using JoinToken = meta::ListJoinTokens::Row;

struct JoinTokenFlags {
  std::string file = kClusterFile;
  meta::Enrols enrols = meta::Enrols::client;
  std::string token;  // its id, or the token itself
  bool json = false;
};
using JoinTokenWork = runtime::Task<Result<void>> (*)(runtime::Env&, ClusterClient&, JoinTokenFlags);

std::string join_token_id(const meta::TokenHash& hash) { return hex_text(hash).substr(0, 12); }

runtime::Task<Result<std::vector<JoinToken>>> usable_join_tokens(runtime::Env& env, ClusterClient& cluster,
                                                                 meta::Enrols enrols) {
  meta::ListJoinTokens::Reply all = co_await cluster.router->call(ShardId{0}, meta::ListJoinTokens());
  const u64 now = static_cast<u64>(env.wall_now().ns / 1'000'000'000);
  std::erase_if(all.tokens,
                [&](const JoinToken& each) { return each.enrols != enrols || each.until <= now; });
  co_return std::move(all.tokens);
}

runtime::Task<Result<void>> list_join_tokens(runtime::Env& env, ClusterClient& cluster,
                                             JoinTokenFlags options) {
  const std::vector<JoinToken> tokens = co_await usable_join_tokens(env, cluster, options.enrols);
  nlohmann::json json{{"tokens", nlohmann::json::array()}};
  std::vector<std::vector<std::string>> rows{{"ID", "NAME", "EXPIRES"}};
  for (const JoinToken& each : tokens) {
    const std::string name = meta::parse_rights(each.rights).value_or(meta::Rights()).name;
    rows.push_back({join_token_id(each.hash), name.empty() ? "-" : name,
                    fmt::format("{:%F %R} UTC", fmt::gmtime(static_cast<std::time_t>(each.until)))});
    json["tokens"].push_back({{"id", join_token_id(each.hash)}, {"name", name}, {"expires", each.until}});
  }
  if (options.json)
    fmt::print("{}\n", json.dump(2));
  else
    fmt::print("{}", tokens.empty() ? "There are no unused tokens.\n" : format_table(rows));
  co_return Result<void>();
}

runtime::Task<Result<void>> cancel_join_token(runtime::Env& env, ClusterClient& cluster,
                                              JoinTokenFlags options) {
  const Result<cluster::Token> whole = cluster::parse_token(options.token);
  const std::string id = whole ? join_token_id(net::sha256(whole->secret)) : options.token;
  const std::vector<JoinToken> tokens = co_await usable_join_tokens(env, cluster, options.enrols);
  for (const JoinToken& each : tokens) {
    if (join_token_id(each.hash) != id) continue;
    co_await cluster.router->call(ShardId{0}, meta::CancelJoinToken{each.hash});
    if (options.json)
      fmt::print("{}\n", nlohmann::json{{"id", id}, {"cancelled", true}}.dump());
    else
      fmt::print("Token {} is cancelled.\n", id);
    co_return Result<void>();
  }
  co_return fail(
      Errc::not_found,
      "there is no such unused token: `claudefs client tokens` and `claudefs node tokens` list them");
}

void add_join_token_work(Cli& cli, CLI::App* command, const std::shared_ptr<JoinTokenFlags>& options,
                         JoinTokenWork work) {
  const AdminWork bound = [options, work](runtime::Env& env, ClusterClient& cluster) {
    return work(env, cluster, *options);
  };
  command->final_callback(
      [&cli, options, bound] { cli.run = [options, bound] { return run_as_admin(options->file, bound); }; });
  command->add_flag("--json", options->json, "for scripts");
  add_option(command, "cluster", options->file, "the cluster's file")->capture_default_str();
}

}  // namespace

void add_join_token_commands(Cli& cli, CLI::App* group, meta::Enrols enrols) {
  const auto options = std::make_shared<JoinTokenFlags>();
  options->enrols = enrols;
  CLI::App* list_command = group->add_subcommand("tokens", "list the tokens that can still be used");
  add_join_token_work(cli, list_command, options, list_join_tokens);
  CLI::App* cancel_command = group->add_subcommand("cancel-token", "cancel an unused token");
  cancel_command->add_option("token", options->token, "its id, or the token itself")->required();
  add_join_token_work(cli, cancel_command, options, cancel_join_token);
}

}  // namespace claudefs::app
