#include "manage/reports/change_records.h"

#include <fmt/chrono.h>

#include "manage/reports/snapshot_report.h"
#include "manage/reports/text.h"
#include "meta/hlc.h"

namespace claudefs::manage {
namespace {

std::string feed_time(meta::Time time) {
  return fmt::format("{:%FT%T}.{:03}Z", fmt::gmtime(static_cast<std::time_t>(time.seconds)),
                     time.nanoseconds / 1'000'000);
}

}  // namespace

nlohmann::json feed_record(VolumeId volume, const feed::Change& change) {
  using Kind = client::SnapshotChange::Kind;
  const meta::FeedEvent& event = change.event;
  nlohmann::json record =
      change_json({change.path.value_or(""), change.old_path ? Kind::renamed : Kind::changed, event.type,
                   change.old_path.value_or("")});
  record["change"] = feed::kKindNames.at(static_cast<std::size_t>(event.kind));
  record["cursor"] = feed::format_cursor(volume, change.next);
  record["time"] = feed_time(change.time);
  record["inode"] = fmt::format("{:x}", event.inode);
  if (!change.path) record.erase("path");
  if (event.uid) record["uid"] = *event.uid;
  if (event.kind == meta::EventKind::written) record["size"] = event.size;
  if (event.kind == meta::EventKind::renamed) record["replaced"] = event.replaced != InodeId{};
  return record;
}

// It has the members of a change, without which the commands of older releases could not show it.
nlohmann::json new_volume_record(const meta::Volume& volume, VolumeId previous) {
  return {{"change", kNewVolumeChange},
          {"type", "directory"},
          {"path", "/"},
          {"inode", fmt::format("{:x}", volume.root)},
          {"time", feed_time(volume.created)},
          {"volume_id", volume.id.value},
          {"previous_volume_id", previous.value}};
}

std::string feed_line(const nlohmann::json& record) {
  const auto text = [&](const char* key) { return record.value(key, std::string("-")); };
  if (record["change"] == "gap")
    return record.contains("base") ? fmt::format("gap: the diff from the snapshot {} to {} follows",
                                                 text("base"), text("snapshot"))
                                   : fmt::format("gap: read the snapshot {} in full", text("snapshot"));
  const char* const slash = record["type"] == "directory" && text("path") != "/" ? "/" : "";
  const std::string from = record.contains("old_path") ? text("old_path") + slash + " -> " : "";
  return fmt::format("{} {:>5} {:<10} {}", text("time"), record.contains("uid") ? record["uid"].dump() : "-",
                     text("change"), printable_path(from + text("path") + slash));
}

bool ChangeFilter::matches(const nlohmann::json& record) const {
  if (record["change"] == "gap") return true;
  // Only on request: a consumer that opens each file it hears of would never finish.
  if (kinds.empty() && record["change"].get<std::string>().starts_with("open-")) return false;
  // A diff has other kinds, and is of use only as a whole.
  if (!kinds.empty() && record.contains("cursor") &&
      std::ranges::count(kinds, record["change"].get<std::string>()) == 0)
    return false;
  if (top.empty() || !record.contains("path")) return true;
  const std::string tree = "/" + top + "/";
  const auto concerns = [&](const char* key) {
    const std::string path = record[key].get<std::string>() + "/";
    return path.starts_with(tree) || (record.contains("old_path") && tree.starts_with(path));
  };
  return concerns("path") || (record.contains("old_path") && concerns("old_path"));
}

runtime::Task<Result<Resync>> bridge_gap(client::SnapshotAdmin admin, feed::Cursor from) {
  std::optional<meta::Snapshot> base;
  for (const meta::Snapshot& each : co_await admin.list())
    if (each.state == meta::SnapshotState::ready && !each.temporary && each.path.empty() &&
        each.feed_position < from.at)
      base = each;
  const meta::Snapshot taken = co_await admin.create(
      fmt::format("resync-{:%Y%m%d-%H%M%S}-{:04x}",
                  fmt::gmtime(static_cast<std::time_t>(admin.env.wall_now().ns / 1'000'000'000)),
                  admin.env.random().next() & 0xffff));
  Resync out{nlohmann::json::array(), feed::Cursor::after(taken.feed_position)};
  out.records.push_back({{"change", "gap"}, {"snapshot", taken.name}});
  if (!base) co_return out;
  out.records[0]["base"] = base->name;
  out.records[0]["base_cursor"] =
      feed::format_cursor(base->ref.volume, feed::Cursor::after(base->feed_position));
  for (const client::SnapshotChange& change : co_await admin.diff(base->name, taken.name))
    out.records.push_back(change_json(change));
  co_return out;
}

runtime::Task<Result<nlohmann::json>> consumers_json(const feed::Source* source) {
  nlohmann::json all = nlohmann::json::array();
  const meta::Feed described = co_await source->describe();
  for (const auto& [name, consumer] : described.consumers) {
    const meta::FeedLag lag = (co_await source->status(consumer.cursor)).lag;
    all.push_back({{"name", name},
                   {"cursor", feed::format_cursor(described.volume, consumer.cursor)},
                   {"pending", lag.pending},
                   {"gap", lag.gap}});
    if (lag.pending != 0) all.back()["oldest"] = feed_time(meta::time_of(lag.oldest));
    if (!consumer.error.empty()) all.back()["error"] = consumer.error;
  }
  co_return all;
}

}  // namespace claudefs::manage
