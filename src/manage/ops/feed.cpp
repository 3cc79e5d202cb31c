// A volume's change feed and its consumers. docs/changes.md
#include <cstdio>

#include <fmt/ranges.h>

#include "base/log.h"
#include "bootstrap/host.h"
#include "bootstrap/user_file.h"
#include "client/cluster_mount.h"
#include "feed/webhook.h"
#include "manage/audit/backlog.h"
#include "manage/audit/changes.h"
#include "manage/audit/commands.h"
#include "manage/core/admin_access.h"
#include "manage/operation.h"
#include "manage/reports/change_records.h"
#include "manage/reports/json_text.h"
#include "manage/reports/text.h"
#include "manage/with_owner_names.h"
#include "meta/hlc.h"
#include "meta/level.h"
#include "meta/recovery_points.h"
#include "runtime/backoff.h"

namespace claudefs::manage {
namespace {

using namespace std::chrono_literals;
using nlohmann::json;
using Action = meta::UpdateConsumer::Action;
constexpr std::size_t kChangesPerPost = 100;
constexpr int kPostsBeforeAlert = 4;

struct ChangesFlags {
  std::string file = kClusterFile;
  std::string target, since, consumer, delete_consumer, webhook, secret_file;
  std::vector<std::string> kinds;
  bool json = false, follow = false, resync = false, list_consumers = false;
};

std::string compact(const json& value) { return json_text(value, -1); }

runtime::Task<Result<void>> list_consumers(const feed::Source* source, bool as_json) {
  const json all = co_await consumers_json(source);
  std::vector<std::vector<std::string>> rows{{"consumer", "pending", "oldest", "state"}};
  for (const json& each : all)
    rows.push_back({each["name"], each["pending"].dump(), each.value("oldest", "-"),
                    each["gap"] ? "missed changes" : each.value("error", "ok")});
  fmt::print("{}", as_json ? compact(all) + "\n" : format_table(rows));
  co_return Result<void>();
}

class Delivery {
 public:
  Delivery(const cluster::ClusterSpec& spec, const feed::Source& source, const ChangesFlags& flags)
      : spec_(spec), source_(source), flags_(flags) {}

  runtime::Task<Result<void>> run(std::string path) {
    filter_.top = co_await client::normalize_volume_path(path);
    filter_.kinds = flags_.kinds;
    if (!flags_.webhook.empty()) co_await open_webhook();
    co_await find_cursor();
    for (;;) {
      Result<void> done = co_await read().result();
      if (done) co_return done;
      if (done.error().code == Errc::stale && flags_.resync) done = co_await resync().result();
      if (done) continue;
      if (!flags_.follow || !is_retryable(done.error().code)) co_return done;
      fmt::print(stderr, "claudefs: {}; retrying\n", done.error().text);
      co_await source_.env.executor().sleep(1s);
    }
  }

 private:
  // Most runs only read, so the command as a whole is not recorded.
  runtime::Task<Result<void>> record_act(const char* action) {
    json record = audit::new_record(
        action, {{"target", flags_.target}, {"consumer", flags_.consumer}, {"since", flags_.since}});
    record["outcome"] = "done";
    const audit::Backlog backlog(flags_.file, spec_.id);
    co_await backlog.submit(source_.env, source_.router, std::move(record));
    co_return Result<void>();
  }

  Result<void> open_webhook() {
    if (!flags_.webhook.starts_with("https://") && !flags_.webhook.starts_with("http://"))
      return fail(Errc::invalid_argument, "--webhook needs a URL that begins with https:// or http://");
    TRY_ASSIGN(const std::string text, bootstrap::read_user_file(flags_.secret_file));
    TRY_ASSIGN(secret_, feed::parse_webhook_secret(text));
    TRY_ASSIGN(http_, runtime::Http::create(source_.env));
    return {};
  }

  runtime::Task<Result<feed::Cursor>> given_cursor() {
    if (flags_.since.empty()) co_return co_await source_.oldest();
    if (flags_.since == "now") co_return co_await source_.now();
    if (!flags_.since.starts_with('@')) co_return feed::parse_cursor(source_.volume.id, flags_.since);
    const meta::FindSnapshot find{{source_.volume.id, {}}, flags_.since.substr(1)};
    const meta::Snapshot snapshot = co_await source_.router.call(ShardId{0}, find);
    if (meta::is_recovery_point(snapshot.ref.id))
      co_return fail(Errc::invalid_argument,
                     "a recovery point shows another site; name a snapshot that was taken here");
    co_return feed::Cursor::after(snapshot.feed_position);
  }

