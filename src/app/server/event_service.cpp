#include "app/server/event_service.h"

#include <fmt/format.h>

#include "admin/load_report.h"
#include "app/manage.h"
#include "app/process/process.h"
#include "bootstrap/user_file.h"
#include "events/notifier.h"
#include "events/recorder.h"
#include "feed/webhook.h"
#include "manage/core/usage_meter.h"
#include "manage/local/own_thread.h"
#include "manage/reports/event_report.h"
#include "manage/reports/status_alerts.h"
#include "manage/soft_quota_alerts.h"
#include "node/node.h"
#include "runtime/deadline.h"
#include "runtime/periodic.h"

namespace claudefs::app {
namespace {

using EventBatch = std::vector<events::Event>;
constexpr runtime::Duration kSendTimeout = std::chrono::seconds(25);
// Two more runs of the command must fit into events::kClaimSeconds.
constexpr runtime::Duration kOwnerMailsWithin = std::chrono::seconds(15);

// The URL may contain a token, so errors leave it out.
runtime::Task<Result<void>> post_events(node::Node* node, const AlertOptions* options, EventBatch batch) {
  runtime::Env& env = node->env();
  const std::unique_ptr<runtime::Http> http = co_await runtime::Http::create(env);
  runtime::HttpRequest request =
      feed::webhook_request(options->webhook, options->secret,
                            events_webhook_body(node->options().spec.name, batch), env.wall_now());
  const Result<runtime::HttpReply> reply =
      co_await runtime::with_deadline(env.executor(), env.now() + kSendTimeout,
                                      http->send(std::move(request)))
          .result();
  if (!reply && reply.error().code == Errc::access_denied)
    co_return fail(Errc::unavailable, "the webhook's certificate is not trusted");
  if (!reply) co_return fail(Errc::unavailable, "the webhook cannot be reached");
  if (reply->status / 100 != 2)
    co_return fail(Errc::unavailable, fmt::format("the webhook answers with status {}", reply->status));
  co_return Result<void>();
}

runtime::Task<Result<void>> run_alert_command(node::Node* node, std::string line, EventBatch batch) {
  const auto outcome = std::make_shared<Result<void>>();
  const auto send = [outcome, line, mail = events_mail(node->options().spec.name, batch)] {
    *outcome = pipe_to_unattended(line, mail);
  };
  if (!co_await run_on_own_thread(node->env(), kSendTimeout, send))
    co_return fail(Errc::timed_out, "alert-command does not end");
  if (!*outcome) co_return fail(outcome->error().code, "alert-command: " + outcome->error().text);
  co_return Result<void>();
}

// An event with an owner gets a message of its own. If that fails, it goes with the others, so that one bad
// address holds back nothing.
runtime::Task<Result<void>> mail_events(node::Node* node, const AlertOptions* options, EventBatch batch) {
  const runtime::Instant end = node->env().now() + kOwnerMailsWithin;
  EventBatch others;
  for (events::Event& event : batch) {
    if (const std::string owner = owner_to_mail(event); !owner.empty() && node->env().now() < end) {
      const std::string line = fmt::format("export CLAUDEFS_OWNER={}; {}", owner, options->command);
      if (co_await run_alert_command(node, line, EventBatch(1, event)).result()) continue;
    }
    others.push_back(std::move(event));
  }
  if (!others.empty()) co_await run_alert_command(node, options->command, std::move(others));
  co_return Result<void>();
}

runtime::Task<Result<events::Observation>> observe_cluster(node::Node* node, cluster::Router* router,
                                                           runtime::Condition* observed) {
  const events::Observation seen = observation_of(co_await ask_status(node->env(), node->rpc(), *router));
  if (seen.is_complete) observed->notify_all();
  co_return seen;
}

// It follows the recorder's observations, but does not delay them while it looks for names and paths.
runtime::Task<void> alert_owners(node::Node* node, cluster::Router* router, runtime::Condition* observed) {
  Context context{node->env(), node->options().spec, node->rpc(), *router};
  for (;;) {
    co_await observed->wait();
    const Result<void> recorded = co_await record_soft_quota_alerts(&context, &node->clock().env()).result();
    if (recorded || recorded.error().code != Errc::unsupported)
      runtime::report_outcome("soft_quota_alerts", recorded);
  }
}

runtime::Task<Result<events::LoadRates>> observe_load(node::Node* node, cluster::Router* router) {
  const admin::LoadRow total = (co_await admin::ask_load(node->env(), node->rpc(), *router)).total;
  co_return events::LoadRates{total.read_bytes, total.written_bytes, total.operations, total.busy_seconds};
}

std::string delivery_alert(NodeId node, const std::string& error) {
  return fmt::format("node {} cannot send alerts, and keeps trying: {}", node, error);
}

}  // namespace

Result<AlertOptions> load_alert_options(AlertOptions options) {
  if (options.webhook.empty() != options.secret_file.empty())
    return fail(Errc::invalid_argument, "alert-webhook and alert-secret-file belong together: give both");
  if (options.webhook.empty()) return options;
  if (!options.webhook.starts_with("https://") && !options.webhook.starts_with("http://"))
    return fail(Errc::invalid_argument, "alert-webhook needs a URL that begins with https:// or http://");
  Result<std::string> secret = bootstrap::read_user_file(options.secret_file);
  if (secret) secret = feed::parse_webhook_secret(*secret);
  if (!secret) return fail(Errc::invalid_argument, "alert-secret-file: " + secret.error().text);
  options.secret = *secret;
  return options;
}

runtime::Task<void> serve_events(node::Node& node, const AlertOptions& options) {
  const NodeId self = node.options().self;
  std::vector<std::string> seeds = {node.address_of(self)};
  for (const cluster::NodeEntry& peer : node.node_map().nodes)
    if (peer.id != self) seeds.push_back(peer.address);
  // The node's own router would wait a minute for a shard without a leader.
  const std::unique_ptr<cluster::Router> router = cluster::Router::create(
      node.env(), node.rpc(), std::move(seeds), {.give_up_after = std::chrono::seconds(5)});
  runtime::Env& env = node.clock().env();
  runtime::Condition observed(env.executor());
  runtime::Scope owners(env.executor());
  owners.spawn(alert_owners(&node, router.get(), &observed));
  const events::Recorder recorder({env, *router,
                                   [&node] { return node.service().leads(events::kEventsShard); },
                                   [&node] { return node.membership().map(); },
                                   std::bind_front(observe_cluster, &node, router.get(), &observed),
                                   std::bind_front(observe_load, &node, router.get())});
  const auto start_notifier = [&](events::Channel channel, const std::string& option, auto send) {
    auto notifier = std::make_shared<events::Notifier>(events::Notifier::Parts{
        env, *router, self, channel, [&option] { return !option.empty(); },
        [&node](NodeId id) { return node.membership().is_up(id); }, std::bind_front(send, &node, &options)});
    node.service().add_alert_source(
        [self, weak = std::weak_ptr(notifier)](std::vector<cluster::Alert>& alerts) {
          if (const auto each = weak.lock(); each && !each->error().empty())
            alerts.push_back({"delivery_failing", delivery_alert(self, each->error()), false});
        });
    return notifier;
  };
  const auto webhook = start_notifier(events::Channel::webhook, options.webhook, post_events);
  const auto command = start_notifier(events::Channel::command, options.command, mail_events);
  co_await record_usage_periodically({env, node.rpc(), *router},
                                     [&node] { return node.service().leads(events::kEventsShard); });
}

}  // namespace claudefs::app
