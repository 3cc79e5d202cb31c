#include "app/commands/sync_report.h"

#include <unistd.h>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "manage/reports/text.h"

namespace claudefs::app {
namespace {

constexpr std::size_t kSyncListMax = 10'000;  // entries of a list in the JSON report

std::string sync_progress_line(const migrate::Counts& counts, double seconds) {
  const std::string rate = format_size(static_cast<u64>(static_cast<double>(counts.bytes) / seconds));
  if (!counts.expected_all)
    return fmt::format("{} entries, {}, {}/s; still counting the source", counts.entries,
                       format_size(counts.bytes), rate);
  constexpr double kBytesPerEntry = 64 << 10;  // an entry costs about as much time
  const auto work = [](u64 entries, u64 bytes) {
    return static_cast<double>(entries) * kBytesPerEntry + static_cast<double>(bytes);
  };
  const double done = work(counts.entries, counts.bytes) + 1;
  const auto left = static_cast<u64>(
      std::clamp(seconds * (work(counts.expected_entries, counts.expected_bytes) / done - 1), 0.0, 1e9));
  return fmt::format("{} of {} entries, {} of {}, {}/s, ETA {}:{:02}:{:02}", counts.entries,
                     std::max(counts.entries, counts.expected_entries), format_size(counts.bytes),
                     format_size(std::max(counts.bytes, counts.expected_bytes)), rate, left / 3600,
                     left / 60 % 60, left % 60);
}

}  // namespace

SyncReport::SyncReport(runtime::Env& env, migrate::JobProgress& progress, Style style)
    : env_(env), progress_(progress), style_(style), began_(env.now()) {
  progress.copy.on_failure =
      progress.verify.on_failure = [this](const std::string& path, const Error& error) {
        clear_progress();
        std::fprintf(stderr, "claudefs: %s: %s\n", printable_path(path).c_str(),
                     printable_path(error.text).c_str());
        if (failures_.size() < kSyncListMax) failures_.emplace_back(path, error.text);
      };
  if (!style.lists_changes) return;
  progress.copy.on_change = [this](migrate::Action action, const std::string& path) {
    clear_progress();
    if (!style_.json)
      std::printf("%-7s %s\n", std::string(name_of(action)).c_str(), printable_path(path).c_str());
    else if (changes_.size() < kSyncListMax)
      changes_.emplace_back(path, name_of(action));
  };
}

void SyncReport::clear_progress() {
  if (std::exchange(has_progress_line_, false)) std::fputs("\r\033[K", stderr);
}

runtime::Task<void> SyncReport::show_progress() {
  const bool on_terminal = ::isatty(STDERR_FILENO) == 1;
  runtime::Instant phase_began = began_;
  for (u64 tick = 0; style_.shows_progress; ++tick) {
    if (!progress_.is_verifying) phase_began = env_.now();
    co_await env_.executor().sleep(std::chrono::seconds(1));
    if (!on_terminal && tick % 10 != 0) continue;
    const std::chrono::duration<double> elapsed =
        env_.now() - (progress_.is_verifying ? phase_began : began_);
    clear_progress();
    std::fprintf(stderr, "%s: %s%s", progress_.is_verifying ? "verifying" : "copying",
                 sync_progress_line(progress_.current(), elapsed.count()).c_str(), on_terminal ? "" : "\n");
    has_progress_line_ = on_terminal;
  }
}

void SyncReport::finish(const Result<void>& outcome) {
  clear_progress();
  const double seconds = std::chrono::duration<double>(env_.now() - began_).count();
  if (style_.json)
    print_json(outcome, seconds);
  else if (outcome || progress_.copy.counts.entries != 0)
    print_text(seconds);
}

void SyncReport::print_json(const Result<void>& outcome, double seconds) const {
  using Json = nlohmann::ordered_json;
  const migrate::Counts& counts = progress_.copy.counts;
  Json out{{"complete", outcome && failures() == 0},
           {"dry_run", style_.dry_run},
           {"seconds", seconds},
           {"entries", counts.entries},
           {"bytes", counts.bytes},
           {"created", counts.created},
           {"replaced", counts.replaced},
           {"updated", counts.updated},
           {"linked", counts.linked},
           {"deleted", counts.deleted},
           {"unchanged", counts.unchanged},
           {"vanished", counts.vanished},
           {"failed", failures()},
           {"copied_bytes", counts.copied_bytes},
           {"resumed_bytes", counts.resumed_bytes},
           {"verified", progress_.verify.counts.unchanged},
           {"deletion_skipped", counts.deletion_skipped},
           {"owners_not_kept", counts.owners_not_kept},
           {"state_not_copied", counts.state_not_copied},
           {"xattrs_not_kept", counts.xattrs_not_kept},
           {"failures", Json::array()},
           {"changes", Json::array()}};
  for (const auto& [path, text] : failures_) out["failures"].push_back({{"path", path}, {"error", text}});
  for (const auto& [path, action] : changes_) out["changes"].push_back({{"path", path}, {"action", action}});
  if (!outcome) out["error"] = outcome.error().text;
  std::puts(out.dump(2, ' ', false, Json::error_handler_t::replace).c_str());
}

void SyncReport::print_text(double seconds) const {
  const migrate::Counts& counts = progress_.copy.counts;
  std::string text = fmt::format(
      "{}{} created, {} replaced, {} updated, {} linked, {} deleted, {} unchanged, {} vanished, {} failed\n"
      "{} {} in {:.1f} s\n",
      style_.dry_run ? "dry run: " : "", counts.created, counts.replaced, counts.updated, counts.linked,
      counts.deleted, counts.unchanged, counts.vanished, failures(), format_size(counts.copied_bytes),
      style_.dry_run ? "to copy, found" : "copied", seconds);
  if (counts.resumed_bytes != 0)
    text += fmt::format("{} kept from an earlier run\n", format_size(counts.resumed_bytes));
  if (progress_.is_verifying) text += fmt::format("{} entries verified\n", progress_.verify.counts.unchanged);
  if (counts.deletion_skipped) text += "--delete was not carried out, because of the failures\n";
  if (counts.owners_not_kept != 0)
    text +=
        fmt::format("{} entries did not keep their owner or group: that needs root, without root squash\n",
                    counts.owners_not_kept);
  if (counts.state_not_copied != 0)
    text +=
        fmt::format("{} entries with ClaudeFS's own state were left out, such as a bucket's old versions\n",
                    counts.state_not_copied);
  for (const auto& [name, count] : counts.xattrs_not_kept)
    text += fmt::format("{} entries did not keep the attribute {}\n", count, printable_path(name));
  std::fputs(text.c_str(), stdout);
}

}  // namespace claudefs::app
