#include "net/detail/reactor_dispatcher.h"

#include <fmt/format.h>

#include "base/mutant.h"
#include "base/probe.h"
#include "net/detail/connection.h"
#include "runtime/owner.h"

namespace claudefs::net {
namespace detail {

using runtime::Task;

// Where a channel really is. All reactors with a proxy share it.
struct ChannelOrigin {
  unsigned reactor = 0;
  std::weak_ptr<Channel> channel;  // only that reactor locks it
  std::string peer_address;
  runtime::ThreadLock lock;  // for the rest
  bool has_ended = false;
  std::vector<unsigned> proxied_on;
};

namespace {

Task<Result<Reply>> failed_request(Error error) { co_return fail(std::move(error)); }

Task<Result<Reply>> call_at_origin(std::shared_ptr<ChannelOrigin> origin, Request call,
                                   runtime::Instant now) {
  const std::shared_ptr<Channel> channel = origin->channel.lock();
  if (!channel) co_return fail(Errc::unavailable, origin->peer_address + ": the connection has ended");
  const runtime::Duration left =
      call.deadline == runtime::Instant::never() ? runtime::Duration::max() : call.deadline - now;
  co_return co_await channel->call(call.method, std::move(call.body), std::move(call.payload), left).result();
}

class ChannelProxy final : public ProxiedChannel {
 public:
  ChannelProxy(runtime::Env& env, std::shared_ptr<ServerGroup> group, std::shared_ptr<ChannelOrigin> origin)
      : executor_(env.executor()), owner_(env), group_(std::move(group)), real_(std::move(origin)) {}
  std::string peer_address() const override { return real_->peer_address; }
  Task<Result<Reply>> call(u16 method, Buffer body, Buffer payload, runtime::Duration timeout) override {
    owner_.check();
    Request call;
    call.method = method;
    call.body = std::move(body);
    call.payload = std::move(payload);
    call.deadline = deadline_after(executor_, timeout);
    return group_->run(
        executor_, real_->reactor,
        [origin = real_, call](ReactorDispatcher& there) {
          return call_at_origin(origin, call, there.executor().now());
        },
        call.deadline);
  }

