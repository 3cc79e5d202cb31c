#include "manage/audit/changes.h"

#include "manage/reports/change_records.h"
#include "meta/open_audit.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::manage::audit {
namespace {

using ConsumerAction = meta::UpdateConsumer::Action;
constexpr std::size_t kAppendBytes = 256 << 10;
constexpr runtime::Duration kRecordInterval = std::chrono::seconds(5);

Task<Result<std::optional<meta::FeedConsumer>>> find_audit_consumer(const feed::Source* source) {
  const Result<meta::Feed> found = co_await source->describe().result();
  if (!found && found.error().code != Errc::not_configured) co_return fail(found.error());
  if (!found || !found->consumers.contains(meta::kAuditConsumer)) co_return std::nullopt;
  co_return found->consumers.at(meta::kAuditConsumer);
}

class ChangeRecorder {
 public:
  ChangeRecorder(const feed::Source& source, feed::Cursor cursor, u64 max_records)
      : source_(source),
        log_{source.router, source.volume.name},
        max_records_(max_records),
        cursor_(cursor) {}
  feed::Cursor cursor() const { return cursor_; }

  Task<Result<void>> catch_up() {
    head_ = co_await log_.head();
    if (head_.volume == source_.volume.id) cursor_ = std::max(cursor_, head_.cursor);
    const meta::FeedLag lag = (co_await source_.status(cursor_)).lag;
    if (lag.gap) {
      const feed::Cursor oldest = co_await source_.oldest();
      co_await append(std::vector<std::string>(1, R"({"change":"gap"})"), oldest);
    } else if (lag.pending == 0) {
      co_return Result<void>();
    }
    feed::Reader reader(source_, cursor_);
    co_await reader.refresh();
    for (auto page = co_await reader.next(); !page.empty(); page = co_await reader.next())
      co_await record(page);
    co_return Result<void>();
  }

 private:
  Task<Result<void>> record(const std::vector<feed::Change>& changes) {
    std::vector<std::string> records;
    std::size_t bytes = 0;
    for (const feed::Change& change : changes) {
      nlohmann::json record = feed_record(source_.volume.id, change);
      record.erase("cursor");
      bytes += records.emplace_back(encode_record(std::move(record))).size();
      if (bytes < kAppendBytes && &change != &changes.back()) continue;
      co_await append(std::exchange(records, {}), change.next);
      bytes = 0;
    }
    co_return Result<void>();
  }

  Task<Result<void>> append(std::vector<std::string> records, feed::Cursor to) {
    if (head_.next - head_.first >= max_records_)
      co_return fail(Errc::no_space,
                     "its audit log is full; run `claudefs audit export` and `claudefs audit trim`");
    // The same command moves the head to this volume, so exactly one of the racing recorders adds this.
    if (head_.volume != VolumeId{} && head_.volume != source_.volume.id)
      records.insert(records.begin(), encode_record(new_volume_record(source_.volume, head_.volume)));
    meta::AppendAudit op{log_.name, std::move(records), source_.volume.id, cursor_, to};
    head_ = co_await source_.router.call(co_await log_.shard(), std::move(op));
    cursor_ = to;
    co_return Result<void>();
  }

  const feed::Source& source_;
  const Log log_;
  const u64 max_records_;
  feed::Cursor cursor_;
  meta::AuditHead head_;
};

// From this replica's state, so that a cluster without auditing sends nothing.
Result<std::vector<meta::Volume>> audited_volumes(meta::ShardMachine& machine) {
  TRY_ASSIGN(const Buffer feeds_body, machine.query(meta::ListFeeds::kKind, wire::encode(meta::ListFeeds())));
  TRY_ASSIGN(meta::ListFeeds::Reply listed, wire::decode<meta::ListFeeds::Reply>(feeds_body));
  std::erase_if(listed.feeds,
                [](const meta::Feed& each) { return !each.consumers.contains(meta::kAuditConsumer); });
  if (listed.feeds.empty()) return {};
  TRY_ASSIGN(const Buffer volumes_body,
             machine.query(meta::ListVolumes::kKind, wire::encode(meta::ListVolumes())));
  TRY_ASSIGN(const meta::ListVolumesReply all, wire::decode<meta::ListVolumesReply>(volumes_body));
  std::vector<meta::Volume> volumes = all.whole();
  std::erase_if(volumes, [&listed](const meta::Volume& volume) {
    return std::ranges::count(listed.feeds, volume.id, &meta::Feed::volume) == 0;
  });
  return volumes;
}

}  // namespace

Task<Result<void>> record_changes(feed::Source source, u64 max_records) {
  const std::optional<meta::FeedConsumer> before = co_await find_audit_consumer(&source);
  if (!before) co_return Result<void>();
  ChangeRecorder recorder(source, before->cursor, max_records);
  Result<void> done = fail(Errc::conflict);
  while (!done && done.error().code == Errc::conflict) done = co_await recorder.catch_up().result();
  // `claudefs status` alerts on a consumer's error, and on its lag.
  const bool is_full = !done && done.error().code == Errc::no_space;
  const meta::FeedConsumer after{recorder.cursor(), is_full ? done.error().text : ""};
  if (after.cursor != before->cursor || after.error != before->error)
    co_await source.update_consumer(meta::kAuditConsumer, ConsumerAction::advance, after);
  co_return done;
}

Task<Result<void>> set_audited(feed::Source source, bool on, u64 max_records) {
  if (on == (co_await find_audit_consumer(&source)).has_value()) co_return Result<void>();
  if (!on) {
    const Result<void> recorded = co_await record_changes(source, max_records).result();
    if (!recorded)
      co_return fail(recorded.error().code,
                     fmt::format("auditing stays on, because '{}' has unrecorded changes: {}",
                                 source.volume.name, recorded.error().text));
    co_await source.router.call(ShardId{0}, meta::SetOpenAudit(source.volume.id, false));
    co_return co_await source.update_consumer(meta::kAuditConsumer, ConsumerAction::remove).result();
  }
  const Result<meta::Feed> existing = co_await source.describe().result();
  if (!existing && existing.error().code == Errc::not_configured)
    co_await source.set_retention(meta::kDefaultFeedSeconds);
  const meta::FeedConsumer state{co_await source.now()};
  co_return co_await source.update_consumer(meta::kAuditConsumer, ConsumerAction::reset, state).result();
}

Task<Result<void>> delete_consumer(feed::Source source, std::string name) {
  if (name == meta::kAuditConsumer) co_return co_await set_audited(source, false).result();
  co_return co_await source.update_consumer(std::move(name), ConsumerAction::remove).result();
}

Task<void> record_all_changes(meta::ShardService* service, cluster::Router* router) {
  runtime::Env& env = service->env();
  for (;;) {
    co_await runtime::sleep_until_round(env.executor(), kRecordInterval);
    if (!service->leads(ShardId{0})) continue;
    const Result<std::vector<meta::Volume>> volumes = audited_volumes(*service->machine(ShardId{0}));
    if (!volumes) continue;
    for (const meta::Volume& volume : *volumes)
      runtime::report_outcome("audit_changes",
                              co_await record_changes(feed::Source(env, *router, volume)).result());
  }
}

}  // namespace claudefs::manage::audit
