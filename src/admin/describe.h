// What a node reports for `claudefs status`: its version, its fast paths, and its devices.
#pragma once

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "cluster/alert.h"
#include "net/rpc.h"

namespace claudefs::admin {

// A fast path that the node probes for at its start and can do without.
struct Feature {
  std::string name;
  bool on = false;
  std::string why;
  static auto fields(auto& self) { return field_list(self.name, self.on, self.why); }
};

// A directory or raw device in which the node keeps data. Sizes are in bytes.
struct Device {
  std::string name;  // "data", "data2" and so on, or "fast"
  std::string directory;
  u64 used = 0;       // by this node
  u64 total = 0;      // that this node may use
  u64 free = 0;       // on the whole disk, which others may use too
  std::string fault;  // why the device takes no more data; empty if it is healthy
  static auto fields(auto& self) {
    return field_list(self.name, self.directory, self.used, self.total, self.free, self.fault);
  }
  u64 left() const { return total - std::min(total, used); }  // how much more this node may use
  u64 available() const { return std::min(left(), free); }
  bool is_nearly_full() const { return available() < total / 10; }
};

struct NodeDescription {
  std::string version;
  std::vector<Feature> features;
  std::vector<Device> devices;
  u64 incarnation = 0;  // same as in cluster::NodeStats, but without the delay until other nodes know it
  // Seconds since the start. An older release does not send it; its node counts as one that has run for long.
  u64 up_seconds = ~u64{0};
  bool refills = false;  // it has lost metadata, and does not have all of it again yet
  std::vector<cluster::Alert> alerts;
  std::optional<bool> requires_tls;  // releases before 0.3.0 do not say
  static auto fields(auto& self) {
    return field_list(self.version, self.features, self.devices, self.incarnation, self.up_seconds,
                      self.refills, self.alerts, self.requires_tls);
  }
};
struct DescribeNode {
  static constexpr u16 kMethod = 0x0221;
  using Reply = NodeDescription;
  static auto fields(auto&) { return field_list(); }
};

// `io_uring`: the server's event loop runs on it.
std::vector<Feature> server_features(bool io_uring);
// `fuse_io_uring`: this machine's kernel lets mounts have their requests over io_uring.
std::vector<Feature> client_features(bool fuse_io_uring);
// `state` is called for each answer. This adds the version, the features and the uptime.
void register_describe(runtime::Env& env, net::MethodTable& methods, bool io_uring,
                       std::function<NodeDescription()> state);

}  // namespace claudefs::admin
