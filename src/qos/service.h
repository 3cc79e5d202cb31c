// One reactor's part of QoS. Without rules it has no timer and sends nothing. docs/decisions/0050-qos.md
#pragma once

#include <memory>

#include "meta/shard_service.h"
#include "qos/messages.h"

namespace claudefs::qos {

class Service {
 public:
  struct Parts {
    runtime::Env& env;
    net::Client& client;
    cluster::Router& router;
    meta::ShardService& shards;  // its tasks use this service, so destroy it first
    meta::OperationTable& table;
    std::function<cluster::ClusterMap()> map;  // only the reactor of shard 0 calls it
    const Service* main;                       // that of the main reactor; null if this is it
  };
  static std::unique_ptr<Service> create(Parts parts);
  virtual ~Service() = default;

  // `methods` must have those of the metadata and data services by now.
  virtual void serve(net::MethodTable& methods) = 0;
  virtual runtime::Task<void> admit_background(u64 bytes) = 0;
  virtual GetStatus::Reply status() const = 0;  // empty unless this node leads shard 0
  virtual void stop() = 0;
};

}  // namespace claudefs::qos
