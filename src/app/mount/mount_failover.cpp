#include "app/mount/mount_failover.h"

#include "base/log.h"
#include "meta/replica.h"

namespace claudefs::app {

constexpr std::string_view kDatabaseAdvice =
    "files there may be from different moments: a database needs `claudefs site promote "
    "--from-recovery-point`";
namespace {
constexpr runtime::Duration kSiteProbeInterval = std::chrono::seconds(1);
constexpr runtime::Duration kSiteSilentAfter = std::chrono::seconds(5);
}  // namespace

SiteMonitor::SiteMonitor(runtime::Env& env, std::array<Site, 2> sites, unsigned after_seconds)
    : env_(env),
      sites_(std::move(sites)),
      after_seconds_(after_seconds),
      tasks_(std::in_place, env.executor()) {
  tasks_->spawn(probe(1));
}

bool SiteMonitor::begin_at_second() {
  if (!standby_answers()) return false;
  log::warn("failover", "the first site does not answer: mounting the other",
            {log::kv("to", standby().cluster_file), log::kv("note", kDatabaseAdvice)});
  current_ = 1;
  return true;
}

void SiteMonitor::watch(std::function<void()> move) {
  move_ = std::move(move);
  sites_[current_].is_started = sites_[current_].was_used = true;
  tasks_->spawn(probe(0));
}

runtime::Task<void> SiteMonitor::connect(Site* site) {
  Errc logged = Errc::ok;
  while (!site->is_started) {
    const Result<void> started = co_await site->client->start();
    site->is_started = started.has_value();
    if (started) break;
    if (std::exchange(logged, started.error().code) != started.error().code)
      log::warn("failover", "the standby site cannot be used yet",
                {log::kv("cluster", site->cluster_file), log::kv("error", started.error().text)});
    co_await env_.executor().sleep(kSiteSilentAfter);
  }
}

runtime::Task<void> SiteMonitor::check_pairing(Site* site, bool warn) {
  const meta::Volume volume = site->client->files().volume();
  const meta::ReadQueue query{volume.id, meta::ReadQueue::kAfterAll};
  const auto reply = co_await site->client->router().call(volume.root.shard(), query);
  site->was_paired = reply.has_value();
  if (!reply && warn)
    log::warn("failover", "the volume is not paired at this site, so the mount will not move there",
              {log::kv("cluster", site->cluster_file), log::kv("volume", volume.name)});
}

// The query needs the leader of the root's shard, as every path does, and recalls no lease. The router
// retries until it has an answer. A refusal is an answer too: a revoked client must not escape to the other
// site.
runtime::Task<void> SiteMonitor::probe(unsigned index) {
  Site& site = sites_[index];
  co_await connect(&site);
  for (bool is_first = true;; is_first = false) {
    if (!site.was_paired) co_await check_pairing(&site, is_first);
    const ShardId shard = site.client->files().volume().root.shard();
    const Result<meta::ShardUsageReply> reply =
        co_await site.client->router().call(shard, meta::ShardUsage());
    const bool is_usable = reply && (site.was_paired || site.was_used);
    if (is_usable) site.answered_at = env_.now();
    if (index == current_ && (reply || reply.error().code == Errc::access_denied)) standby_answers_ = 0;
    if (index != current_ && is_usable && move_) on_standby_answer();
    co_await env_.executor().sleep(kSiteProbeInterval);
  }
}

// Counting answers instead of seconds ignores the time in which this machine was paused or cut off from both.
void SiteMonitor::on_standby_answer() {
  if (awaits_commit_ && !standby_has_changes()) {
    awaits_commit_ = false;
    log::info("failover", "the previous site is back, and no change waits for it any more");
  }
  if (++standby_answers_ <= after_seconds_) return;
  log::warn("failover", "the site does not answer: moving to the other",
            {log::kv("from", sites_[current_].cluster_file), log::kv("to", standby().cluster_file),
             log::kv("note", kDatabaseAdvice)});
  sites_[current_].answered_at.reset();
  current_ = 1 - current_;
  sites_[current_].was_used = true;
  standby_answers_ = 0;
  awaits_commit_ = true;
  move_();
}

bool SiteMonitor::standby_answers() const {
  return standby().answered_at && env_.now() - *standby().answered_at < kSiteSilentAfter;
}

bool SiteMonitor::standby_has_changes() const {
  if (!standby().was_used) return false;
  const client::FileSystem& files = standby().client->files();
  return files.dirty_bytes() != 0 || files.changes().durable < files.changes().made;
}

void SiteMonitor::collect(const access::fuse::FailoverStats& stats, admin::MetricSet& set) const {
  set.counter("claudefs_failover_moves_total", "Moves of the mount to its other site.", stats.moves);
  set.counter("claudefs_failover_stale_files_total", "Open files that did not survive a move.",
              stats.stale_files);
  set.gauge("claudefs_failover_active", "1 if the mount uses its failover site.", current_ == 1);
  set.gauge("claudefs_failover_standby_up", "1 if the site that is not in use answers.", standby_answers());
  set.gauge("claudefs_failover_uncommitted", "1 if changes wait for the site that is not in use.",
            standby_has_changes());
}

}  // namespace claudefs::app
