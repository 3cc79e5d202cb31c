#include "node/node_reactors.h"

#include "net/client_reactors.h"

namespace claudefs::node {
namespace {

using runtime::Task;

Task<Result<void>> run_reactor_step(NodeReactors::Step step, NodeReactor* reactor) {
  co_return co_await step(reactor).result();
}

Task<Result<void>> equip_reactor(NodeReactor* reactor, std::shared_ptr<net::ServerGroup> group,
                                 std::shared_ptr<net::ClientFactory> clients, net::Identity identity) {
  reactor->dispatcher = net::Dispatcher::create(reactor->env, std::move(group), reactor->methods);
  if (!reactor->client) reactor->client = clients->create(reactor->env, &reactor->methods, std::move(identity));
  co_return Result<void>();
}

Task<Result<void>> attach_server(NodeReactor* reactor, net::Identity identity) {
  if (reactor->index == 0) co_return Result<void>();
  reactor->server = reactor->dispatcher->attach(std::move(identity));
  reactor->client->call_self_by(*reactor->server);
  co_return Result<void>();
}

Task<Result<void>> stop_server(NodeReactor* reactor) {
  if (reactor->server) co_await reactor->server->stop();
  co_return Result<void>();
}

Task<Result<void>> stop_reactor(NodeReactor* reactor) {
  if (reactor->client) co_await reactor->client->stop();
  if (reactor->index == 0) co_return Result<void>();
  reactor->server.reset();
  reactor->client.reset();
  reactor->dispatcher.reset();
  reactor->methods = {};
  co_return Result<void>();
}

}  // namespace

std::string NodeReactor::address_of(NodeId node) const {
  const cluster::NodeEntry* const entry = view->map.find(node);
  return entry == nullptr ? std::string() : entry->address;
}

NodeReactors::NodeReactors(runtime::Env& env, MakeIdentity identity) : identity_(std::move(identity)) {
  all_.push_back(std::make_unique<NodeReactor>(env, runtime::Published<NodeView>()));
}

Task<Result<void>> NodeReactors::start() {
  runtime::Env& env = main().env;
  main().client = net::Client::create(env, identity_(main()), &main().methods);
  const std::shared_ptr<net::ServerGroup> group = co_await net::make_server_group(env);
  runtime::Reactors& reactors = runtime::reactors_of(env);
  for (unsigned index = 1; index < reactors.count(); ++index)
    all_.push_back(std::make_unique<NodeReactor>(reactors.at(index)->env(), main().view.reader()));
  const Step equip = [this, group, clients = net::factory_of(*main().client)](NodeReactor* reactor) {
    return equip_reactor(reactor, group, clients, identity_(*reactor));
  };
  co_return co_await on_each(equip).result();
}

Task<Result<void>> NodeReactors::serve(std::string address) {
  const Step attach = [this](NodeReactor* reactor) { return attach_server(reactor, identity_(*reactor)); };
  co_await on_each(attach);
  main().server = co_await main().dispatcher->listen(std::move(address), identity_(main()));
  main().client->call_self_by(*main().server);
  co_return Result<void>();
}

Task<void> NodeReactors::stop_serving() { (void)co_await on_each(stop_server); }
Task<void> NodeReactors::stop() { (void)co_await on_each(stop_reactor); }

void NodeReactors::destroy_servers() {
  for (const std::unique_ptr<NodeReactor>& reactor : all_) reactor->server.reset();
}

Task<Result<void>> NodeReactors::on_each(Step step) {
  runtime::Env& env = main().env;
  std::vector<Task<Result<void>>> steps;
  for (const std::unique_ptr<NodeReactor>& reactor : all_) {
    Task<Result<void>> task = run_reactor_step(step, reactor.get());
    if (reactor->index != 0)
      task = runtime::reactors_of(env).at(reactor->index)->run(env.executor(), std::move(task));
    steps.push_back(std::move(task));
  }
  const std::vector<Result<void>> results = co_await runtime::join_all(env.executor(), std::move(steps));
  for (const Result<void>& result : results) co_await result;
  co_return Result<void>();
}

}  // namespace claudefs::node
