#include "manage/reports/site_report.h"

#include <fmt/format.h>

#include "meta/hlc.h"

namespace claudefs::manage {
namespace {

nlohmann::json direction_json(const site::Progress& progress, u64 bytes,
                              const std::vector<site::WaitingChange>& changes) {
  nlohmann::json waiting = nlohmann::json::array();
  for (const site::WaitingChange& each : changes)
    waiting.push_back({{"path", each.path}, {"reason", each.reason}, {"age_seconds", each.age_ms / 1000}});
  return {{"pending_changes", progress.pending},
          {"lag_seconds", static_cast<double>(progress.lag_ms) / 1000},
          {"bytes", bytes},
          {"waiting", waiting}};
}

nlohmann::json recovery_json(const site::RecoveryStatus& recovery) {
  nlohmann::json out{{"state", recovery.state.empty() ? "starting" : recovery.state},
                     {"problem", recovery.problem},
                     {"interval_seconds", recovery.interval_seconds}};
  if (!recovery.snapshot.empty()) {
    out["snapshot"] = recovery.snapshot;
    out["age_seconds"] = static_cast<double>(recovery.age_ms) / 1000;
  }
  return out;
}

std::string describe_change(const site::Conflict& conflict, const site::Field& field) {
  using enum site::ConflictKind;
  const std::string& key = conflict.key;
  const bool lost = &field == &conflict.loser;
  if (conflict.kind == content)
    return fmt::format("wrote it, to {} bytes", site::parse_value<site::Content>(field.value).size);
  if (conflict.kind == same_name) return "created or wrote it";
  if (conflict.kind == journal) return lost ? "wrote this journal" : "wrote its database";
  if (conflict.kind == deletion) return lost ? "deleted it" : "wrote or renamed it";
  if (conflict.kind == rmdir) return lost ? "deleted it" : "put something into it";
  if (conflict.kind == no_name) return "removed one of its names";
  if (conflict.kind == cycle && !lost) return "moved another directory into it";
  if (conflict.kind != attribute)
    return field.value.empty() ? "removed a name"
                               : "moved it to " + (lost ? conflict.losing_path : conflict.path);
  if (key == site::kMode) return fmt::format("set the mode to {:04o}", site::number_of({{key, field}}, key));
  if (!key.starts_with(site::kXattr))
    return fmt::format("set the {} to {}", key == site::kOwner ? "owner" : "group", field.value);
  return field.value.empty() ? "removed " + key.substr(1)
                             : "set " + site::printable(key.substr(1) + field.value);
}

nlohmann::json conflict_side_json(const site::Conflict& conflict, const site::Field& field) {
  nlohmann::json side{{"site", field.site},
                      {"time", meta::time_of(field.stamp.time).seconds},
                      {"change", describe_change(conflict, field)}};
  if (field.uid) side["uid"] = *field.uid;
  return side;
}

}  // namespace

nlohmann::json pair_json(const site::PairStatus& pair) {
  return {{"volume", pair.volume},
          {"site", pair.peer},
          {"state", pair.state},
          {"problem", pair.problem},
          {"read_only", pair.read_only},
          {"conflicts", pair.conflicts},
          {"bandwidth", pair.bandwidth},
          {"bytes_to_fetch", pair.bytes_to_fetch},
          {"recovery_point", recovery_json(pair.recovery)},
          {"incoming", direction_json(pair.incoming, pair.received_bytes, pair.waiting.incoming)},
          {"outgoing", direction_json(pair.outgoing, pair.sent_bytes, pair.waiting.outgoing)}};
}

std::string recovery_point_line(const site::PairStatus& pair) {
  const site::RecoveryStatus& recovery = pair.recovery;
  if (recovery.state.empty() || recovery.state == "not_needed") return "";
  std::string text = recovery.snapshot.empty()
                         ? "no recovery point of " + pair.peer
                         : fmt::format("the recovery point of {} is {} s old: {}@{}", pair.peer,
                                       recovery.age_ms / 1000, pair.volume, recovery.snapshot);
  if (recovery.state == "pending") text += " yet";
  if (recovery.state == "old") text += "; a new one is overdue";
  if (recovery.state == "off") text += "; they are turned off";
  return fmt::format("{}: {}{}{}\n", pair.volume, text, recovery.problem.empty() ? "" : ": ",
                     recovery.problem);
}

nlohmann::json site_token_json(const std::string& token) {
  return {{"token", token}, {"valid_seconds", site::kTokenSeconds}};
}

nlohmann::json unpaired_json(const Unpaired& done) {
  return {{"volume", done.pair.volume},
          {"site", done.pair.peer},
          {"was_in_sync", done.was_in_sync},
          {"other_site_told", done.other_site_told}};
}

nlohmann::json verified_json(const site::Pair& pair, const site::Verified& done) {
  nlohmann::json differences = nlohmann::json::array();
  for (const auto& [path, what] : done.differences)
    differences.push_back({{"path", path}, {"difference", what}});
  return {{"volume", pair.volume_name}, {"site", pair.peer_name},      {"files", done.files},
          {"bytes", done.bytes},        {"different", done.different}, {"differences", differences}};
}

nlohmann::json conflict_json(const std::string& volume, const ConflictEntry& entry) {
  constexpr std::array kKinds{"content", "same_name", "attribute", "rename",  "deletion",
                              "rmdir",   "cycle",     "no_name",   "journal", "unknown"};
  const site::Conflict& conflict = entry.conflict;
  nlohmann::json out{
      {"id", entry.id},
      {"volume", volume},
      {"path", conflict.path},
      {"kind", kKinds.at(std::min(static_cast<std::size_t>(conflict.kind), kKinds.size() - 1))},
      {"winner", conflict_side_json(conflict, conflict.winner)},
      {"loser", conflict_side_json(conflict, conflict.loser)}};
  if (entry.kept.type != meta::FileType::none)
    out["loser"]["kept_as"] = fmt::format("/{}/{}", site::kConflictDirectory, entry.id);
  else if (conflict.kind == site::ConflictKind::same_name && !conflict.losing_path.empty())
    out["loser"]["kept_as"] = conflict.losing_path;
  return out;
}

}  // namespace claudefs::manage
