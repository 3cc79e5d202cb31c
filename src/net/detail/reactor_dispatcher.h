// Decides on which reactor a request is served, and takes it there.
#pragma once

#include "net/detail/server_group.h"
#include "net/dispatcher.h"

namespace claudefs::net::detail {

struct ChannelOrigin;
struct Greeted;

// A channel for which other reactors can have proxies.
class ProxiedChannel : public Channel {
 private:
  friend class ReactorDispatcher;
  std::shared_ptr<ChannelOrigin> origin_;  // null until it is needed
};

class ReactorDispatcher final : public Dispatcher, public std::enable_shared_from_this<ReactorDispatcher> {
 public:
  ReactorDispatcher(runtime::Env& env, std::shared_ptr<ServerGroup> group, unsigned index,
                    const MethodTable& methods);

  void route(u16 method, Route route) override;
  runtime::Task<Result<Reply>> forward(unsigned reactor, Request request,
                                       MethodTable::Handler handler) override;
  std::unique_ptr<Server> attach(Identity self, Limits limits) override;
  Result<std::unique_ptr<Server>> listen(std::string address, Identity self, Limits limits) override;

  // The request's own row if it is served here; otherwise one that forwards it. Null: nobody knows the method.
  const MethodTable::Row* row_for(const Request& request) const;
  // As if the request had arrived on `reactor`. It checks the caller's rights.
  runtime::Task<Result<Reply>> deliver(unsigned reactor, Request request);
  // Ends the channel's proxies.
  void end(const std::shared_ptr<ProxiedChannel>& channel);

  struct Running {
    runtime::Scope* handlers = nullptr;
    std::function<void(Greeted)> adopt;
    NodeId node{};
  };
  void server_started(Running server);
  void server_ended();
  runtime::Scope& handlers() const { return *server_.handlers; }
  void adopt(Greeted connection) const;
  NodeId node() const { return server_.node; }

  runtime::Executor& executor() const { return env_.executor(); }
  const std::shared_ptr<ServerGroup>& group() const { return group_; }
  unsigned index() const { return index_; }

 private:
  enum class Then : u8 { route, handle };
  unsigned reactor_for(const Request& request) const;
  runtime::Task<Result<Reply>> run(Request request, Then then, const MethodTable::Handler& handler);
  runtime::Task<Result<Reply>> hop(unsigned reactor, Request request, Then then, MethodTable::Handler handler);
  runtime::Task<Result<Reply>> arrive(Request request, std::shared_ptr<ChannelOrigin> origin, Then then,
                                      MethodTable::Handler handler);
  std::shared_ptr<ChannelOrigin> origin_of(const std::weak_ptr<Channel>& channel) const;
  std::shared_ptr<Channel> channel_for(const std::shared_ptr<ChannelOrigin>& origin);

  runtime::Env& env_;
  const std::shared_ptr<ServerGroup> group_;
  const unsigned index_;
  const MethodTable& methods_;
  std::map<u16, Route> routes_;
  const MethodTable::Row forwarding_;
  Running server_;
  std::map<const ChannelOrigin*, std::shared_ptr<Channel>> proxies_;  // only looked up
};

// Errors: unsupported if `row` is null, access_denied.
Result<void> check_callable(const MethodTable::Row* row, const Request& request);

}  // namespace claudefs::net::detail
