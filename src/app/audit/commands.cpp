#include "app/audit/commands.h"

#include <pwd.h>
#include <unistd.h>

#include <ctime>
#include <random>

#include <fmt/ranges.h>

#include "app/audit/backlog.h"
#include "app/manage/cluster_access.h"
#include "app/process/process.h"
#include "base/log.h"
#include "bootstrap/host.h"

namespace claudefs::app::audit {
namespace {

constexpr runtime::Duration kRecordTimeout = std::chrono::seconds(3);

// A command that takes a cluster file is recorded unless it is listed here. These only read, work on files,
// or run a service.
constexpr std::string_view kUnrecordedCommands[] = {"address", "du",     "find", "mount", "nfs",
                                                    "query",   "server", "sync", "top",   "why"};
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
                                                                          {"web", "--reset-admin"},
                                                                          {"retention set", "--snapshot"},
                                                                          {"retention clear", "--snapshot"},
                                                                          {"retention hold", "--snapshot"}};

std::optional<Act> chosen_act(const CLI::App& root) {
  std::vector<std::string> words;
  const CLI::App* command = &root;
  while (!command->get_subcommands().empty()) {
    command = command->get_subcommands().front();
    words.push_back(command->get_name());
  }
  const CLI::Option* file = command->get_option_no_throw("--cluster");
  if (file == nullptr || std::ranges::count(kUnrecordedCommands, words.front()) != 0 ||
      std::ranges::count(kUnrecordedVerbs, words.back()) != 0)
    return std::nullopt;
  Act act{file->count() != 0 ? file->results().back() : kClusterFile,
          fmt::format("{}", fmt::join(words, " "))};
  if (act.action == "setup")
    act.cluster_file = command->get_option("--directory")->as<std::string>() + "/cluster.toml";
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

Task<void> send_record(runtime::Env& env, const cluster::ClusterSpec& spec, const Backlog& backlog,
                       nlohmann::json record, bool& sent) {
  const ClusterClient cluster = connect_cluster(env, spec, {}, kRecordTimeout);
  const Result<bool> submitted = co_await backlog.submit(env, *cluster.router, std::move(record)).result();
  co_await cluster.rpc->stop();
  sent = co_await submitted;
  co_return Result<void>();
}

// Returns true if the cluster has the record. The file is read each time, because the command may create it,
// or replace the cluster's secret.
Result<bool> save_record(const std::string& cluster_file, const nlohmann::json& record, bool try_cluster) {
  const Result<cluster::ClusterSpec> spec = load_cluster_file(cluster_file);
  if (!spec || spec->enrolled) return false;  // such a user cannot administer the cluster
  const Backlog backlog(cluster_file, spec->id);
  bool sent = false;
  log::set_level(log::Level::error);
  const Result<void> saved =
      !try_cluster ? backlog.add(record) : run_on_reactor([&](runtime::Reactor& reactor) {
        return send_record(reactor.env(), *spec, backlog, record, sent);
      });
  log::set_level(log::Level::info);  // as the command expects it
  TRY(saved);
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

Result<void> run_and_record(const Act& act, const Run& run, const int& exit_code) {
  nlohmann::json record = new_record(act.action, act.arguments);
  const Result<bool> announced = save_record(act.cluster_file, record, true);
  const Result<void> done = run();
  record["outcome"] = done && exit_code == 0 ? "done" : "failed";
  const auto is_in_error = [&done](const std::string& secret) { return done.error().text.contains(secret); };
  if (!done) record["error"] = std::ranges::any_of(act.secrets, is_in_error) ? "(hidden)" : done.error().text;
  // After two failures, another timeout would only delay the error message.
  const Result<bool> saved = save_record(act.cluster_file, record, done || announced.value_or(false));
  if (done && !saved)
    fmt::print(stderr, "claudefs: this command's outcome is not in the audit log: {}\n", saved.error().text);
  return done;
}

Result<void> run_and_record(Cli& cli) {
  const std::optional<Act> act = chosen_act(cli.root);
  return act ? run_and_record(*act, cli.run, cli.exit_code) : cli.run();
}

}  // namespace claudefs::app::audit
