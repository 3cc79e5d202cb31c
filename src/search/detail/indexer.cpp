#include "search/detail/indexer.h"

#include "base/log.h"
#include "runtime/backoff.h"
#include "runtime/periodic.h"
#include "search/detail/database.h"

namespace claudefs::search {
namespace {

using namespace std::chrono_literals;
using Action = meta::UpdateConsumer::Action;

constexpr runtime::Duration kUpdateInterval = 10s;
constexpr runtime::Duration kSweepInterval = 24h;  // the resolution of relatime
constexpr runtime::Duration kMaxBackoff = 10min;
constexpr runtime::Duration kGenerationGrace = 1min;  // for other programs that read the files

}  // namespace

Task<Result<void>> set_indexed(feed::Source source, bool on) {
  const Result<meta::Feed> feed = co_await source.describe().result();
  if (!feed && feed.error().code != Errc::not_configured) co_return fail(feed.error());
  if (on == (feed && feed->consumers.contains(meta::kIndexConsumer))) co_return Result<void>();
  if (!on) co_return co_await source.update_consumer(meta::kIndexConsumer, Action::remove).result();
  if (!feed) co_await source.set_retention(meta::kDefaultFeedSeconds);
  meta::FeedConsumer state;
  state.cursor = co_await source.now();
  co_return co_await source.update_consumer(meta::kIndexConsumer, Action::reset, state).result();
}

Indexer::Indexer(feed::Source source, const ServiceOptions& options, runtime::Semaphore& workers)
    : source_(std::move(source)),
      options_(options),
      workers_(workers),
      directory_(options.directory + "/" + index_name(source_.volume.id)),
      changed_(source_.env.executor()) {
  scope_.emplace(source_.env.executor()).spawn(run());
}

void Indexer::stop() {
  scope_.reset();
  changed_.notify_all();
}

Task<Result<Indexer::Version>> Indexer::version(bool fresh) {
  if (!fresh && current_.manifest) co_return current_;
  const u64 wanted = (fresh ? begun_ : ended_) + 1;
  wanted_ = std::max(wanted_, wanted);
  changed_.notify_all();
  while (scope_ && ended_ < wanted && (fresh || !current_.manifest)) co_await changed_.wait();
  if (!scope_)
    co_return fail(Errc::unavailable, "the index was switched off, or has moved to another node; try again");
  if (fresh || !current_.manifest) co_await outcome_;
  co_return current_;
}

Task<Result<void>> Indexer::refresh_atimes() {
  for (const u64 wanted = sweeps_begun_ + 1; sweeps_ended_ < wanted;) {
    if (sweeps_begun_ < wanted) next_sweep_ = {};
    co_await version(true);
  }
  co_return Result<void>();
}

void Indexer::begin_sweep_if_due() {
  if (!must_rebuild_ && (sweep_.is_running() || source_.env.now() < next_sweep_)) return;
  ++sweeps_begun_;
  next_sweep_ = source_.env.now() + kSweepInterval;
  sweep_.pages.reset();
  sweep_.queue.assign(must_rebuild_ ? 0 : 1, source_.volume.root);
}

Task<void> Indexer::run() {
  runtime::Env& env = source_.env;
  if (const Result<Manifest> stored = co_await load_manifest(env, directory_))
    current_ = {std::make_shared<Manifest>(*stored), stored->as_of_ns};
  changed_.notify_all();
  for (runtime::Backoff backoff(2 * kUpdateInterval, kMaxBackoff);;) {
    ++begun_;
    outcome_ = co_await update();
    ++ended_;
    scanned_ = 0;
    if (!sweep_.is_running()) sweep_.entries = 0;
    changed_.notify_all();
    // An outage has its own alerts, and the index must resume right after it.
    const bool is_broken = !outcome_ && !is_retryable(outcome_.error().code);
    if (!is_broken) backoff.reset();
    const runtime::Duration pause = is_broken ? backoff.next() : kUpdateInterval;
    if (is_broken) {
      const meta::FeedConsumer state{{}, fmt::format("node {}: {}", options_.self, outcome_.error().text)};
      log::warn("search", "the index is not updated",
                {log::kv("volume", source_.volume.name), log::kv("error", outcome_.error().text)});
      runtime::report_outcome("index_status",
                              co_await source_.update_consumer(meta::kIndexConsumer, Action::advance, state));
    }
    runtime::report_outcome("index_cleanup", co_await remove_old_generations());
    for (const runtime::Instant next = env.now() + pause; wanted_ <= ended_ && env.now() < next;)
      co_await changed_.wait_until(next);
  }
}

Task<Result<void>> Indexer::update() {
  const Result<meta::Feed> feed = co_await source_.describe().result();
  if (!feed && feed.error().code != Errc::not_configured) co_return fail(feed.error());
  if (!feed || !feed->consumers.contains(meta::kIndexConsumer))
    co_return fail(Errc::unavailable, "the index was switched off");
  const meta::FeedConsumer& consumer = feed->consumers.at(meta::kIndexConsumer);
  if (const Result<void> allowed = options_.check_directory(); !allowed) {
    current_ = {};
    co_await remove_tree(source_.env, directory_);
    co_return allowed;
  }
  co_await find_duckdb();
  // Any other cursor means that the policy was reset, another node took over, or the cluster was restored.
  const Manifest last = current_.manifest ? *current_.manifest : Manifest();
  must_rebuild_ |= !current_.manifest || (consumer.cursor != last.cursor && consumer.cursor != last.previous);
  if (!must_rebuild_) {
    const Result<void> merged = co_await collect_and_merge(last.cursor, consumer.cursor).result();
    if (!merged && is_retryable(merged.error().code)) co_return merged;
    must_rebuild_ = !merged;  // changes have expired, or a file is damaged
    if (!merged)
      log::warn("search", "rebuilding the index",
                {log::kv("volume", source_.volume.name), log::kv("why", merged.error().text)});
  }
  if (must_rebuild_) co_await collect_and_merge(std::nullopt, consumer.cursor);
  must_rebuild_ = false;
  const meta::FeedConsumer state{current_.manifest->cursor};
  if (state.cursor != consumer.cursor || !consumer.error.empty())
    co_await source_.update_consumer(meta::kIndexConsumer, Action::advance, state);
  co_return Result<void>();
}

Task<Result<void>> Indexer::collect_and_merge(std::optional<feed::Cursor> from, feed::Cursor acknowledged) {
  runtime::Env& env = source_.env;
  const std::string staging = directory_ + "/staging";
  co_await make_private_directory(env, options_.directory);
  co_await env.disk().make_directory(directory_);
  co_await remove_tree(env, staging);
  co_await make_private_directory(env, staging);
  begin_sweep_if_due();
  AtimeSweep sweep = sweep_;  // if the update fails, the next one repeats its part
  Collector collector(source_, staging, scanned_);
  Job job{directory_, current_.manifest ? *current_.manifest : Manifest()};
  job.update = co_await collector.collect(from, &sweep);
  Manifest& next = job.update->next;
  if (next.cursor != from || collector.has_rows()) {
    next.generation = job.manifest.generation + 1;
    next.previous = acknowledged;
    const runtime::Semaphore::Permit permit = co_await workers_.acquire();
    const JobOutcome outcome = co_await run_job(env, staging, job, runtime::Instant::never());
    retired_[std::to_string(job.manifest.generation)] = {current_.manifest, env.now()};
    current_.manifest = std::make_shared<Manifest>(outcome.manifest);
  }
  current_.as_of_ns = next.as_of_ns;
  sweep_ = std::move(sweep);
  if (!sweep_.is_running()) sweeps_ended_ = sweeps_begun_;
  co_return Result<void>();
}

Task<Result<void>> Indexer::remove_old_generations() {
  runtime::Env& env = source_.env;
  std::erase_if(retired_, [&](const auto& each) {
    return each.second.manifest.use_count() <= 1 && env.now() - each.second.at > kGenerationGrace;
  });
  const std::string newest = current_.manifest ? std::to_string(current_.manifest->generation) : "";
  Result<std::vector<std::string>> names = co_await env.disk().list(directory_).result();
  if (!names && names.error().code == Errc::not_found) co_return Result<void>();  // nothing was indexed yet
  for (const std::string& name : co_await std::move(names))
    if (name != "current" && name != newest && !retired_.contains(name))
      co_await remove_tree(env, directory_ + "/" + name);
  co_return Result<void>();
}

}  // namespace claudefs::search