  runtime::Task<Result<void>> find_cursor() {
    Result<meta::Feed> found = co_await source_.describe().result();
    if (!found && found.error().code == Errc::not_configured && (flags_.follow || !flags_.consumer.empty())) {
      co_await source_.set_retention(meta::kDefaultFeedSeconds);
      co_await record_act("changes enable");
      fmt::print(stderr, "claudefs: set changes=1d for the volume '{}'; the feed begins now\n",
                 source_.volume.name);
      found = co_await source_.describe();
    }
    if (!found) co_return fail(found.error());
    start_ = found->start;
    if (flags_.since.empty() && found->consumers.contains(flags_.consumer)) {
      cursor_ = found->consumers.at(flags_.consumer).cursor;
      co_return Result<void>();
    }
    cursor_ = co_await given_cursor();
    is_saved_ = false;
    co_return Result<void>();
  }

  runtime::Task<Result<void>> save(std::string error = {}) {
    if (flags_.consumer.empty()) co_return Result<void>();
    const meta::FeedConsumer state{cursor_, std::move(error)};
    co_await source_.update_consumer(flags_.consumer, is_saved_ ? Action::advance : Action::reset, state);
    if (!std::exchange(is_saved_, true)) co_await record_act("changes set-consumer");
    co_return Result<void>();
  }

  runtime::Task<Result<void>> read() {
    if (cursor_.at <= start_) co_return fail(Errc::stale, "the feed began after this cursor");
    feed::Reader reader(source_, cursor_);
    for (;;) {
      const runtime::Instant next_poll = source_.env.now() + 1s;
      co_await reader.refresh();
      if (!is_saved_) co_await save();  // only now, so that a wrong --since does not move a consumer
      for (auto page = co_await reader.next(); !page.empty(); page = co_await reader.next()) {
        json records = json::array();
        for (const feed::Change& change : page) records.push_back(feed_record(source_.volume.id, change));
        co_await deliver(std::move(records), page.back().next);
      }
      if (!flags_.follow) co_return Result<void>();
      co_await source_.env.executor().sleep_until(next_poll);
    }
  }

  runtime::Task<Result<void>> resync() {
    client::ClusterMount::Settings settings;
    settings.identity = identity_of(spec_, NodeId{});
    settings.seeds = addresses_of(spec_);
    settings.files = {.client_name = "claudefs changes", .volume = source_.volume.name};
    client::ClusterMount mount(source_.env, std::move(settings));
    const Result<void> started = co_await mount.start().result();
    Result<Resync> bridged;
    if (started)
      bridged =
          co_await bridge_gap(client::SnapshotAdmin(source_.env, source_.router, mount.files()), cursor_)
              .result();
    (void)co_await mount.stop().result();
    if (!started) co_return started;
    if (!bridged) co_return fail(bridged.error());
    co_await record_act("changes resync");
    co_return co_await deliver(std::move(bridged->records), bridged->next).result();
  }

  runtime::Task<Result<void>> deliver(json records, feed::Cursor next) {
    json batch = json::array();
    for (json& record : records) {
      if (!filter_.matches(record)) continue;
      if (http_ == nullptr)
        std::puts((flags_.json ? compact(record) : feed_line(record)).c_str());
      else
        batch.push_back(std::move(record));
      if (batch.size() == kChangesPerPost) co_await post(std::exchange(batch, json::array()));
    }
    if (!batch.empty()) co_await post(std::move(batch));
    if (std::fflush(stdout) != 0 || std::ferror(stdout) != 0)
      co_return fail(Errc::io_error, "cannot write to standard output");
    cursor_ = next;
    co_return co_await save().result();
  }

  runtime::Task<Result<void>> post(json changes) {
    const std::string body = compact(
        {{"type", "claudefs.changes"}, {"volume", source_.volume.name}, {"data", std::move(changes)}});
    runtime::Backoff backoff(1s, 60s);
    for (int attempt = 1;; ++attempt) {
      const auto reply =
          co_await http_->send(feed::webhook_request(flags_.webhook, secret_, body, source_.env.wall_now()))
              .result();
      if (reply && reply->status / 100 == 2) co_return Result<void>();
      if (!reply && reply.error().code == Errc::invalid_argument) co_return fail(reply.error());
      // The URL may hold a token, so the error's text stays out of the alert.
      const std::string error = reply ? fmt::format("the webhook answers with status {}", reply->status)
                                      : "the webhook cannot be reached";
      const bool is_gone = reply && reply->status == 410;
      if (attempt >= kPostsBeforeAlert || is_gone) co_await save(error);
      if (is_gone || (attempt == kPostsBeforeAlert && !flags_.follow)) co_return fail(Errc::io_error, error);
      const runtime::Duration pause = backoff.next();
      fmt::print(stderr, "claudefs: {}; retrying in {} s\n", reply ? error : reply.error().text, pause / 1s);
      co_await source_.env.executor().sleep(pause);
    }
  }