 private:
  runtime::Executor& executor_;
  runtime::Owner owner_;
  std::shared_ptr<ServerGroup> group_;
  std::shared_ptr<ChannelOrigin> real_;
};

}  // namespace

Result<void> check_callable(const MethodTable::Row* row, const Request& request) {
  if (row == nullptr)
    return fail(Errc::unsupported, fmt::format("method {:#06x} is not known here; upgrade", request.method));
  if (request.from->kind < row->least && !CFS_MUTANT(net_anybody_calls))
    return fail(Errc::access_denied,
                fmt::format("{} may not call method {:#06x}", name_of(*request.from), request.method));
  return {};
}

ReactorDispatcher::ReactorDispatcher(runtime::Env& env, std::shared_ptr<ServerGroup> group, unsigned index,
                                     const MethodTable& methods)
    : env_(env),
      group_(std::move(group)),
      index_(index),
      methods_(methods),
      forwarding_{[this](Request request) { return deliver(index_, std::move(request)); },
                  Subject::Kind::guest,
                  {}} {}

void ReactorDispatcher::route(u16 method, Route route) {
  if (spreads_partitions(group_->count())) routes_[method] = std::move(route);
}

unsigned ReactorDispatcher::reactor_for(const Request& request) const {
  if (const auto route = routes_.find(request.method); route != routes_.end())
    if (const std::optional<Partition> partition = route->second(request))
      return reactor_of(*partition, group_->count());
  return index_ != 0 && methods_.find(request.method) != nullptr ? index_ : 0;
}

const MethodTable::Row* ReactorDispatcher::row_for(const Request& request) const {
  return reactor_for(request) == index_ ? methods_.find(request.method) : &forwarding_;
}

Task<Result<Reply>> ReactorDispatcher::deliver(unsigned reactor, Request request) {
  if (reactor != index_) return hop(reactor, std::move(request), Then::route, {});
  const unsigned target = reactor_for(request);
  if (target == index_) return run(std::move(request), Then::handle, {});
  // The main reactor knows routes that this one does not.
  return hop(target, std::move(request), target == 0 ? Then::route : Then::handle, {});
}

Task<Result<Reply>> ReactorDispatcher::forward(unsigned reactor, Request request,
                                               MethodTable::Handler handler) {
  if (reactor != index_) return hop(reactor, std::move(request), Then::handle, std::move(handler));
  std::shared_ptr<ChannelOrigin> origin = origin_of(request.channel);
  return arrive(std::move(request), std::move(origin), Then::handle, std::move(handler));
}

Task<Result<Reply>> ReactorDispatcher::run(Request request, Then then, const MethodTable::Handler& handler) {
  if (handler) return handler(std::move(request));
  if (then == Then::route) return deliver(index_, std::move(request));
  const MethodTable::Row* const row = methods_.find(request.method);
  if (Result<void> callable = check_callable(row, request); !callable) return failed_request(callable.error());
  return row->handler(std::move(request));
}

// It waits beyond the request's deadline, so that a connection's limit on calls also bounds what queues up for
// a stuck reactor.
Task<Result<Reply>> ReactorDispatcher::hop(unsigned reactor, Request request, Then then,
                                           MethodTable::Handler handler) {
  CFS_PROBE(net_request_forwarded, "a request is forwarded to another reactor");
  std::shared_ptr<ChannelOrigin> origin = origin_of(request.channel);
  return group_->run(
      executor(), reactor,
      [request = std::move(request), origin = std::move(origin), then,
       handler = std::move(handler)](ReactorDispatcher& there) mutable {
        return there.arrive(std::move(request), std::move(origin), then, std::move(handler));
      },
      runtime::Instant::never());
}

Task<Result<Reply>> ReactorDispatcher::arrive(Request request, std::shared_ptr<ChannelOrigin> origin,
                                              Then then, MethodTable::Handler handler) {
  const std::shared_ptr<Channel> channel = origin ? channel_for(origin) : nullptr;
  request.channel = channel;
  co_return co_await run(std::move(request), then, handler).result();
}

std::shared_ptr<ChannelOrigin> ReactorDispatcher::origin_of(const std::weak_ptr<Channel>& channel) const {
  const auto proxied = std::dynamic_pointer_cast<ProxiedChannel>(channel.lock());
  if (!proxied) return nullptr;
  if (!proxied->origin_) {
    proxied->origin_ = std::make_shared<ChannelOrigin>();
    proxied->origin_->reactor = index_;
    proxied->origin_->channel = channel;
    proxied->origin_->peer_address = proxied->peer_address();
  }
  return proxied->origin_;
}

std::shared_ptr<Channel> ReactorDispatcher::channel_for(const std::shared_ptr<ChannelOrigin>& origin) {
  if (origin->reactor == index_) return origin->channel.lock();
  if (const auto known = proxies_.find(origin.get()); known != proxies_.end()) return known->second;
  const auto proxy = std::make_shared<ChannelProxy>(env_, group_, origin);
  proxy->origin_ = origin;
  const std::lock_guard lock(origin->lock);
  if (origin->has_ended || CFS_MUTANT(net_proxy_ends_with_request)) return proxy;
  origin->proxied_on.push_back(index_);
  return proxies_[origin.get()] = proxy;
}

void ReactorDispatcher::end(const std::shared_ptr<ProxiedChannel>& channel) {
  const std::shared_ptr<ChannelOrigin> origin = origin_of(channel);
  const std::lock_guard lock(origin->lock);
  origin->has_ended = true;
  for (const unsigned reactor : origin->proxied_on)
    group_->post(reactor, [origin](ReactorDispatcher* there) {
      if (there != nullptr) there->proxies_.erase(origin.get());
    });
}

void ReactorDispatcher::server_started(Running server) {
  CFS_CHECK(server_.handlers == nullptr);
  server_ = std::move(server);
  group_->set_dispatcher(index_, this);
}

void ReactorDispatcher::server_ended() {
  group_->set_dispatcher(index_, nullptr);
  server_ = {};
  proxies_.clear();
}

void ReactorDispatcher::adopt(Greeted connection) const { server_.adopt(std::move(connection)); }

}  // namespace detail

std::shared_ptr<Dispatcher> Dispatcher::create(runtime::Env& env, std::shared_ptr<ServerGroup> group,
                                               const MethodTable& methods) {
  return std::make_shared<detail::ReactorDispatcher>(env, std::move(group),
                                                     runtime::reactors_of(env).own_index(), methods);
}

}  // namespace claudefs::net
