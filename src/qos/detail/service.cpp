#include "qos/service.h"

#include "base/mutant.h"
#include "data/layouts.h"
#include "meta/lease_operations.h"
#include "meta/level.h"
#include "meta/names.h"
#include "meta/shared_sessions.h"
#include "meta/tenants.h"
#include "qos/detail/connections.h"
#include "qos/detail/coordinator.h"
#include "qos/detail/enforcer.h"
#include "qos/gate.h"

namespace claudefs::qos {
using namespace std::chrono_literals;
using runtime::Task;
namespace {

constexpr ShardId kRulesShard{0};
constexpr runtime::Duration kAnnounceInterval = 1s;

Result<void> check_resource(Resource resource) {
  if (resource > Resource::ops) return fail(Errc::invalid_argument, "unknown resource");
  return {};
}

class ServiceImpl final : public Service {
 public:
  explicit ServiceImpl(Parts parts)
      : parts_(std::move(parts)),
        background_(parts_.env, parts_.router),
        connections_(parts_.env),
        enforcer_(parts_.env, parts_.router, parts_.shards, floors_of_node(parts_.main)),
        reloaded_(parts_.env.executor()) {}

  void serve(net::MethodTable& methods) override {
    meta::ShardService& shards = parts_.shards;
    shards.add_leader_task(std::bind_front(&ServiceImpl::lead, this));
    shards.add_procedure(meta::SetQos::kKind, std::bind_front(&ServiceImpl::set_rule, this));
    shards.add_procedure(AcquireCredit::kKind, std::bind_front(&ServiceImpl::acquire, this));
    shards.add_procedure(GetStatus::kKind, std::bind_front(&ServiceImpl::get_status, this));
    shards.add_procedure(ReportUsage::kKind, std::bind_front(&ServiceImpl::record_usage, this));
    shards.add_procedure(AcquireForClient::kKind, std::bind_front(&ServiceImpl::acquire_for_client, this));
    shards.add_alert_source([this](std::vector<cluster::Alert>& alerts) {
      if (const auto coordinator = coordinator_.lock()) coordinator->add_alerts(alerts);
    });
    if (parts_.table.use_by_clients(AcquireCredit::kKind) == meta::ClientUse::nothing)  // the first reactor
      parts_.table.open_to_clients(meta::ClientUse::read, {AcquireCredit::kKind});
    methods.on<AnnounceRules>(std::bind_front(&ServiceImpl::on_announcement, this));
    methods.intercept(meta::KeepAlive::kMethod,
                      [this](const net::MethodTable::Handler& next, net::Request request) {
                        reload_if_changed();  // a proposal may be applied after its request has failed
                        if (enforcer_.is_active()) connections_.note_keep_alive(request, enforcer_.version());
                        return next(std::move(request));
                      });
    for (const u16 method : kMeteredMethods)
      if (methods.find(method) != nullptr)
        methods.intercept(method, [this](const net::MethodTable::Handler& next, net::Request request) {
          if (!enforcer_.is_active() || is_from_node(request)) return next(std::move(request));
          return serve_metered(&next, std::move(request));
        });
  }

  Task<void> admit_background(u64 bytes) override {
    const auto turn = co_await background_order_.lock();
    co_await background_.admit(Resource::write, bytes);
  }

  GetStatus::Reply status() const override {
    const auto coordinator = coordinator_.lock();
    return coordinator ? coordinator->status() : GetStatus::Reply();
  }

  void stop() override {
    background_.stop();
    enforcer_.stop();
  }

 private:
  static std::shared_ptr<Floors> floors_of_node(const Service* main) {
    if (main == nullptr || CFS_MUTANT(qos_node_floor_per_reactor)) return std::make_shared<Floors>();
    return static_cast<const ServiceImpl*>(main)->enforcer_.floors();
  }

  const meta::ReadContext& state() { return parts_.shards.machine(kRulesShard)->reader(); }

  Result<std::shared_ptr<Coordinator>> coordinator_of(ShardId shard) {
    if (shard != kRulesShard) return fail(Errc::invalid_argument, "QoS is kept in shard 0");
    if (auto coordinator = coordinator_.lock()) return coordinator;
    return fail(Errc::unavailable, "the leader is starting");
  }

  void reload_if_changed() {
    const auto coordinator = coordinator_.lock();
    if (!coordinator || coordinator->version() == meta::qos_version(state())) return;
    reload(*coordinator);
  }
  void reload(Coordinator& coordinator) {
    coordinator.configure(meta::load_qos_rules(state()));
    reloaded_.notify_all();
  }

  Task<void> lead(ShardId shard, Term) {
    if (shard != kRulesShard) co_return;
    const auto coordinator = std::make_shared<Coordinator>(parts_.env.executor());
    coordinator_ = coordinator;
    reload_if_changed();
    runtime::Scope sends(parts_.env.executor());
    for (;;) {
      while (!coordinator->has_rules()) co_await reloaded_.wait();
      const cluster::ClusterMap map = parts_.map();
      layouts_ = data::LayoutPolicy(map);
      for (const cluster::NodeView& node : map.nodes)
        sends.spawn(announce_to(node.address, coordinator->version()));
      co_await reloaded_.wait_until(parts_.env.now() + kAnnounceInterval);
    }
  }