  const cluster::ClusterSpec& spec_;
  const feed::Source& source_;
  const ChangesFlags& flags_;
  ChangeFilter filter_;
  std::unique_ptr<runtime::Http> http_;
  std::string secret_;
  meta::Hlc start_{};
  feed::Cursor cursor_;
  bool is_saved_ = true;
};

runtime::Task<Result<void>> dispatch(runtime::Env* env, cluster::Router* router,
                                     const cluster::ClusterSpec* spec, const ChangesFlags* flags) {
  const meta::FindVolume find{flags->target.substr(0, flags->target.find('/'))};
  auto volume = co_await router->call(ShardId{0}, find);
  const feed::Source source{*env, *router, std::move(volume)};
  Delivery delivery(*spec, source, *flags);
  Result<void> done;
  if (flags->list_consumers)
    done = co_await list_consumers(&source, flags->json).result();
  else if (!flags->delete_consumer.empty())
    done = co_await audit::delete_consumer(source, flags->delete_consumer).result();
  else
    done = co_await delivery.run(flags->target.substr(find.name.size())).result();
  if (done) co_return done;
  if (done.error().code == Errc::unsupported) co_return fail(Errc::unsupported, meta::kNeedsLevel);
  if (done.error().code != Errc::not_configured) co_return done;
  co_await router->call(ShardId{0}, find);  // it may have been deleted
  co_return fail(Errc::not_found,
                 fmt::format("the volume has no change feed; `claudefs volume set {} changes=on` starts one",
                             find.name));
}

runtime::Task<Result<void>> connected(const cluster::ClusterSpec* spec, const ChangesFlags* flags,
                                      runtime::Reactor& reactor) {
  const ClusterClient cluster = connect_cluster(reactor.env(), *spec, {}, 60s);
  const Result<void> done = co_await dispatch(&reactor.env(), cluster.router.get(), spec, flags).result();
  co_await cluster.rpc->stop();
  co_return done;
}

Result<void> deliver_changes(Console& console, const Call& call) {
  const ChangesFlags flags{.file = console.cluster_file,
                           .target = text_of(call, "target"),
                           .since = text_of(call, "since"),
                           .consumer = text_of(call, "consumer"),
                           .delete_consumer = text_of(call, "delete_consumer"),
                           .webhook = text_of(call, "webhook"),
                           .secret_file = text_of(call, "secret_file"),
                           .kinds = call.texts("kind"),
                           .json = console.json,
                           .follow = call.flag("follow"),
                           .resync = call.flag("resync"),
                           .list_consumers = call.flag("list_consumers")};
  log::set_level(log::Level::error);
  if (flags.consumer == meta::kAuditConsumer || flags.consumer == meta::kIndexConsumer)
    return fail(Errc::invalid_argument,
                fmt::format("the {} would miss what this consumer reads; choose another name",
                            flags.consumer == meta::kAuditConsumer ? "audit log" : "index"));
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_admin_file(flags.file));
  Result<void> done = run_on_reactor(std::bind_front(connected, &spec, &flags));
  if (done || done.error().code != Errc::stale) return done;
  fmt::print(stderr, "claudefs: {}; add --resync to go on from a snapshot, or --since now to skip ahead\n",
             done.error().text);
  console.exit_code = kLeftWrong;
  return {};
}

Result<std::string> consumer_deletion_consequence(const Call& call) {
  const std::string name = text_of(call, "delete_consumer"), target = text_of(call, "target");
  if (name.empty()) return "";
  const std::string volume = target.substr(0, target.find('/'));
  if (name == meta::kAuditConsumer)
    return fmt::format("This turns auditing off for the volume '{}'.", volume);
  return fmt::format("The consumer '{}' loses its position in the feed of '{}'.", name, volume);
}

constexpr std::size_t kChangesPerReply = 100;
using FeedWork = Reply (*)(const feed::Source*, Call);

template <FeedWork kWork>
Reply on_feed(Context* context, Call call) {
  const meta::Volume volume = co_await context->router.call(ShardId{0}, meta::FindVolume(call.id));
  const feed::Source source{context->env, context->router, volume};
  Result<Json> reply = co_await kWork(&source, std::move(call)).result();
  if (!reply && reply.error().code == Errc::stale) reply.error().code = Errc::not_found;
  if (reply || reply.error().code != Errc::not_configured) co_return reply;
  co_return fail(Errc::not_found, "the volume has no change feed; its policy `changes=on` starts one");
}

runtime::Task<Result<feed::Cursor>> first_cursor(const feed::Source* source, http::Fields query) {
  if (!query["since"].empty()) {
    const feed::Cursor given = co_await feed::parse_cursor(source->volume.id, query["since"]);
    if (given.at > (co_await source->describe()).start) co_return given;
    co_return fail(Errc::stale, "the feed began after this cursor");
  }
  const feed::Cursor oldest = co_await source->oldest();
  if (query["seconds"].empty()) co_return oldest;
  const u64 seconds = co_await web::parse_number("seconds", query["seconds"], meta::kMaxFeedSeconds);
  co_return std::max(oldest,
                     feed::Cursor{meta::hlc_before(meta::Hlc{source->router.seen_hlc()}, seconds * 1000)});
}

Reply get_changes(const feed::Source* source, Call call) {
  feed::Cursor cursor = co_await first_cursor(source, call.query);
  feed::Reader reader(*source, cursor, kChangesPerReply);
  co_await reader.refresh();
  Json items = Json::array();
  for (const feed::Change& change : co_await reader.next()) {
    if (items.size() == kChangesPerReply) break;
    if (!meta::is_open_event(change.event.kind)) items.push_back(feed_record(source->volume.id, change));
    cursor = change.next;
  }
  co_return Json{{"items", items}, {"cursor", feed::format_cursor(source->volume.id, cursor)}};
}

Reply get_consumers(const feed::Source* source, Call) {
  const Result<Json> consumers = co_await consumers_json(source).result();
  if (!consumers && consumers.error().code != Errc::not_configured) co_return consumers;
  co_return consumers.value_or(Json::array());
}

Reply post_consumer_delete(const feed::Source* source, Call call) {
  co_await audit::delete_consumer(*source, *call.text("name"));
  co_return Json::object();
}

}  // namespace

