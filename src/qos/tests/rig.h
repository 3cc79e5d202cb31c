// A simulated cluster with the tenants `a` and `b`, which own the volumes `a1`, `a2` and `b1`.
#pragma once

#include "meta/tenants.h"
#include "qos/messages.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::qos {

struct TenantRig : simulator::FileRig {
  explicit TenantRig(simulator::ClusterOptions options = {.servers = 1, .clients = 0, .shards = 1})
      : FileRig(std::move(options)) {
    mount("");
    for (const char* name : {"a", "b"}) tenants[name] = admin(meta::CreateTenant{name}).value();
    for (const char* name : {"a1", "a2", "b1"}) add_volume(name);
  }
  template <class Op>
  Result<typename Op::Reply> admin(Op op, ShardId shard = {}) {
    return sim::run(world, *machines[1].node, machines[1].mount->router().call(shard, std::move(op))).value();
  }
  Result<meta::Volume> create_volume(std::string name, std::string tenant,
                                     meta::Dedupe dedupe = meta::Dedupe::volume) {
    return admin(meta::CreateTenantVolume{{std::move(name), {.dedupe = dedupe}}, std::move(tenant), true});
  }
  void add_volume(const std::string& name) {
    volumes[name] = create_volume(name, name.substr(0, 1)).value().id;
  }
  client::HandleId create(const std::string& name) {
    client::OpenFlags flags;
    flags.read = flags.write = true;
    return run(files().create_file({.parent = root(), .name = name, .mode = 0644}, flags)).value().handle;
  }

  std::map<std::string, meta::Tenant> tenants;
  std::map<std::string, VolumeId> volumes;
};

}  // namespace claudefs::qos
