#include "site/service.h"

#include <fmt/format.h>

#include "base/log.h"
#include "data/capacity.h"
#include "runtime/rounds.h"
#include "site/detail/agent.h"
#include "site/detail/host.h"
#include "site/detail/pairing.h"

namespace claudefs::site {
namespace {

constexpr ShardId kHomeShard{0};
constexpr u16 kAskHost = 0x0362;  // from the leader: a ShardRequest
constexpr std::size_t kMaxConnections = 2 * kMaxPairs;
constexpr u64 kLagAlertMs = 15 * 60 * 1000;

class ServiceImpl final : public Service {
 public:
  ServiceImpl(Parts parts, net::MethodTable& methods)
      : parts_(std::move(parts)),
        env_(parts_.shards.env()),
        host_(parts_, methods, [this] { follow_catalog(); }) {
    methods.add(kAskHost, std::bind_front(&ServiceImpl::answer_leader, this));
    for (const u16 kind : {GetSiteStatus::kKind, AskSite::kKind, meta::FindUnfinishedFiles::kKind})
      parts_.shards.add_procedure(kind, [this, kind](ShardId, cluster::RequestId, Buffer body) {
        return route(kind, std::move(body));
      });
    parts_.shards.add_alert_source(std::bind_front(&ServiceImpl::add_alerts, this));
  }

  Task<void> run(net::Server* server) override {
    Running running(*this, *server);
    for (;;) {
      co_await runtime::sleep_until_round(env_.executor(), 1s);
      std::erase_if(running.agents, [&](const auto& each) {
        const std::optional<Error>& failure = each.second.failure();
        if (!failure) return false;
        if (std::exchange(failures_[each.first], failure->to_string()) != failure->to_string())
          log::warn("site", "the agent restarts",
                    {log::kv("volume", each.first), log::kv("error", failure->to_string())});
        if (failure->code == Errc::fenced) host_.resign();
        return true;
      });
      follow_catalog();
      co_await host_.refresh();
    }
  }

 private:
  struct Running {
    Running(ServiceImpl& of, net::Server& at) : service(of), server(at), connections(of.env_.executor()) {
      service.running_ = this;
      net::divert_links(server, [this](StreamPtr stream, const Buffer& received) {
        if (connections.running() < kMaxConnections)
          connections.spawn(service.attend(std::move(stream), std::string(received.text())));
      });
    }
    ~Running() {
      service.running_ = nullptr;
      net::divert_links(server, {});
    }
    ServiceImpl& service;
    net::Server& server;
    std::map<VolumeId, Agent> agents;
    std::set<u64> dialled_tokens;
    runtime::Scope connections;
  };

