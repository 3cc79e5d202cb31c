#include "manage/local/local_mounts.h"

#include <poll.h>
#include <unistd.h>

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "manage/local/mount_socket.h"
#include "manage/local/mount_table.h"
#include "manage/local/process.h"
#include "manage/reports/text.h"
#include "wire/codec.h"

namespace claudefs::manage {
namespace {

constexpr double kSurvivalAnswerSeconds = 2;

// A host has many names, so only the port can rule a mount out. With `fsname=` there is none.
bool may_be_mount_of(const cluster::ClusterMap& map, const std::string& source) {
  const Result<MountSource> parts = parse_mount_source(source);
  if (!parts || !parts->address.contains(':')) return true;
  const std::string port = parts->address.substr(parts->address.rfind(':'));
  return std::ranges::any_of(map.nodes, [&](const auto& node) { return node.address.ends_with(port); });
}

Result<MountAnswer> receive_survival(const Result<int>& connection, double deadline) {
  if (!connection) return fail(connection.error());
  pollfd answer{.fd = *connection, .events = POLLIN, .revents = 0};
  const int timeout_ms = static_cast<int>(std::max(deadline - monotonic_seconds(), 0.0) * 1000);
  Result<Buffer> body = fail(Errc::timed_out);
  if (::poll(&answer, 1, timeout_ms) > 0) body = receive_message(*connection);
  ::close(*connection);
  if (!body) return fail(body.error());
  return wire::decode<MountAnswer>(*body);
}

}  // namespace

std::vector<LocalMount> ask_local_mounts(const cluster::ClusterMap& map) {
  // An older release sees a quota query. Without one it would list the whole trash.
  const MountQuestion question{.quota = {.asked = true}, .survival = true};
  std::vector<std::pair<std::string, Result<int>>> asked;
  for (const ListedMount& mount : list_claudefs_mounts("/proc/self/mountinfo"))
    if (may_be_mount_of(map, mount.source))
      asked.emplace_back(mount.mount_point,
                         ask_mount_briefly({.device = mount.device, .owner = mount.owner}, question));
  const double deadline = monotonic_seconds() + kSurvivalAnswerSeconds;
  std::vector<LocalMount> out;
  for (const auto& [mount_point, connection] : asked) {
    const Result<MountAnswer> answer = receive_survival(connection, deadline);
    if (!answer)
      out.push_back({mount_point,
                     {.survives = "unknown",
                      .why = "its process does not answer: it is restarting, dead, hung, or in another "
                             "network namespace"}});
    else if (!answer->survival)
      out.push_back(
          {mount_point,
           {.survives = "nothing", .why = "an older release serves it: run `claudefs mount --replace`"}});
    else if (answer->survival->cluster == map.id || answer->survival->failover_cluster == map.id)
      out.push_back({mount_point, *answer->survival, answer->page_cache});
  }
  return out;
}

std::string local_mounts_text(const std::vector<LocalMount>& mounts) {
  std::string out;
  for (const auto& [mount_point, survival, page_cache] : mounts) {
    out += fmt::format("mount {}: ", printable_path(mount_point));
    if (survival.survives == "everything")
      out += "survives the death of its process";
    else if (survival.survives == "changes")
      out += "if its process dies, changes are kept but programs get errors";
    else if (survival.survives == "nothing")
      out += "if its process dies, programs get errors and unsynced changes are lost";
    else
      out += "state unknown";
    if (!survival.why.empty()) out += fmt::format(" ({})", printable_path(survival.why));
    if (survival.is_restarting)
      out += fmt::format("; restart {} is under way", survival.restarts);
    else if (survival.restarts != 0)
      out += fmt::format("; {} restart{}, last pause {} ms", survival.restarts,
                         survival.restarts == 1 ? "" : "s", survival.pause_ms);
    out += "\n";
    if (page_cache && page_cache->used != page_cache->wanted)
      out += fmt::format("  note: it has page-cache={} instead of {}: {}\n", printable_path(page_cache->used),
                         printable_path(page_cache->wanted), kPageCacheFallback);
  }
  return out;
}

nlohmann::json local_mounts_json(const std::vector<LocalMount>& mounts) {
  nlohmann::json out = nlohmann::json::array();
  for (const auto& [mount_point, survival, page_cache] : mounts) {
    out.push_back({{"path", mount_point},
                   {"survives", survival.survives},
                   {"why", survival.why},
                   {"restarting", survival.is_restarting},
                   {"restarts", survival.restarts},
                   {"pause_seconds", static_cast<double>(survival.pause_ms) / 1000}});
    if (page_cache)
      out.back().update({{"page_cache", page_cache->used}, {"page_cache_wanted", page_cache->wanted}});
  }
  return out;
}

}  // namespace claudefs::manage
