#include "admin/describe.h"

#include "meta/rights.h"

namespace claudefs::admin {

std::vector<Feature> server_features(bool io_uring) {
  return {
      {"io_uring", io_uring,
       io_uring ? "network and disk go through one ring a reactor"
                : "the kernel refuses it; network and disk go through epoll and threads"},
      {"tls", true, "TLS 1.3 with certificates"},
  };
}

std::vector<Feature> client_features(bool fuse_io_uring) {
  return {
      {"fuse_io_uring", fuse_io_uring,
       fuse_io_uring ? "mounts that are made on this machine now get requests over io_uring"
                     : "/sys/module/fuse/parameters/enable_uring of this machine is not Y"},
  };
}

static runtime::Task<Result<net::TypedReply<NodeDescription>>> describe(NodeDescription state, bool io_uring,
                                                                        u64 up_seconds) {
  state.version = CLAUDEFS_VERSION;
  const auto common = server_features(io_uring);
  state.features.insert(state.features.begin(), common.begin(), common.end());
  state.up_seconds = up_seconds;
  co_return net::TypedReply<NodeDescription>{std::move(state), {}};
}

// Alerts name volumes, paths and hosts, which may be another tenant's.
static NodeDescription redact_for(const net::Subject& from, NodeDescription state) {
  if (from.knows_secret()) return state;
  if (const auto rights = meta::parse_rights(from.rights); rights && rights->volumes.empty()) return state;
  for (cluster::Alert& alert : state.alerts)
    alert.text = alert.kind + ": an administrator can see the details with `claudefs status` on a node";
  return state;
}

void register_describe(runtime::Env& env, net::MethodTable& methods, bool io_uring,
                       std::function<NodeDescription()> state) {
  methods.on<DescribeNode>(
      [&env, began = env.now(), io_uring, state = std::move(state)](DescribeNode,
                                                                    const net::Request& request) {
        const auto up = std::chrono::duration_cast<std::chrono::seconds>(env.now() - began);
        return describe(redact_for(*request.from, state()), io_uring, static_cast<u64>(up.count()));
      },
      net::Subject::Kind::client);
}

}  // namespace claudefs::admin
