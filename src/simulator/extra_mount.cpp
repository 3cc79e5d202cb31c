#include "simulator/extra_mount.h"

#include <algorithm>

#include "meta/level.h"
#include "meta/names.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;

void ExtraMachine::start(sim::World& world, const std::string& name) {
  node = &world.add_node(name);
  scope = std::make_unique<runtime::Scope>(node->executor());
}

void ExtraMachine::crash() {
  if (node->is_up()) node->crash();
  scope.reset();
  mount.reset();
}

runtime::Task<std::unique_ptr<client::ClusterMount>> mount_at(sim::Node* machine,
                                                              client::ClusterMount::Settings settings) {
  auto mount = std::make_unique<client::ClusterMount>(*machine, std::move(settings));
  while (!co_await mount->start().result()) {
    (void)co_await mount->stop().result();
    co_await machine->executor().sleep(1s);
  }
  co_return mount;
}

client::ClusterMount::Settings gateway_settings(Cluster& cluster) {
  client::ClusterMount::Settings out = cluster.mount_settings(meta::kDefaultVolumeName);
  out.files.leaves_locks = true;
  out.files.silent_after = 4s;
  return out;
}

bool has_level(Cluster& cluster, u32 level) {
  for (u16 shard = 0; shard < cluster.options().shards; ++shard) {
    const auto knows = [&](const std::unique_ptr<Server>& server) {
      const meta::ShardMachine* machine = cluster.machine(*server, ShardId{shard});
      return machine != nullptr && meta::level_of(machine->reader()) >= level;
    };
    if (std::ranges::none_of(cluster.servers(), knows)) return false;
  }
  return true;
}

}  // namespace claudefs::simulator
