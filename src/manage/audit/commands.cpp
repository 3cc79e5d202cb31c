#include "manage/audit/commands.h"

#include <pwd.h>
#include <unistd.h>

#include <ctime>
#include <random>

#include <fmt/ranges.h>

#include "base/log.h"
#include "bootstrap/host.h"
#include "manage/audit/backlog.h"
#include "manage/core/cluster_access.h"
#include "manage/local/process.h"

namespace claudefs::manage::audit {
namespace {

constexpr runtime::Duration kRecordTimeout = std::chrono::seconds(3);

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

Task<Result<void>> send_record(runtime::Env& env, const cluster::ClusterSpec& spec, const Backlog& backlog,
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

Result<void> run_and_record(const Act& act, const std::function<Result<void>()>& run, const int& exit_code) {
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

}  // namespace claudefs::manage::audit