void add_feed_operations(Table& table) {
  static const std::string kinds = fmt::format("{}", fmt::join(feed::kKindNames, "|"));
  table.add(
      {.command = "changes",
       .summary = "print a volume's changes in order, or post them to a webhook",
       .access = {Role::admin, Tenants::refused, Audit::with("delete_consumer")},
       .arguments =
           {arg::text("target", "VOLUME[/PATH]").required(),
            arg::flag("--follow", "wait for further changes"),
            arg::text("--since", "a cursor, @SNAPSHOT or now; default: the oldest change").may_be_empty(),
            arg::texts("--kind", "only these, separated by commas")
                .one_of(kinds)
                .comma_separated()
                .one_at_a_time(),
            arg::text("--consumer", "keep the cursor in the cluster, under this name"),
            arg::flag("--resync", "if unread changes have expired, go on with a snapshot diff"),
            arg::text("--webhook", "post the changes to this URL").needs("--consumer|--secret-file"),
            arg::text("--secret-file", "the key that signs the webhook's requests, in base64")
                .needs("--webhook"),
            arg::flag("--list-consumers", "show how far behind each is").excludes("--consumer|--follow"),
            arg::text("--delete-consumer", "forget its cursor")
                .excludes("--consumer|--follow|--since|--kind|--resync|--list-consumers")},
       .confirm = consumer_deletion_consequence,
       .local = deliver_changes});
  table.add({.route = {"GET /volumes/{volume}/changes", "listChanges", "FeedPage"},
             .summary = "up to 100 changes in order, and none at the end",
             .access = {Role::admin, Tenants::refused, Audit::never},
             .arguments = {arg::text("since", "a cursor; default: the oldest change"),
                           arg::number("seconds", "or begin so long ago").in("seconds")},
             .run = with_owner_names<on_feed<get_changes>>});
  table.add({.route = {"GET /volumes/{volume}/consumers", "listConsumers", "ConsumerPage"},
             .summary = "consumers of the change feed",
             .access = {Role::viewer, Tenants::refused, Audit::never},
             .run = on_feed<get_consumers>});
  table.add({.route = {"POST /volumes/{volume}/consumers/delete", "deleteConsumer"},
             .summary = "forget a consumer's cursor",
             .access = {Role::admin, Tenants::refused, Audit::always},
             .arguments = {arg::text("name", "the consumer").required()},
             .warning = "It loses its position in the feed. Deleting claudefs.audit turns auditing off.",
             .run = on_feed<post_consumer_delete>});
}

}  // namespace claudefs::manage
