#include "qos/service.h"

#include "meta/lease_operations.h"
#include "meta/level.h"
#include "meta/session_volume.h"
#include "meta/tenants.h"
#include "qos/detail/connections.h"
#include "qos/detail/coordinator.h"

namespace claudefs::qos {
using namespace std::chrono_literals;
using runtime::Task;
namespace {

constexpr ShardId kRulesShard{0};
constexpr runtime::Duration kAnnounceInterval = 1s, kAnnouncementLifetime = 30s;

class ServiceImpl final : public Service {
 public:
  explicit ServiceImpl(Parts parts)
      : parts_(std::move(parts)),
        background_(parts_.env, parts_.router),
        connections_(parts_.env, parts_.router),
        reloaded_(parts_.env.executor()) {}

  void serve(net::MethodTable& methods) override {
    meta::ShardService& shards = parts_.shards;
    shards.add_leader_task(std::bind_front(&ServiceImpl::lead, this));
    shards.add_procedure(meta::SetQos::kKind, std::bind_front(&ServiceImpl::set_rule, this));
    shards.add_procedure(AcquireCredit::kKind, std::bind_front(&ServiceImpl::acquire, this));
    shards.add_procedure(GetStatus::kKind, std::bind_front(&ServiceImpl::get_status, this));
    shards.add_alert_source([this](std::vector<cluster::Alert>& alerts) {
      if (const auto coordinator = coordinator_.lock()) coordinator->add_alerts(alerts);
    });
    parts_.table.open_to_clients(meta::ClientUse::read, {AcquireCredit::kKind});
    methods.on<AnnounceRules>(std::bind_front(&ServiceImpl::on_announcement, this));
    methods.intercept(meta::KeepAlive::kMethod,
                      [this](const net::MethodTable::Handler& next, net::Request request) {
                        reload_if_changed();  // a proposal may be applied after its request has failed
                        if (parts_.env.now() < announced_until_)
                          connections_.note_keep_alive(request, version_);
                        return next(std::move(request));
                      });
    connections_.intercept_requests(methods);
  }

  Task<void> admit_background(u64 bytes) override {
    const auto turn = co_await background_order_.lock();
    co_await background_.admit(Resource::write, bytes);
  }

  GetStatus::Reply status() const override {
    const auto coordinator = coordinator_.lock();
    return coordinator ? coordinator->status() : GetStatus::Reply();
  }

  void stop() override { background_.stop(); }

 private:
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
    version_ = std::max(version_, message.version);
    announced_until_ = parts_.env.now() + kAnnouncementLifetime;
    background_.announce(version_, SessionId{});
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
    if (request.resource > Resource::ops) co_return fail(Errc::invalid_argument, "unknown resource");
    VolumeId volume = meta::volume_of(id.session);
    if (volume == VolumeId{} && id.session != SessionId{}) volume = meta::kDefaultVolume;
    Consumer consumer{id.session, volume, meta::tenant_of(state(), volume),
                      connections_.client_of(id.session)};
    co_return wire::encode(co_await coordinator->acquire(std::move(consumer), request));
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
  std::weak_ptr<Coordinator> coordinator_;
  runtime::Condition reloaded_;
  u64 version_ = 0;
  runtime::Instant announced_until_;
};

}  // namespace

std::unique_ptr<Service> Service::create(Parts parts) {
  return std::make_unique<ServiceImpl>(std::move(parts));
}

}  // namespace claudefs::qos
