// What `claudefs sync` prints.
#pragma once

#include <string>
#include <vector>

#include "app/manage.h"
#include "migrate/job.h"

namespace claudefs::app {

class SyncReport {
 public:
  struct Style {
    bool json = false;
    bool lists_changes = false;
    bool shows_progress = false;
    bool dry_run = false;
  };
  // Both outlive this.
  SyncReport(runtime::Env& env, migrate::JobProgress& progress, Style style);
  runtime::Task<void> show_progress();  // until its frame is destroyed
  void finish(const Result<void>& outcome);
  u64 failures() const { return progress_.copy.counts.failed + progress_.verify.counts.failed; }

 private:
  void clear_progress();
  void print_json(const Result<void>& outcome, double seconds) const;
  void print_text(double seconds) const;

  runtime::Env& env_;
  migrate::JobProgress& progress_;
  const Style style_;
  const runtime::Instant began_;
  std::vector<std::pair<std::string, std::string>> failures_, changes_;  // the first ones, for JSON
  bool has_progress_line_ = false;
};

}  // namespace claudefs::app
