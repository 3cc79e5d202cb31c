// Serves strip reads and writes on a further reactor: docs/architecture/strip-io.md. The main
// reactor's Handlers admit and commit writes, and judge every read that fails here.
#pragma once

#include "data/detail/holder/handlers.h"
#include "net/dispatcher.h"
#include "store/strip_reader.h"

namespace claudefs::data {

class StripServer {
 public:
  struct Parts {  // this reactor's, except for the last two
    runtime::Env& env;
    net::MethodTable& methods;
    net::Dispatcher& dispatcher;
    Throttle& throttle;
    const store::ShardStore& shards;
    Handlers& main;  // outlives the main reactor's server
  };
  explicit StripServer(Parts parts);

 private:
  using Answer = runtime::Task<Result<net::TypedReply<net::Empty>>>;
  Answer write(ShardWrite message, net::Request request);
  Answer read(ShardRead message, net::Request request);

  const Parts parts_;
  const std::unique_ptr<store::StripReader> reader_;
};

}  // namespace claudefs::data
