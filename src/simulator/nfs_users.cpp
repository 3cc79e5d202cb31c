#include "simulator/nfs_users.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/probe.h"
#include "meta/names.h"
#include "simulator/extra_mount.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;
using access::nfs::XdrReader;
using access::nfs::v4::Op;
using access::nfs::v4::Operations;
using access::nfs::v4::Status;
using runtime::Task;

namespace {

constexpr u16 kNfsPort = 2049;

class OneVolume final : public access::nfs::Volumes {
 public:
  explicit OneVolume(client::FileSystem& files) : files_(files) {}
  Task<Result<meta::Exports>> exports() override {
    co_return meta::Exports{{{meta::kDefaultVolumeName, "", {"10.0.0.0/8"}, false, meta::Squash::none}}, {}};
  }
  Task<Result<client::FileSystem*>> open(std::string) override { co_return &files_; }

 private:
  client::FileSystem& files_;
};

class NoKerberos final : public runtime::Kerberos {
 public:
  Result<void> check() const override { return fail(Errc::not_configured); }
  runtime::KerberosAnswer accept(ByteSpan) const override { return {}; }
  Result<std::optional<runtime::SystemUser>> find_user(const std::string&) const override {
    return std::nullopt;
  }
  Result<std::optional<u32>> find_group(const std::string&) const override { return std::nullopt; }
};
const NoKerberos kNoKerberos;

}  // namespace

void NfsUsers::Machine::crash() {
  if (node->is_up()) node->crash();
  scope.reset();
  gateway.reset();
  volumes.reset();
  mount.reset();
}

void NfsUsers::begin(sim::RandomStream random) {
  const GroupPtr group = groups_.emplace_back(std::make_shared<Group>(random));
  const u64 number = ++begun_;
  sim::World& world = cluster_.world();
  group->gateway.node = &world.add_node(fmt::format("nfs{}", number));
  group->user.node = &world.add_node(fmt::format("10.0.0.{}", number));  // exports go by addresses
  for (Machine* machine : {&group->gateway, &group->user})
    machine->scope = std::make_unique<runtime::Scope>(machine->node->executor());
  const std::string address = fmt::format("nfs{}:{}", number, kNfsPort);
  group->client = std::make_unique<NfsClient>(*group->user.node, address, group->user.node->name());
  group->lockers = std::make_unique<NfsLockers>(workload_, *group->user.node, address,
                                                sim::RandomStream(group->random.next(), "locks"),
                                                [this, weak = std::weak_ptr(group)] {
                                                  if (const GroupPtr held = weak.lock()) crash_gateway(held);
                                                });
  group->gateway.scope->spawn(run_gateway(group));
  group->user.scope->spawn(run_user(group));
}

void NfsUsers::leave() {
  for (const GroupPtr& group : groups_) {
    for (Machine* machine : {&group->gateway, &group->user}) machine->crash();
    group->client.reset();
    group->lockers.reset();
  }
  groups_.clear();
}

Task<void> NfsUsers::run_gateway(GroupPtr group) {
  Machine& self = group->gateway;
  group->leaves_locks |= has_level_2(cluster_);
  if (const u32 most = cluster_.options().max_reactors; most > 1)
    self.node->set_reactors(static_cast<unsigned>(self.node->random().between(1, most)));
  client::ClusterMount::Settings settings = gateway_settings(cluster_);
  settings.patience = 24h;  // clients wait
  self.mount = co_await mount_at(self.node, std::move(settings));
  self.volumes = std::make_unique<OneVolume>(self.mount->files());
  self.gateway = access::nfs::Gateway::create(*self.node, *self.volumes, cluster_.spec().secret, kNoKerberos);
  Result<std::unique_ptr<runtime::Listener>> listener =
      self.node->network().listen(fmt::format("0.0.0.0:{}", kNfsPort));
  if (!listener) co_return;
  self.gateway->serve(std::move(*listener));
  ++group->lives;
}

