// The test service on every reactor of a process.
#pragma once

#include "net/client_reactors.h"
#include "net/dispatcher.h"
#include "net/tests/rpc_fixture.h"
#include "runtime/reactors.h"

namespace claudefs::net::test {

// Each of these returns the reactor that served it. The body is a partition and a sequence number.
enum WhereMethod : u16 { kEverywhere = 30, kRouted, kOnlyMain };

struct ReactorServers {
  struct Part {
    explicit Part(runtime::Env& env) : service(env) {}
    Service service;
    std::vector<int> served;  // sequence numbers
    std::weak_ptr<Channel> caller;
    std::shared_ptr<Dispatcher> dispatcher;
    std::unique_ptr<Server> server;
  };
  static Task<Result<Reply>> where(Part* part, Request request) {
    part->served.push_back(static_cast<int>(request.body.data()[1]));
    part->caller = request.channel;
    co_return Reply{Buffer::adopt(std::to_string(runtime::reactors_of(part->service.env).own_index())),
                    request.payload};
  }

  ReactorServers(runtime::Env& main, Identity identity) : env(main), self(std::move(identity)) {}
  template <class T>
  Task<Result<T>> on(unsigned reactor, Task<Result<T>> task) {
    return runtime::reactors_of(env).at(reactor)->run(env.executor(), std::move(task));
  }
  Task<Result<void>> start(std::string at) {
    address = std::move(at);
    group = co_await make_server_group(env);
    parts.resize(runtime::reactors_of(env).count());
    for (auto index = static_cast<unsigned>(parts.size()); index-- != 0;) co_await on(index, start_part(index));
    address = parts[0]->server->address();
    co_return Result<void>();
  }
  Task<Result<void>> stop() {
    for (unsigned index = 0; index < parts.size(); ++index) co_await on(index, stop_part(index));
    co_return Result<void>();
  }

  runtime::Env& env;
  const Identity self;
  std::string address;
  std::shared_ptr<ServerGroup> group;
  std::vector<std::unique_ptr<Part>> parts;

 private:
  Task<Result<void>> start_part(unsigned index) {
    runtime::Env& own = runtime::reactors_of(env).at(index)->env();
    Part& part = *(parts[index] = std::make_unique<Part>(own));
    MethodTable& methods = part.service.methods;
    methods.add(kEverywhere, std::bind_front(where, &part), Subject::Kind::client);
    methods.add(kRouted, std::bind_front(where, &part));
    if (index == 0) methods.add(kOnlyMain, std::bind_front(where, &part));
    part.dispatcher = Dispatcher::create(own, group, methods);
    part.dispatcher->route(kRouted,
                           [](const Request& request) { return Partition{static_cast<u8>(request.body.data()[0])}; });
    if (index == 0)
      part.server = co_await part.dispatcher->listen(address, self);
    else
      part.server = part.dispatcher->attach(self);
    co_return Result<void>();
  }
  Task<Result<void>> stop_part(unsigned index) {
    co_await parts[index]->server->stop();
    parts[index].reset();
    co_return Result<void>();
  }
};

inline Buffer where_body(int partition, int sequence = 0) {
  return Buffer::adopt(std::vector{static_cast<std::byte>(partition), static_cast<std::byte>(sequence)});
}

// The reactor's number, or the error.
inline Task<std::string> reactor_in(Task<Result<Reply>> call) {
  const Result<Reply> reply = co_await std::move(call);
  co_return reply ? std::string(reply->body.text()) : reply.error().to_string();
}

}  // namespace claudefs::net::test