  void follow_catalog() {
    if (running_ == nullptr) return;
    catalog_ = host_.catalog();
    if (!host_.is_here()) catalog_.volumes.clear();
    if (!parts_.shards.leads(kHomeShard)) catalog_.tokens.clear();
    std::erase_if(catalog_.tokens,
                  [&](const auto& each) { return each.second.expires < env_.wall_now().ns / 1'000'000'000; });
    std::map<VolumeId, Agent>& agents = running_->agents;
    std::erase_if(agents, [&](const auto& each) { return !catalog_.volumes.contains(each.first); });
    for (const auto& [volume, settings] : catalog_.volumes) {
      std::map<u64, Pair> pairs;
      for (const auto& [link, pair] : catalog_.pairs)
        if (pair.volume == volume) pairs[link] = pair;
      if (agents.contains(volume) && !agents.at(volume).configure(settings, pairs)) agents.erase(volume);
      agents.try_emplace(volume, parts_, settings, std::move(pairs));
    }
    for (const auto& [id, token] : catalog_.tokens)
      if (!token.conduit.empty() && running_->dialled_tokens.insert(id).second)
        running_->connections.spawn(wait_at_conduit(id, token));
  }

  Peer* find_peer(u64 link) {
    if (running_ == nullptr || catalog_.volumes.empty() || !catalog_.pairs.contains(link)) return nullptr;
    return running_->agents.at(catalog_.pairs.at(link).volume).peer(link);
  }

  Task<Result<net::Reply>> join(u64 token, net::Request request) {
    (void)co_await parts_.router.refresh().result();
    const Join::Reply reply =
        co_await accept_join(Admin(env_, parts_.router), token, co_await wire::decode<Join>(request.body));
    co_await host_.refresh();
    co_return pack_reply(wire::encode(reply));
  }

  Task<void> serve_token(StreamPtr stream, u64 id, std::string secret) {
    net::MethodTable methods;
    methods.add(Join::kMethod, std::bind_front(&ServiceImpl::join, this, id));
    const auto link = co_await net::Link::open(&env_, std::move(stream), std::move(secret), &methods, false);
    for (int second = 0; link && (*link)->is_open() && second < 120; ++second)
      co_await env_.executor().sleep(1s);
  }

  Task<void> wait_at_conduit(u64 id, Token token) {
    if (Result<StreamPtr> stream = co_await dial(&env_, token.conduit, Preamble(Role::acceptor, id)))
      co_await serve_token(std::move(*stream), id, token.secret);
    running_->dialled_tokens.erase(id);
  }

  Task<void> attend(StreamPtr stream, std::string received) {
    const Result<Preamble> preamble = co_await read_preamble(&env_, stream.get(), std::move(received));
    if (!preamble) co_return;
    const u64 link = preamble->link;
    Verdict verdict = Verdict::unavailable;
    std::string next;
    if (parts_.shards.leads(kHomeShard) && co_await parts_.shards.barrier(kHomeShard)) {
      co_await host_.refresh();
      if (catalog_.pairs.contains(link))
        next = host_.elsewhere();
      else if (parts_.shards.leads(kHomeShard))
        verdict = catalog_.tokens.contains(link) ? Verdict::accepted : Verdict::unknown;
    } else if (const cluster::ClusterMap map = parts_.map();
               preamble->role == Role::initiator && !map.shards.empty()) {
      const auto leader = std::ranges::find(map.nodes, map.shards.front().leader, &cluster::NodeView::id);
      if (leader != map.nodes.end()) next = leader->address;
    }
    if (Peer* peer = find_peer(link)) co_return peer->accept(std::move(stream));
    if (u64 bytes = 0; !next.empty())
      if (Result<StreamPtr> onward = co_await send_preamble(&env_, next, Preamble(Role::forwarded, link)))
        co_return co_await splice(&env_, std::move(stream), std::move(*onward), &bytes);
    const std::string secret = verdict == Verdict::accepted ? catalog_.tokens.at(link).secret : "";
    if (co_await send_verdict(stream.get(), verdict))
      if (!secret.empty()) co_await serve_token(std::move(stream), link, secret);
  }

  std::vector<PairStatus> describe() {
    std::vector<PairStatus> all;
    if (running_ == nullptr || catalog_.volumes.empty()) return all;
    for (const auto& [link, pair] : catalog_.pairs) {
      PairStatus& status = all.emplace_back(
          PairStatus{link, pair.volume_name, pair.peer_name, "starting", failures_[pair.volume]});
      status.read_only = catalog_.volumes.at(pair.volume).read_only;
      status.bandwidth = pair.bandwidth;
      status.recovery.interval_seconds = pair.recovery_seconds;
      status.conflicts = running_->agents.at(pair.volume).conflicts();
      if (const Peer* peer = find_peer(link)) {
        peer->describe(status);
        failures_.erase(pair.volume);
      }
    }
    std::ranges::sort(all, {}, [](const PairStatus& each) { return std::tie(each.volume, each.peer); });
    return all;
  }

  Task<Result<Buffer>> route(u16 kind, Buffer body) {
    co_await parts_.shards.barrier(kHomeShard);
    if (kind == GetSiteStatus::kKind) co_await host_.refresh();
    if (running_ == nullptr || !parts_.shards.leads(kHomeShard)) co_return fail(Errc::not_leader);
    if (kind == GetSiteStatus::kKind && catalog_.pairs.empty())
      co_return wire::encode(GetSiteStatus::Reply());
    if (kind == meta::FindUnfinishedFiles::kKind) {
      const VolumeId volume = (co_await wire::decode<meta::FindUnfinishedFiles>(body)).volume;
      const auto pair =
          std::ranges::find(catalog_.pairs, volume, [](const auto& each) { return each.second.volume; });
      if (pair == catalog_.pairs.end()) co_return fail(Errc::not_configured, "the volume is not paired");
      body = wire::encode(AskSite{pair->first, false, std::exchange(kind, AskSite::kKind), body});
    }
    if (host_.elsewhere().empty()) {
      auto step = kind == AskSite::kKind ? ask(body) : status();
      co_return co_await std::move(step).result();
    }
    const cluster::ShardRequest request{.kind = kind, .body = body};
    const Result<net::Reply> reply =
        co_await parts_.client.call(host_.elsewhere(), kAskHost, wire::encode(request), Buffer(), 55s)
            .result();
    if (reply) co_return reply->body;
    co_return fail(reply.error().code == Errc::connection_lost ? Errc::unavailable : reply.error().code,
                   reply.error().text);
  }

  Task<Result<net::Reply>> answer_leader(net::Request forwarded) {
    const auto request = co_await wire::decode<cluster::ShardRequest>(forwarded.body);
    auto step = request.kind == AskSite::kKind ? ask(request.body) : status();
    co_return net::Reply(co_await std::move(step));
  }

  Task<Result<Buffer>> status() {
    std::vector<Task<Result<Buffer>>> calls;
    std::map<u64, std::size_t> asked;
    for (const auto& [link, pair] : catalog_.pairs)
      if (Peer* peer = find_peer(link)) {
        asked[link] = calls.size();
        calls.push_back(peer->refresh());
      }
    const std::vector<Result<Buffer>> backlogs =
        co_await runtime::join_all(env_.executor(), std::move(calls));
    if (running_ == nullptr || !host_.is_here())
      co_return fail(Errc::unavailable, "the agents move to another node");
    GetSiteStatus::Reply reply{describe()};
    for (PairStatus& pair : reply.pairs) {
      const bool answered = asked.contains(pair.link) && backlogs[asked[pair.link]];
      if (answered)
        pair.incoming.pending = std::max(pair.incoming.pending,
                                         parse_value<Progress>(backlogs[asked[pair.link]]->text()).pending);
      reply.waiting[pair.link] = pair.waiting;
      reply.recovery[pair.link] = pair.recovery;
      if (pair.state == "in_sync" && (!answered || pair.incoming.pending != 0)) pair.state = "syncing";
    }
    co_return wire::encode(reply);
  }

  // The router would retry `unavailable` for a minute.
  Task<Result<Buffer>> ask(Buffer body) {
    const auto request = co_await wire::decode<AskSite>(body);
    Peer* const peer = find_peer(request.link);
    Result<Buffer> reply = fail(Errc::unavailable, "the pair is not running; see `claudefs site status`");
    if (peer != nullptr) reply = co_await peer->ask(request).result();
    if (reply || (reply.error().code != Errc::unavailable && reply.error().code != Errc::connection_lost))
      co_return reply;
    co_return fail(
        Errc::not_configured,
        (catalog_.pairs.contains(request.link) ? catalog_.pairs.at(request.link).peer_name + ": " : "") +
            reply.error().text);
  }

  void add_alerts(std::vector<cluster::Alert>& alerts) {
    for (const PairStatus& pair : describe()) {
      const std::string subject =
          fmt::format("replication of the volume '{}' with {}", pair.volume, pair.peer);
      if (!pair.problem.empty())
        alerts.push_back({"site_" + pair.state, fmt::format("{}: {}", subject, pair.problem),
                          !pair.state.starts_with("paused")});
      else if (std::max(pair.incoming.lag_ms, pair.outgoing.lag_ms) > kLagAlertMs)
        alerts.push_back({"site_lag", subject + " is over 15 minutes behind; see `claudefs site status`"});
      if (pair.problem.empty() && pair.recovery.state == "old")
        alerts.push_back(
            {"site_recovery_point",
             fmt::format("{} has no recent recovery point{}{}; see `claudefs site status`", subject,
                         pair.recovery.problem.empty() ? "" : ": ", pair.recovery.problem)});
      if (!pair.recovery.snapshot.empty() && data::is_cluster_full(parts_.map()))
        alerts.push_back(
            {"site_point_space",
             fmt::format("the cluster is full, and the recovery point {}@{} may keep deleted data; if it "
                         "does not give way, free its space with `claudefs snapshot delete`",
                         pair.volume, pair.recovery.snapshot),
             false});
      if (pair.conflicts != 0)
        alerts.push_back(
            {"site_conflicts",
             fmt::format("the volume '{}' has {} conflict{} between sites; see `claudefs conflict list`",
                         pair.volume, pair.conflicts, pair.conflicts == 1 ? "" : "s"),
             false});
    }
  }

  const Parts parts_;
  runtime::Env& env_;
  Host host_;
  Running* running_ = nullptr;
  Catalog catalog_;  // with tokens only on the leader, and volumes only on the host
  std::map<VolumeId, std::string> failures_;
};

Task<Result<net::TypedReply<QueueEnds::Reply>>> queue_ends(meta::ShardService* shards, QueueEnds request) {
  net::TypedReply<QueueEnds::Reply> reply;
  for (const ShardId shard : shards->led())
    if (const std::optional<u64> end = meta::queue_end(shards->machine(shard)->reader(), request.volume))
      reply.message.ends[shard] = *end;
  co_return reply;
}

}  // namespace

const u16 kQueueEndsMethod = QueueEnds::kMethod;

void serve_queue_ends(meta::ShardService& shards, net::MethodTable& methods) {
  methods.on<QueueEnds>(
      [&shards](QueueEnds request, const net::Request&) { return queue_ends(&shards, request); });
}

Result<Buffer> join_queue_ends(const std::vector<Buffer>& replies) {
  QueueEnds::Reply all;
  for (const Buffer& reply : replies) {
    TRY_ASSIGN(QueueEnds::Reply part, wire::decode<QueueEnds::Reply>(reply));
    all.ends.merge(part.ends);
  }
  return wire::encode(all);
}

std::unique_ptr<Service> Service::create(Parts parts, net::MethodTable& methods) {
  return std::make_unique<ServiceImpl>(std::move(parts), methods);
}

}  // namespace claudefs::site
