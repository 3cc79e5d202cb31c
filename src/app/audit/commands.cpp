#include "app/audit/commands.h"

#include <pwd.h>
#include <unistd.h>

#include <ctime>
#include <random>

#include <fmt/ranges.h>

#include "app/audit/log.h"
#include "app/manage/cluster_access.h"
#include "app/process/process.h"
#include "base/log.h"
#include "bootstrap/host.h"

namespace claudefs::app::audit {
namespace {

constexpr runtime::Duration kRecordTimeout = std::chrono::seconds(3);

// A group stands for all its commands but those that only read. So a new command is recorded by default.
constexpr std::string_view kRecordedGroups[] = {
    "audit",     "client", "clone", "cluster",  "conflict", "export", "keys",    "node", "quota", "s3",
    "retention", "site",   "tier",  "snapshot", "trash",    "volume", "changes", "fsck", "qos",   "tenant"};
constexpr std::string_view kUnrecordedVerbs[] = {"advise", "certificate", "diff",   "export", "init",
                                                 "list",   "open",        "report", "serve",  "show",
                                                 "status", "test",        "tokens", "verify"};
// These change the cluster only with that option. The servers record what weakens a file's retention.
constexpr std::pair<std::string_view, const char*> kRecordedOnlyWith[] = {{"changes", "--delete-consumer"},
                                                                          {"cluster replicas", "count"},
                                                                          {"cluster tls", "wanted"},
                                                                          {"cluster upgrade", "--finish"},
                                                                          {"fsck", "--repair"},
                                                                          {"tier copies", "--keep"},
                                                                          {"retention set", "--snapshot"},
                                                                          {"retention clear", "--snapshot"},
                                                                          {"retention hold", "--snapshot"}};

struct Act {
  std::string cluster_file, action;
  nlohmann::json arguments = nlohmann::json::object();
  std::vector<std::string> secrets;
};

std::optional<Act> chosen_act(const CLI::App& root) {
  std::vector<std::string> words;
  const CLI::App* command = &root;
  while (!command->get_subcommands().empty()) {
    command = command->get_subcommands().front();
    words.push_back(command->get_name());
  }
  const CLI::Option* file = command->get_option_no_throw("--cluster");
  if (file == nullptr || std::ranges::count(kRecordedGroups, words.front()) == 0 ||
      std::ranges::count(kUnrecordedVerbs, words.back()) != 0)
    return std::nullopt;
  Act act{file->count() != 0 ? file->results().back() : kClusterFile,
          fmt::format("{}", fmt::join(words, " "))};
  for (const auto& [action, option] : kRecordedOnlyWith)
    if (action == act.action && command->count(option) == 0) return std::nullopt;
  for (const CLI::Option* option : command->get_options()) {
    if (option->count() == 0 || option == file) continue;
    const std::string name = option->get_single_name();
    const bool is_secret = !name.ends_with("-file") &&
                           (name.contains("token") || name.contains("secret") || name.contains("passphrase"));
    act.arguments[name] = is_secret ? "(hidden)" : fmt::format("{}", fmt::join(option->results(), " "));
    if (is_secret) std::ranges::copy(option->results(), std::back_inserter(act.secrets));
  }
  return act;
}

std::string user_name(uid_t uid) {
  const passwd* entry = ::getpwuid(uid);
  return entry != nullptr ? entry->pw_name : std::to_string(uid);
}

// The login UID survives sudo and su.
std::string acting_user() {
  const auto login = static_cast<uid_t>(std::atoll(read_file("/proc/self/loginuid").value_or("-1").c_str()));
  const std::string user = user_name(::geteuid());
  return login == static_cast<uid_t>(-1) || login == ::geteuid() ? user : user_name(login) + " as " + user;
}

Task<void> send_record(runtime::Env& env, const cluster::ClusterSpec& spec, nlohmann::json record) {
  const ClusterClient cluster = connect_cluster(env, spec, {}, kRecordTimeout);
  const Log log{*cluster.router, meta::kAdminLog};
  const Result<meta::AuditHead> appended = co_await log.append(std::move(record)).result();
  co_await cluster.rpc->stop();
  // Until an upgrade is finished there is no log.
  if (!appended && appended.error().code != Errc::unsupported) co_return fail(appended.error());
  co_return Result<void>();
}

// The file is read each time, because the command may replace the cluster's secret.
Result<void> record_in_cluster(const std::string& cluster_file, const nlohmann::json& record) {
  const Result<cluster::ClusterSpec> spec = load_cluster_file(cluster_file);
  if (!spec || spec->enrolled) return {};  // such a user cannot administer the cluster
  log::set_level(log::Level::error);
  const Result<void> sent =
      run_on_reactor([&](runtime::Reactor& reactor) { return send_record(reactor.env(), *spec, record); });
  log::set_level(log::Level::info);  // as the command expects it
  return sent;
}

}  // namespace

nlohmann::json new_record(const std::string& action, nlohmann::json arguments) {
  std::random_device random;
  const u64 high = random();
  return {{"id", fmt::format("{:016x}", high << 32 | random())},
          {"time", std::time(nullptr)},
          {"user", acting_user()},
          {"from", bootstrap::host_name()},
          {"action", action},
          {"arguments", std::move(arguments)},
          {"outcome", "started"},
          {"error", ""}};
}

Result<void> run_and_record(Cli& cli) {
  const std::optional<Act> act = chosen_act(cli.root);
  if (!act) return cli.run();
  nlohmann::json record = new_record(act->action, act->arguments);
  const Result<void> announced = record_in_cluster(act->cluster_file, record);
  const Result<void> done = cli.run();
  if (!announced && !done) return done;
  record["outcome"] = done && cli.exit_code == 0 ? "done" : "failed";
  const auto is_in_error = [&done](const std::string& secret) { return done.error().text.contains(secret); };
  if (!done)
    record["error"] = std::ranges::any_of(act->secrets, is_in_error) ? "(hidden)" : done.error().text;
  if (const Result<void> recorded = record_in_cluster(act->cluster_file, record); !recorded && !announced)
    fmt::print(stderr, "claudefs: this command is not in the audit log: {}\n", recorded.error().text);
  return done;
}

}  // namespace claudefs::app::audit