  Task<void> announce_to(std::string address, u64 version) {
    const AnnounceRules message{version};
    (void)co_await net::send(parts_.client, std::move(address), message, kAnnounceInterval);
  }

  Task<Result<net::TypedReply<net::Empty>>> on_announcement(AnnounceRules message, net::Request) {
    if (!enforcer_.is_active()) meta::want_keep_alives(parts_.shards);  // to learn who pays for a connection
    enforcer_.announce(message.version);
    background_.announce(message.version, SessionId{});
    connections_.forget_closed();
    co_return net::TypedReply<net::Empty>();
  }

  Task<Result<Buffer>> set_rule(ShardId shard, cluster::RequestId id, Buffer body) {
    (void)co_await coordinator_of(shard);
    if (meta::level_of(state()) < 3) co_return fail(Errc::unsupported, meta::kNeedsLevel);
    Buffer reply = co_await parts_.shards.propose(shard, meta::SetQos::kKind, id, std::move(body));
    reload_if_changed();
    co_return reply;
  }

  Task<Result<Buffer>> acquire(ShardId shard, cluster::RequestId id, Buffer body) {
    const std::shared_ptr<Coordinator> coordinator = co_await coordinator_of(shard);
    const AcquireCredit request = co_await wire::decode<AcquireCredit>(body);
    co_await check_resource(request.resource);
    Consumer consumer;
    if (id.session != SessionId{}) consumer = consumer_of(connections_.client_of(id.session).payer);
    consumer.session = id.session;
    co_return wire::encode(co_await coordinator->acquire(std::move(consumer), request));
  }

  Consumer consumer_of(const Payer& payer) {
    const u32 tenant = meta::tenant_of(state(), payer.volume);
    if (payer.session != SessionId{})
      return {payer.session, payer, tenant, connections_.client_of(payer.session).name};
    // For weights, an enrolled client that nodes pay for counts as one session.
    return {SessionId{meta::hash_of_name(payer.enrolled) + payer.volume.value}, payer, tenant,
            payer.enrolled};
  }

  Task<Result<Buffer>> acquire_for_client(ShardId shard, cluster::RequestId, Buffer body) {
    const std::shared_ptr<Coordinator> coordinator = co_await coordinator_of(shard);
    const AcquireForClient wanted = co_await wire::decode<AcquireForClient>(body);
    co_await check_resource(wanted.resource);
    const AcquireCredit request{wanted.resource, wanted.amount, {}};
    co_return wire::encode(co_await coordinator->schedule(consumer_of(wanted.payer), request));
  }

  Task<Result<Buffer>> record_usage(ShardId shard, cluster::RequestId, Buffer body) {
    const std::shared_ptr<Coordinator> coordinator = co_await coordinator_of(shard);
    const ReportUsage report = co_await wire::decode<ReportUsage>(body);
    for (const SessionId session : report.recalled)
      coordinator->note_recall(connections_.client_of(session).payer);
    ReportUsage::Reply reply;
    for (const Usage& usage : report.served) {
      co_await check_resource(usage.resource);
      reply.accounts.push_back(coordinator->charge(consumer_of(usage.payer), usage.resource, usage.amount));
      // That of short segments, which has the most parity: rather charge too little.
      if (usage.resource == Resource::write)
        reply.accounts.back().layout = layouts_.target(meta::redundancy_of(state(), usage.payer.volume), 0);
    }
    co_return wire::encode(reply);
  }

  Task<Result<net::Reply>> serve_metered(const net::MethodTable::Handler* next, net::Request request) {
    const RequestCost cost = cost_of(request, parts_.shards);
    const std::optional<Payer> payer = connections_.payer_of(request, cost.session);
    if (!payer) co_return co_await (*next)(std::move(request)).result();
    const bool reads_strip =
        request.method == data::ShardRead::kMethod || request.method == data::ShardReadMany::kMethod;
    co_await enforcer_.admit(*payer, cost);
    net::Reply reply = co_await (*next)(std::move(request));
    // A read that may be trimmed has paid only for its part, because its length was not known.
    if (reads_strip && reply.payload.size() > cost.read)
      co_await enforcer_.admit(*payer, {.read = reply.payload.size() - cost.read});
    co_return reply;
  }

  Task<Result<Buffer>> get_status(ShardId shard, cluster::RequestId, Buffer) {
    co_await parts_.shards.barrier(shard);
    const std::shared_ptr<Coordinator> coordinator = co_await coordinator_of(shard);
    reload(*coordinator);  // deleting a volume or tenant ends its rule without a new version
    co_return wire::encode(coordinator->status());
  }

  Parts parts_;
  Gate background_;
  runtime::Mutex background_order_{parts_.env.executor()};  // repair starts the most urgent segments first
  Connections connections_;
  Enforcer enforcer_;
  std::weak_ptr<Coordinator> coordinator_;
  runtime::Condition reloaded_;
  data::LayoutPolicy layouts_;
};

}  // namespace

std::unique_ptr<Service> Service::create(Parts parts) {
  return std::make_unique<ServiceImpl>(std::move(parts));
}

}  // namespace claudefs::qos
