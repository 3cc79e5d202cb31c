// A client's connections and routers on its further reactors: docs/data-path.md#reactors.
#pragma once

#include <memory>

#include "cluster/shard_call.h"

namespace claudefs::cluster {

// A router that gets its maps from `source`, not from the nodes.
using MapSource = std::function<runtime::Task<Result<ClusterMap>>()>;
std::unique_ptr<Router> create_follower(runtime::Env& env, net::Client& client, MapSource source,
                                        RouterOptions options);

class Link {
 public:
  virtual ~Link() = default;
  virtual net::Client& rpc() = 0;  // nodes cannot call it back
  virtual Router& router() = 0;    // takes its maps from the main reactor's
  virtual void publish_stats() = 0;
};

class Links {
 public:
  // Null with fewer than three reactors: the main one then does everything. `rpc` has reached the cluster. It
  // and `router` must stay until close().
  static std::shared_ptr<Links> create(runtime::Env& main, net::Client& rpc, Router& router,
                                       RouterOptions options);
  virtual ~Links() = default;

  // The link of the calling further reactor, which must also release it. Null after close().
  virtual std::shared_ptr<Link> here(runtime::Env& env) = 0;

  // The rest is for the main reactor. These do for all links what their namesakes do for one.
  virtual void set_give_up_after(runtime::Duration time) = 0;
  virtual void stop() = 0;
  virtual net::Stats stats() = 0;  // of `rpc`, plus the calls and bytes that the links have published
  virtual void close() = 0;
};

}  // namespace claudefs::cluster
