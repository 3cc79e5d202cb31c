#include "manage/reports/quota_report.h"

#include <grp.h>
#include <pwd.h>

#include <nlohmann/json.hpp>

#include <fmt/chrono.h>
#include <fmt/format.h>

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

std::string_view kind_name(QuotaKind kind) {
  constexpr std::string_view kNames[] = {"unknown", "volume", "user", "group", "directory", "tenant"};
  const auto number = static_cast<std::size_t>(kind);
  return kNames[number < std::size(kNames) ? number : 0];
}

// The name of a user or group on this machine, or the id of a directory; empty for a volume.
std::string subject_name(const QuotaSubject& subject, const TenantNames& tenants) {
  const auto id = static_cast<u32>(subject.id);
  switch (subject.kind) {
    case QuotaKind::user:
      if (const passwd* user = ::getpwuid(id)) return fmt::format("{} ({})", user->pw_name, id);
      return std::to_string(id);
    case QuotaKind::group:
      if (const struct group* found = ::getgrgid(id)) return fmt::format("{} ({})", found->gr_name, id);
      return std::to_string(id);
    case QuotaKind::directory:
      return fmt::format("{:x}", subject.id);
    case QuotaKind::tenant:
      return tenants.contains(id) ? tenants.at(id) : "";
    default:
      return "";
  }
}

i64 second_of(meta::Hlc since, u64 grace_seconds) {
  return since == meta::Hlc{} ? 0 : meta::time_of(since).seconds + static_cast<i64>(grace_seconds);
}

nlohmann::json quota_to_json(const QuotaSubject& subject, const QuotaLine& line, const VolumeNames& names) {
  const meta::QuotaLimits& limits = line.limits;
  return {{"kind", kind_name(subject.kind)},
          {"volume", subject.volume.value},
          {"volume_name", name_in(names, subject.volume)},
          {"id", subject.id},
          {"bytes", line.use.bytes},
          {"inodes", line.use.inodes},
          {"limit_bytes", limits.hard.bytes},
          {"limit_inodes", limits.hard.inodes},
          {"soft_bytes", limits.soft.bytes},
          {"soft_inodes", limits.soft.inodes},
          {"bytes_grace_ends", second_of(line.bytes_over_since, limits.grace_seconds)},
          {"inodes_grace_ends", second_of(line.inodes_over_since, limits.grace_seconds)}};
}

std::string size_or_dash(i64 bytes) { return bytes == 0 ? "-" : format_size(static_cast<u64>(bytes)); }
std::string number_or_dash(i64 number) { return number == 0 ? "-" : std::to_string(number); }

std::string grace_of(const QuotaLine& line) {
  const auto end = [&](meta::Hlc since) { return second_of(since, line.limits.grace_seconds); };
  const i64 bytes = end(line.bytes_over_since), inodes = end(line.inodes_over_since);
  const i64 first = bytes == 0 || (inodes != 0 && inodes < bytes) ? inodes : bytes;
  return first == 0 ? "" : fmt::format("{:%F %H:%M}", fmt::gmtime(static_cast<std::time_t>(first)));
}

std::string quotas_to_text(const QuotaTable& table, const VolumeNames& names, const TenantNames& tenants) {
  std::vector<std::vector<std::string>> rows = {
      {"volume", "quota of", "", "used", "soft", "limit", "inodes", "soft", "limit", "grace ends (UTC)"}};
  for (const auto& [subject, line] : table)
    rows.push_back({name_in(names, subject.volume), std::string(kind_name(subject.kind)),
                    subject_name(subject, tenants),
                    format_size(static_cast<u64>(std::max<i64>(0, line.use.bytes))),
                    size_or_dash(line.limits.soft.bytes), size_or_dash(line.limits.hard.bytes),
                    std::to_string(line.use.inodes), number_or_dash(line.limits.soft.inodes),
                    number_or_dash(line.limits.hard.inodes), grace_of(line)});
  return format_table(rows);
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

}  // namespace

std::string format_quotas(const QuotaTable& table, const VolumeNames& names, bool json,
                          const TenantNames& tenants) {
  if (!json) return quotas_to_text(table, names, tenants);
  nlohmann::json all = nlohmann::json::array();
  for (const auto& [subject, line] : table) {
    all.push_back(quota_to_json(subject, line, names));
    if (subject.kind == QuotaKind::tenant) all.back()["tenant_name"] = subject_name(subject, tenants);
  }
  return json_text(all) + "\n";
}

runtime::Task<Result<std::string>> answer_quota(client::FileSystem& files, client::Caller caller,
                                                QuotaQuestion question) {
  const client::Inode at = co_await find_as(files, caller, question.path);
  QuotaTable table = co_await files.quotas(at.id, caller);
  if (question.only_one)
    co_await pick(table, {question.kind, at.volume, question.id});
  else
    std::erase_if(table, [](const auto& row) {
      return row.first.kind == QuotaKind::group && says_nothing(row.second);
    });
  co_return format_quotas(table, {{at.volume, files.volume().name}}, question.json);
}

}  // namespace claudefs::manage
