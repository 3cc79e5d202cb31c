#include "manage/reports/lock_report.h"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "manage/reports/clock_report.h"
#include "manage/reports/text.h"
#include "runtime/scope.h"

namespace claudefs::manage {
namespace {

constexpr u64 kLongLockWaitMs = 5000;
constexpr std::size_t kLockProblemsMax = 3;

bool has_lock_waiters(const meta::LockedFile& file) {
  return std::ranges::any_of(file.locks, &meta::ListedLock::waits);
}

std::string lock_age_text(u64 milliseconds) {
  return format_time_span(std::chrono::milliseconds(std::min<u64>(milliseconds, INT64_MAX / 1'000'000)));
}

nlohmann::json lock_json(const LockReport& report, const meta::LockedFile& file,
                         const meta::ListedLock& listed) {
  const meta::FileLock& lock = listed.lock;
  const auto volume = report.volumes.find(file.volume);
  nlohmann::json item{{"volume", volume == report.volumes.end() ? "-" : volume->second},
                      {"path", file.path},
                      {"inode", std::to_string(file.inode.value)},
                      {"state", listed.waits ? "waiting" : "held"},
                      {"kind", lock.flock ? "flock" : "fcntl"},
                      {"exclusive", lock.exclusive},
                      {"start", lock.start},
                      {"session", fmt::format("{:x}", lock.session.value)},
                      {"owner", fmt::format("{:x}", lock.owner)},
                      {"mount", listed.mount},
                      {"pid", lock.pid},
                      {"program", listed.user.program},
                      {"job", listed.user.job}};
  if (lock.end != INT64_MAX) item["end"] = lock.end;
  if (listed.user.uid) item["uid"] = *listed.user.uid;
  if (listed.user.age_ms) item["age_ms"] = *listed.user.age_ms;
  return item;
}

// Clients choose these texts.
std::string lock_field(const nlohmann::json& item, const char* name) {
  const std::string text = item.value(name, "");
  return text.empty() ? "-" : printable_path(text);
}

std::string locked_file_text(const nlohmann::json& item) {
  return lock_field(item, "volume") +
         (item["path"] == "" ? ", inode " + lock_field(item, "inode") : lock_field(item, "path"));
}

std::string lock_user_text(const nlohmann::json& item) {
  return item.contains("user_name") || !item.contains("uid") ? lock_field(item, "user_name")
                                                             : item["uid"].dump();
}

std::string lock_process_text(const nlohmann::json& item) {
  if (item["pid"] == 0) return "-";
  return item["pid"].dump() + (item["program"] == "" ? "" : " " + lock_field(item, "program"));
}

std::string lock_range_text(const nlohmann::json& item) {
  if (item.contains("end")) return item["start"].dump() + "-" + item["end"].dump();
  return item["start"] == 0 ? "all" : item["start"].dump() + "-end";
}

Problem lock_problem(const LockReport& report, const meta::LockedFile& file) {
  u64 waiters = 0, longest = 0;
  for (const meta::ListedLock& each : file.locks) {
    waiters += each.waits ? 1 : 0;
    if (each.waits) longest = std::max(longest, each.user.age_ms.value_or(0));
  }
  const nlohmann::json first = lock_json(report, file, file.locks.front());
  const std::string holder =
      file.locks.front().waits
          ? ""
          : fmt::format(" A holder is process {} on {}, in session {}.", lock_process_text(first),
                        lock_field(first, "mount"), lock_field(first, "session"));
  return {"lock_contention", "Programs wait for a lock on " + locked_file_text(first),
          fmt::format("{} waiting, for up to {}.{}", waiters, lock_age_text(longest), holder),
          "See `claudefs locks`. If the holder hangs, end it, or run `claudefs client evict SESSION`."};
}

}  // namespace

runtime::Task<Result<LockReport>> ask_locks(runtime::Env* env, cluster::Router* router,
                                            meta::ListLocks filter) {
  LockReport report{.volumes = co_await admin::read_volume_names(*router)};
  std::vector<runtime::Task<Result<meta::ListLocks::Reply>>> calls;
  for (u16 shard = 0; shard < router->shard_count(); ++shard)
    if (filter.inode == InodeId{} || filter.inode.shard() == ShardId{shard})
      calls.push_back(router->call(ShardId{shard}, filter));
  std::vector<Result<meta::ListLocks::Reply>> replies =
      co_await runtime::join_all(env->executor(), std::move(calls));
  for (Result<meta::ListLocks::Reply>& reply : replies) {
    if (!reply && reply.error().code == Errc::unsupported)
      co_return fail(Errc::unsupported,
                     "some nodes run an older release, which cannot list locks: upgrade them");
    if (!reply) co_return fail(reply.error());
    std::ranges::move(reply->files, std::back_inserter(report.files));
    report.omitted += reply->omitted;
  }
  std::ranges::sort(report.files, {}, [](const meta::LockedFile& file) {
    return std::tuple(!has_lock_waiters(file), file.volume, std::string_view(file.path), file.inode);
  });
  co_return report;
}

nlohmann::json locks_json(const LockReport& report) {
  nlohmann::json items = nlohmann::json::array();
  for (const meta::LockedFile& file : report.files)
    for (const meta::ListedLock& lock : file.locks) items.push_back(lock_json(report, file, lock));
  return items;
}

std::string locks_text(const nlohmann::json& items) {
  if (items.empty()) return "There are no locks.\n";
  std::vector<std::vector<std::string>> rows{
      {"FILE", "STATE", "LOCK", "BYTES", "AGE", "MOUNT", "USER", "PROCESS", "JOB", "SESSION"}};
  for (const nlohmann::json& item : items)
    rows.push_back({locked_file_text(item), lock_field(item, "state"),
                    lock_field(item, "kind") + (item["exclusive"] ? " exclusive" : " shared"),
                    lock_range_text(item), item.contains("age_ms") ? lock_age_text(item["age_ms"]) : "-",
                    lock_field(item, "mount"), lock_user_text(item), lock_process_text(item),
                    lock_field(item, "job"), lock_field(item, "session")});
  return format_table(rows);
}

runtime::Task<std::vector<Problem>> diagnose_locks(runtime::Env* env, cluster::Router* router) {
  const meta::ListLocks filter{.waited_ms = kLongLockWaitMs};
  Result<LockReport> report = co_await ask_locks(env, router, filter);
  std::vector<Problem> problems;
  if (!report) co_return problems;
  std::ranges::sort(report->files, std::greater(), [](const auto& file) { return file.locks.size(); });
  for (const meta::LockedFile& file : report->files)
    if (!file.locks.empty() && problems.size() < kLockProblemsMax)
      problems.push_back(lock_problem(*report, file));
  co_return problems;
}

}  // namespace claudefs::manage
