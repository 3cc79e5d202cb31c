#include "manage/reports/quota_report.h"

#include <nlohmann/json.hpp>

#include <fmt/chrono.h>
#include <fmt/format.h>

#include "manage/core/quota_admin.h"
#include "manage/local/owner_names.h"
#include "manage/reports/json_text.h"
#include "manage/reports/text.h"
#include "meta/hlc.h"

namespace claudefs::manage {
namespace {
using client::QuotaLine;
using client::QuotaTable;
using meta::QuotaKind;
using meta::QuotaSubject;

std::string name_in(const VolumeNames& names, VolumeId volume) {
  if (volume == VolumeId{}) return "";  // a tenant's quota covers several
  const auto at = names.find(volume);
  return at == names.end() ? fmt::format("deleted {}", volume) : at->second;
}

std::string subject_name(const nlohmann::json& row) {
  const std::string kind = row["kind"], id = row["id"].dump();
  const std::string name = printable_path(row.value(kind == "directory" ? "path" : kind + "_name", ""));
  if (kind == "user" || kind == "group") return name.empty() ? id : fmt::format("{} ({})", name, id);
  if (kind == "directory" && name.empty()) return "inode " + id;
  return kind == "volume" ? "" : name;
}

i64 second_of(meta::Hlc since, u64 grace_seconds) {
  return since == meta::Hlc{} ? 0 : meta::time_of(since).seconds + static_cast<i64>(grace_seconds);
}

nlohmann::json quota_to_json(const QuotaSubject& subject, const QuotaLine& line, const VolumeNames& names) {
  const meta::QuotaLimits& limits = line.limits;
  return {{"kind", kind_name_of(subject)},
          {"volume", subject.volume.value},
          {"volume_name", name_in(names, subject.volume)},
          {"id", meta::is_default_subject(subject) ? 0 : subject.id},
          {"bytes", line.use.bytes},
          {"inodes", line.use.inodes},
          {"limit_bytes", limits.hard.bytes},
          {"limit_inodes", limits.hard.inodes},
          {"soft_bytes", limits.soft.bytes},
          {"soft_inodes", limits.soft.inodes},
          {"grace_seconds", limits.grace_seconds},
          {"bytes_grace_ends", second_of(line.bytes_over_since, limits.grace_seconds)},
          {"inodes_grace_ends", second_of(line.inodes_over_since, limits.grace_seconds)}};
}

std::string size_or_dash(i64 bytes) { return bytes == 0 ? "-" : format_size(static_cast<u64>(bytes)); }
std::string number_or_dash(i64 number) { return number == 0 ? "-" : std::to_string(number); }

std::string grace_of(const nlohmann::json& row) {
  const i64 bytes = row["bytes_grace_ends"], inodes = row["inodes_grace_ends"];
  const i64 first = bytes == 0 || (inodes != 0 && inodes < bytes) ? inodes : bytes;
  return first == 0 ? "" : fmt::format("{:%F %H:%M}", fmt::gmtime(static_cast<std::time_t>(first)));
}

bool says_nothing(const QuotaLine& line) {
  return line.use.is_nothing() && !line.limits.limits_bytes() && !line.limits.limits_inodes();
}

// The servers check whether `caller` may come there. They may not know yet what was made a moment ago.
runtime::Task<Result<client::Inode>> find_as(client::FileSystem& files, client::Caller caller,
                                             std::string path) {
  const Result<client::Inode> found = co_await files.resolve(path, caller).result();
  if (found || found.error().code != Errc::not_found) co_return found;
  co_await files.flush_all();
  co_return co_await files.resolve(path, caller).result();
}

// Keeps the line of the one who was asked for.
Result<void> pick(QuotaTable& table, const QuotaSubject& subject) {
  const auto found = table.find(subject);
  if (found == table.end() && subject.kind == QuotaKind::directory)
    return fail(Errc::not_found,
                "this directory has no quota of its own; `claudefs quota report PATH` shows "
                "those of the directories above");
  if (found == table.end())
    return fail(Errc::access_denied, "only who may read the cluster file sees the quotas of others");
  table = {*found};
  return {};
}

// Looks only along the caller's own path, so it shows no name that the caller may not see.
runtime::Task<void> add_paths_above(client::FileSystem& files, client::Caller caller, std::string path,
                                    nlohmann::json& rows) {
  const auto lacks_path = [](const nlohmann::json& row) {
    return row["kind"] == "directory" && !row.contains("path");
  };
  while (std::ranges::any_of(rows, lacks_path) && !path.empty()) {
    const Result<client::Inode> found = co_await files.resolve(path, caller).result();
    for (nlohmann::json& row : rows)
      if (found && lacks_path(row) && row["id"] == found->id.value) row["path"] = path;
    const std::size_t slash = path.rfind('/');
    path.resize(path == "/" || slash == path.npos ? 0 : std::max<std::size_t>(slash, 1));
  }
}

}  // namespace

nlohmann::json quota_rows(const QuotaBook& book, const VolumeNames& names) {
  nlohmann::json rows = nlohmann::json::array();
  for (const auto& [subject, line] : book.table) {
    rows.push_back(quota_to_json(subject, line, names));
    rows.back()["limits_from"] = book.own.contains(subject) ? "own"
                                 : is_limited(line.limits)  ? "default"
                                                            : "none";
  }
  return rows;
}

std::string quotas_to_text(const nlohmann::json& rows) {
  std::vector<std::vector<std::string>> table = {
      {"volume", "quota of", "", "used", "soft", "limit", "inodes", "soft", "limit", "grace ends (UTC)"}};
  for (const nlohmann::json& row : rows) {
    const bool is_default = row["kind"].get<std::string>().starts_with("default");
    table.push_back({row["volume_name"], row["kind"], subject_name(row),
                     is_default ? "-" : format_size(static_cast<u64>(std::max<i64>(0, row["bytes"]))),
                     size_or_dash(row["soft_bytes"]), size_or_dash(row["limit_bytes"]),
                     is_default ? "-" : row["inodes"].dump(), number_or_dash(row["soft_inodes"]),
                     number_or_dash(row["limit_inodes"]), grace_of(row)});
    if (row.value("limits_from", "") == "default") table.back().emplace_back("(default)");
  }
  return format_table(table);
}

runtime::Task<Result<std::string>> answer_quota(runtime::Env& env, client::FileSystem& files,
                                                client::Caller caller, QuotaQuestion question) {
  const client::Inode at = co_await find_as(files, caller, question.path);
  QuotaTable table = co_await files.quotas(at.id, caller);
  if (question.only_one)
    co_await pick(table, {question.kind, at.volume, question.id});
  else
    std::erase_if(table, [](const auto& row) {
      return row.first.kind == QuotaKind::group && says_nothing(row.second);
    });
  nlohmann::json rows = quota_rows({std::move(table), {}}, {{at.volume, files.volume().name}});
  for (nlohmann::json& row : rows) {
    row.erase("limits_from");  // clients get only the limits in force, and no tenant's name
    if (row["kind"] == "tenant") row["tenant_name"] = "";
  }
  co_await add_paths_above(files, caller, question.path, rows);
  co_await add_owner_names(env, rows);
  co_return question.json ? json_text(rows) + "\n" : quotas_to_text(rows);
}

}  // namespace claudefs::manage
