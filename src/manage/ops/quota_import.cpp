// `claudefs quota import`: checks a whole file against the cluster, and then sends one change.
#include "manage/ops/quota_import.h"

#include <charconv>
#include <cstdio>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "bootstrap/user_file.h"
#include "manage/core/quota_admin.h"
#include "manage/core/quota_csv.h"
#include "manage/core/volume_admin.h"
#include "manage/local/owner_table.h"
#include "manage/reports/text.h"
#include "meta/volumes.h"

namespace claudefs::manage {
namespace {

constexpr std::size_t kMaxImportProblems = 20;  // that are shown

struct QuotaImport {
  void complain(const QuotaCsv::Row& row, const std::string& problem) {
    if (++problems <= kMaxImportProblems)
      complaints += fmt::format("\n  line {}: {}", row.line, printable_path(problem));
  }
  Result<void> outcome() const {
    if (problems == 0) return {};
    return fail(Errc::invalid_argument,
                fmt::format("nothing was changed, because {} has {} {}:{}", file, problems,
                            problems == 1 ? "error" : "errors", complaints));
  }

  std::string file;
  QuotaCsv csv;
  std::vector<meta::QuotaSubject> subjects;  // one for each row
  QuotaBook before;
  std::size_t problems = 0;
  std::string complaints;
};

// As for --user, a name counts before a number. The ID serves machines that do not know the owner.
Result<u32> imported_owner(const QuotaCsv::Row& row, OwnerTable& owners) {
  if (row.id &&
      (row.name.empty() || row.name == std::to_string(*row.id) || owners.name_of(*row.id) == row.name))
    return *row.id;
  const std::optional<u32> named = owners.id_of(row.name);
  if (named && row.id && named != row.id)
    return fail(Errc::invalid_argument,
                fmt::format("'{}' has the ID {} here, not {}: correct or empty one of the two", row.name,
                            *named, *row.id));
  if (!named && row.id && !owners.name_of(*row.id).empty())
    return fail(Errc::invalid_argument,
                fmt::format("the ID {} is '{}' here, not '{}': correct or empty one of the two", *row.id,
                            owners.name_of(*row.id), row.name));
  if (named || row.id) return named ? *named : *row.id;
  u32 number = 0;
  const char* const last = row.name.data() + row.name.size();
  if (const auto [end, error] = std::from_chars(row.name.data(), last, number);
      error == std::errc() && end == last)
    return number;
  return fail(Errc::invalid_argument,
              fmt::format("this machine knows no {} '{}': check the name, or give the id",
                          kind_name_of({row.kind}), row.name));
}

void find_imported_owners(QuotaImport& job) {
  OwnerTable users(OwnerKind::user), groups(OwnerKind::group);
  for (const QuotaCsv::Row& row : job.csv.rows) {
    job.subjects.push_back({row.kind, {}, row.is_default ? meta::kEveryOwner : 0});
    if (row.is_default || !meta::is_owner_kind(row.kind)) continue;
    const Result<u32> id = imported_owner(row, row.kind == meta::QuotaKind::user ? users : groups);
    if (!id) job.complain(row, id.error().text);
    job.subjects.back().id = id.value_or(0);
  }
}

Result<void> choose_imported_volumes(const Console& console, const Call& call, QuotaImport& job) {
  std::optional<std::string> fallback = call.text("volume");
  for (QuotaCsv::Row& row : job.csv.rows) {
    if (row.volume.empty() && !fallback) {
      TRY_ASSIGN(fallback, volume_of_working_directory(console));
      if (!fallback)
        return fail(Errc::invalid_argument,
                    fmt::format("{}: line {} names no volume: pass --volume, or run this in a mount",
                                job.file, row.line));
    }
    if (row.volume.empty()) row.volume = *fallback;
    if (call.text("volume") && row.volume != fallback)
      job.complain(row, fmt::format("it is of volume '{}': remove it, or leave --volume out", row.volume));
  }
  return {};
}

Reply find_imported_directories(QuotaImport* job, Context* context, Call) {
  for (std::size_t i = 0; i < job->subjects.size(); ++i) {
    meta::QuotaSubject& subject = job->subjects[i];
    const QuotaCsv::Row& row = job->csv.rows[i];
    if (subject.kind != meta::QuotaKind::directory || subject.volume != context->files->volume().id) continue;
    const Result<client::Inode> found = co_await context->files->resolve(row.name).result();
    if (!found && is_retryable(found.error().code)) co_return fail(found.error());
    if (!found || found->type != client::FileType::directory || found->volume != subject.volume) {
      job->complain(row, fmt::format("volume '{}' has no directory {}; paths begin at the volume's root",
                                     row.volume, row.name));
      continue;
    }
    subject.id = found->id.value;
    if (found->quota_directory != found->id) job->before.own.erase(subject);  // of a removed one with this id
  }
  co_return Json();
}

runtime::Task<Result<void>> find_imported_subjects(Context* context, QuotaImport* job) {
  std::map<std::string, VolumeId> volumes;
  for (const meta::Volume& volume : (co_await context->router.call(ShardId{0}, meta::ListVolumes())).volumes)
    if (volume.state == meta::VolumeState::active) volumes[volume.name] = volume.id;
  std::set<std::string> with_directories;
  for (std::size_t i = 0; i < job->subjects.size(); ++i) {
    const QuotaCsv::Row& row = job->csv.rows[i];
    if (!volumes.contains(row.volume)) {
      job->complain(row, fmt::format("there is no volume '{}'", row.volume));
      continue;
    }
    job->subjects[i].volume = volumes[row.volume];
    if (row.kind == meta::QuotaKind::directory) with_directories.insert(row.volume);
  }
  const Work work = std::bind_front(find_imported_directories, job);
  for (const std::string& volume : with_directories) co_await in_session(context, volume, work, Call());
  co_return job->outcome();
}

// Returns the changes by the index of their rows. Defaults go first, because other rows take values from
// them.
std::map<std::size_t, meta::QuotaChange> plan_import(QuotaImport& job) {
  std::map<std::size_t, meta::QuotaChange> changes;
  std::map<meta::QuotaSubject, std::size_t> lines;
  std::map<meta::QuotaSubject, meta::QuotaLimits> defaults = job.before.own;
  for (const bool of_defaults : {true, false})
    for (std::size_t i = 0; i < job.subjects.size(); ++i) {
      const QuotaCsv::Row& row = job.csv.rows[i];
      const meta::QuotaSubject& subject = job.subjects[i];
      if (row.is_default != of_defaults) continue;
      if (const auto [first, is_new] = lines.emplace(subject, row.line); !is_new)
        job.complain(
            row, fmt::format("line {} has the same {}: remove one", first->second, kind_name_of(subject)));
      const bool may_follow = meta::may_follow_default(subject);
      const std::optional<meta::QuotaLimits> own = job.before.own_limits(subject);
      std::optional<meta::QuotaLimits> limits = job.csv.limits_after(
          row, own, may_follow ? defaults[meta::default_subject_of(subject)] : meta::QuotaLimits());
      if (limits && !is_limited(*limits))
        limits = may_follow ? std::optional(meta::QuotaLimits()) : std::nullopt;
      if (const Result<void> valid = check_soft_limits(limits.value_or(meta::QuotaLimits())); !valid)
        job.complain(row, valid.error().text);
      if (of_defaults) defaults[subject] = limits.value_or(meta::QuotaLimits());
      if (limits != own) changes[i] = {subject, limits};
    }
  return changes;
}

Json own_limits_json(const std::optional<meta::QuotaLimits>& limits) {
  if (!limits) return nullptr;
  return {{"soft_bytes", limits->soft.bytes},
          {"limit_bytes", limits->hard.bytes},
          {"soft_inodes", limits->soft.inodes},
          {"limit_inodes", limits->hard.inodes},
          {"grace_seconds", limits->grace_seconds}};
}

// Shows the limits that `other` does not share.
std::string own_limits_text(const std::optional<meta::QuotaLimits>& limits,
                            const std::optional<meta::QuotaLimits>& other) {
  if (!limits) return "no limits of its own";
  if (!is_limited(*limits)) return "unlimited";
  const LimitCells cells = cells_of(*limits);
  const LimitCells others = cells_of(other && is_limited(*other) ? *other : meta::QuotaLimits());
  std::vector<std::string> parts;
  for (std::size_t i = 0; i < cells.size(); ++i)
    if (cells[i] != others[i])
      parts.push_back(fmt::format("{} {}", kLimitColumns[i], limit_cell_text(i, cells[i])));
  return fmt::format("{}", fmt::join(parts, ", "));
}

Json describe_import(Context* context, const QuotaImport& job,
                     const std::map<std::size_t, meta::QuotaChange>& changes, bool is_dry_run) {
  Json listed = Json::array();
  std::string text;
  for (const auto& [i, change] : changes) {
    const QuotaCsv::Row& row = job.csv.rows[i];
    const std::optional<meta::QuotaLimits> old = job.before.own_limits(change.subject);
    const std::string name = row.name.empty() && row.id ? std::to_string(*row.id) : row.name;
    listed.push_back({{"line", row.line},
                      {"volume_name", row.volume},
                      {"kind", kind_name_of(change.subject)},
                      {"id", row.is_default ? 0 : change.subject.id},
                      {"name", name},
                      {"before", own_limits_json(old)},
                      {"after", own_limits_json(change.limits)}});
    if (is_dry_run)
      text += fmt::format("{} {}{}{}: {} -> {}\n", row.volume, kind_name_of(change.subject),
                          name.empty() ? "" : " ", printable_path(name), own_limits_text(old, change.limits),
                          own_limits_text(change.limits, old));
  }
  std::set<std::string> volumes;
  for (const QuotaCsv::Row& row : job.csv.rows) volumes.insert("'" + row.volume + "'");
  context->show(fmt::format("{}{} {} of {} quotas in volume{} {}\n", text,
                            is_dry_run ? "would change" : "changed", changes.size(), job.subjects.size(),
                            volumes.size() == 1 ? "" : "s", fmt::join(volumes, ", ")));
  return {{"dry_run", is_dry_run},
          {"unchanged", job.subjects.size() - changes.size()},
          {"changes", std::move(listed)}};
}

Reply run_quota_import(QuotaImport* job, Context* context, Call call) {
  job->before = co_await read_quota_book(context->router);
  co_await find_imported_subjects(context, job);
  const std::map<std::size_t, meta::QuotaChange> planned = plan_import(*job);
  co_await job->outcome();
  if (planned.size() > meta::kMaxQuotaChanges)
    co_return fail(Errc::invalid_argument,
                   fmt::format("an import changes up to {} quotas: split the file, or use a default",
                               meta::kMaxQuotaChanges));
  if (call.flag("dry_run") || planned.empty())
    co_return describe_import(context, *job, planned, call.flag("dry_run"));
  co_await context->router.call(ShardId{0}, meta::ReadQuotaChange());  // checks the level, before any count
  std::vector<meta::QuotaChange> changes;
  for (const auto& [i, change] : planned) {
    if (change.subject.kind == meta::QuotaKind::directory && change.limits)
      co_await count_quota_directory(context, change.subject, "MOUNT" + job->csv.rows[i].name);
    changes.push_back(change);
  }
  co_await change_quotas(context->env, context->router, std::move(changes));
  co_await await_quotas_at_mounts(context);
  co_return describe_import(context, *job, planned, false);
}

}  // namespace

Result<void> import_quotas(Console& console, const Call& call) {
  QuotaImport job{.file = text_of(call, "file")};
  TRY_ASSIGN(const std::string text, bootstrap::read_user_file(job.file));
  Result<QuotaCsv> csv = parse_quota_csv(text);
  if (csv && csv->rows.empty()) csv = fail(Errc::invalid_argument, "no row follows the header");
  if (!csv) return fail(csv.error().code, fmt::format("{}: {}", job.file, csv.error().text));
  job.csv = std::move(*csv);
  for (const std::string& column : job.csv.unknown_columns)
    fmt::print(stderr, "claudefs: warning: the column '{}' is ignored; limits are in {}\n", column,
               fmt::join(kLimitColumns, ", "));
  TRY(choose_imported_volumes(console, call, job));
  find_imported_owners(job);
  TRY_ASSIGN(const Json result, perform(console, std::bind_front(run_quota_import, &job), call));
  console.print(result);
  return {};
}

}  // namespace claudefs::manage
