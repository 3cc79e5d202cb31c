// What each reactor of a node has of its own to make and serve calls: docs/architecture/reactors.md.
#pragma once

#include "cluster/node_map.h"
#include "net/dispatcher.h"
#include "runtime/published.h"
#include "runtime/reactors.h"

namespace claudefs::node {

// What the main reactor tells the others.
struct NodeView {
  cluster::NodeMap map;  // empty until the metadata store is open
  net::Birth birth = net::Birth::none;
  u32 format = 1;  // of the node's directories
};

// Only its own reactor may use it.
struct NodeReactor {
  NodeReactor(runtime::Env& own, runtime::Published<NodeView> published)
      : env(own), view(std::move(published)) {}
  std::string address_of(NodeId node) const;  // empty: not known

  runtime::Env& env;
  const unsigned index = runtime::reactors_of(env).own_index();
  const runtime::Published<NodeView> view;
  net::MethodTable methods;
  std::shared_ptr<net::Dispatcher> dispatcher;
  std::unique_ptr<net::Client> client;
  std::unique_ptr<net::Server> server;  // between NodeReactors::serve() and stop()
};

// Call these on the main reactor, in this order. Without stop(), its destruction is a crash, which only the
// simulator may do.
class NodeReactors {
 public:
  // Returns an identity for the reactor, whose functions only that reactor will call.
  using MakeIdentity = std::function<net::Identity(const NodeReactor&)>;
  NodeReactors(runtime::Env& env, MakeIdentity identity);

  // Gives each reactor its client and dispatcher. Services can then register their methods.
  runtime::Task<Result<void>> start();
  runtime::Task<Result<void>> serve(std::string address);
  // Closes all incoming connections, and waits for their handlers.
  runtime::Task<void> stop_serving();
  // Stops the clients, and destroys the further reactors' parts there. Destroy what uses them first.
  runtime::Task<void> stop();
  // For a crash: handlers must be destroyed before the services that they use.
  void destroy_servers();

  NodeReactor& main() const { return *all_.front(); }
  unsigned count() const { return static_cast<unsigned>(all_.size()); }
  // Runs `step` on all reactors at once, each with its own copy. Returns the first error, after all have ended.
  using Step = std::function<runtime::Task<Result<void>>(NodeReactor*)>;
  runtime::Task<Result<void>> on_each(Step step);

 private:
  MakeIdentity identity_;
  std::vector<std::unique_ptr<NodeReactor>> all_;
};

}  // namespace claudefs::node
