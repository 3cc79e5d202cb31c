#include "manage/reports/snapshot_report.h"

#include "manage/reports/text.h"
#include "meta/recovery_points.h"
#include "meta/retention.h"

namespace claudefs::manage {
namespace {

std::set<meta::SnapshotId> ready_snapshot_ids(const std::vector<meta::Snapshot>& all) {
  std::set<meta::SnapshotId> ids;
  for (const meta::Snapshot& snapshot : all)
    if (snapshot.state == meta::SnapshotState::ready) ids.insert(snapshot.ref.id);
  return ids;
}

runtime::Task<Result<std::map<meta::SnapshotId, meta::Retention>>> retained_snapshots_of(
    client::SnapshotAdmin admin) {
  co_return (co_await admin.router.call(ShardId{0}, meta::ListRetention(admin.files.volume().id))).snapshots;
}

// JSON cannot carry a name that is not UTF-8.
void put_path(nlohmann::json& out, const std::string& key, const std::string& path) {
  using Handler = nlohmann::json::error_handler_t;
  const nlohmann::json text = out[key] = "/" + path;
  if (text.dump(-1, ' ', false, Handler::replace) == text.dump(-1, ' ', false, Handler::ignore)) return;
  std::string hex;
  for (const char byte : "/" + path) hex += fmt::format("{:02x}", static_cast<u8>(byte));
  out[key + "_hex"] = hex;
}

}  // namespace

nlohmann::json snapshot_json(const std::string& volume, const meta::Snapshot& snapshot) {
  constexpr std::array kStates{"creating", "ready", "deleting"};
  nlohmann::json out{{"volume", volume},
                     {"name", snapshot.name},
                     {"id", snapshot.ref.id.value},
                     {"created", snapshot.created.seconds},
                     {"state", kStates.at(static_cast<std::size_t>(snapshot.state))},
                     {"held", snapshot.held},
                     {"temporary", snapshot.temporary},
                     {"clones", snapshot.clones}};
  put_path(out, "path", snapshot.path);
  if (snapshot.interval_seconds != 0) out["schedule"] = meta::format_interval(snapshot.interval_seconds);
  return out;
}

nlohmann::json change_json(const client::SnapshotChange& change) {
  constexpr std::array kTypes{"none", "file", "directory", "symlink", "fifo", "socket", "device", "device"};
  nlohmann::json out{{"change", name_of(change.kind)},
                     {"type", kTypes.at(static_cast<std::size_t>(change.type))}};
  put_path(out, "path", change.path);
  if (change.kind == client::SnapshotChange::Kind::renamed) put_path(out, "old_path", change.old_path);
  return out;
}

nlohmann::json restored_json(const client::SnapshotRestored& restored) {
  return {{"previous_state", restored.replaced.name},
          {"restored", restored.restored},
          {"removed", restored.removed},
          {"unchanged", restored.unchanged},
          {"failed", restored.failed},
          {"failures", restored.failures}};
}

runtime::Task<Result<nlohmann::json>> list_snapshots_json(client::SnapshotAdmin admin, bool measure) {
  const std::vector<meta::Snapshot> all = co_await admin.list();
  std::map<meta::SnapshotId, u64> unique;
  if (measure && !all.empty()) unique = (co_await admin.measure()).unique(ready_snapshot_ids(all));
  nlohmann::json items = nlohmann::json::array();
  if (all.empty()) co_return items;
  const auto retained = co_await retained_snapshots_of(admin);
  for (const meta::Snapshot& snapshot : all) {
    items.push_back(snapshot_json(admin.files.volume().name, snapshot));
    items.back()["retained"] = retained.contains(snapshot.ref.id);
    if (measure) items.back()["unique_bytes"] = unique[snapshot.ref.id];
  }
  co_return items;
}

runtime::Task<Result<nlohmann::json>> delete_snapshots(client::SnapshotAdmin admin,
                                                       std::vector<std::string> names, bool dry_run) {
  const std::vector<meta::Snapshot> all = co_await admin.list();
  const std::set<meta::SnapshotId> ready = ready_snapshot_ids(all);
  std::set<meta::SnapshotId> chosen;
  for (const std::string& name : names) {
    const std::size_t mark = name.find('%');
    meta::SnapshotId first, last{~u64{0}};
    if (mark != 0) first = (co_await admin.find(name.substr(0, mark))).ref.id;
    if (mark == name.npos) {
      chosen.insert(first);
      continue;
    }
    if (mark + 1 != name.size()) last = (co_await admin.find(name.substr(mark + 1))).ref.id;
    // The ids of recovery points lie above all others, whatever their age.
    const bool of_points = meta::is_recovery_point(mark != 0 ? first : last);
    if (mark != 0 && mark + 1 != name.size() && of_points != meta::is_recovery_point(last))
      co_return fail(Errc::invalid_argument, "a range has either recovery points or other snapshots");
    if (last < first) co_return fail(Errc::invalid_argument, "a range begins with its oldest snapshot");
    for (const meta::Snapshot& each : all)
      if (const meta::SnapshotId id = each.ref.id; ready.contains(id) && first <= id && id <= last &&
                                                   meta::is_recovery_point(id) == of_points &&
                                                   !each.name.starts_with(meta::kPointSourcePrefix))
        chosen.insert(id);
  }
  nlohmann::json out{{"dry_run", dry_run}, {"snapshots", nlohmann::json::array()}};
  const auto retained = co_await retained_snapshots_of(admin);
  for (const meta::Snapshot& snapshot : all) {
    if (!chosen.contains(snapshot.ref.id)) continue;
    co_await meta::check_deletable(snapshot);
    if (retained.contains(snapshot.ref.id)) co_return meta::write_protected(snapshot);
    out["snapshots"].push_back(snapshot.name);
  }
  if (dry_run)
    out["freed_bytes"] = (co_await admin.measure()).freed_by(chosen, ready);
  else
    co_await admin.remove(std::vector(chosen.begin(), chosen.end()));
  co_return out;
}

}  // namespace claudefs::manage