void NfsUsers::crash_gateway(GroupPtr group) {
  if (!group->gateway.node->is_up()) return;
  workload_.note(fmt::format("FAULT   gateway {} crashes", group->gateway.node->name()));
  const runtime::Duration down = group->random.between_times(10ms, 3s);
  cluster_.world().after(0ms, [this, group, down] {
    if (!group->gateway.node->is_up()) return;
    group->gateway.crash();
    cluster_.world().after(down, [this, group] {
      if (std::ranges::find(groups_, group) == groups_.end()) return;  // they have left
      group->gateway.node->restart();
      group->gateway.scope = std::make_unique<runtime::Scope>(group->gateway.node->executor());
      group->gateway.scope->spawn(run_gateway(group));
    });
  });
}

Task<void> NfsUsers::run_user(GroupPtr group) {
  client::ClusterMount::Settings settings = cluster_.mount_settings(meta::kDefaultVolumeName);
  settings.patience = 5s;
  group->user.mount = co_await mount_at(group->user.node, std::move(settings));
  while (group->root.empty()) {
    Operations find;
    find.then(Op::put_root).then(Op::lookup, std::string(meta::kDefaultVolumeName)).then(Op::get_handle);
    Result<NfsClient::Reply> found = co_await group->client->ask(std::move(find)).result();
    if (found && found->status == Status::ok) {
      for (const Op op : {Op::put_root, Op::lookup, Op::get_handle})
        access::nfs::v4::next_result(found->results, op);
      found->results.get(group->root);
    }
    co_await group->user.node->executor().sleep(100ms);
  }
  group->user.scope->spawn(begin_locking(group));
  for (u64 number = 0;; ++number) {
    std::string name = fmt::format("{}-{}", group->user.node->name(), number);
    const u64 what = group->random.between(0, 7);
    auto step = what == 0   ? use_directory(group, std::move(name))
                : what == 1 ? use_symlink(group, std::move(name))
                : what == 2 ? use_file_of_mount(group, std::move(name))
                            : use_file(group, std::move(name));
    co_await std::move(step);
    co_await group->user.node->executor().sleep(group->random.between_times(1ms, 1s));
  }
}

Task<void> NfsUsers::begin_locking(GroupPtr group) {
  while (!group->leaves_locks) co_await group->user.node->executor().sleep(1s);
  group->lockers->begin(*group->user.scope, group->root, group->user.mount->files());
}

// The call may be under way, or the answer.
void NfsUsers::disturb(GroupPtr group) {
  if (group->random.chance(200'000))
    cluster_.world().after(group->random.between_times(100us, 20ms), [this, group] {
      cluster_.world().reset_connections(group->user.node->name(), group->gateway.node->name());
    });
  if (group->random.chance(40'000))
    cluster_.world().after(group->random.between_times(100us, 20ms), [this, group] { crash_gateway(group); });
}

// Who is alone with a name never hears that it is there, or gone, without having done that itself.
Task<std::optional<XdrReader>> NfsUsers::change(GroupPtr group, Change change) {
  disturb(group);
  const u64 life = group->lives;
  Result<NfsClient::Reply> done = co_await group->client->ask(change.what, change.once).result();
  const bool again = !done;
  if (again && !change.makes.empty()) group->may_come.insert(change.makes);
  while (!done) {
    co_await group->user.node->executor().sleep(100ms);
    done = co_await group->client->ask(change.what, change.once).result();
  }
  if (group->lives != life)
    CFS_PROBE(sim_nfs_goes_on, "a client of NFS has a call answered by a gateway that has started anew");
  const Status status = done->status;
  workload_.note(
      fmt::format("NFS     {}: {}{}", change.text, static_cast<u32>(status), again ? " again" : ""));
  if (again && status == change.if_done) co_return std::move(done->results);
  if (status == Status::exists || status == Status::no_entry || status == Status::stale)
    workload_.violation(fmt::format("a client of NFS {} and hears {}, though nobody else uses that name",
                                    change.text, static_cast<u32>(status)));
  if (status != Status::ok) co_return std::nullopt;
  co_return std::move(done->results);
}

}  // namespace claudefs::simulator
