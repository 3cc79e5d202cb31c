// A node's part of metadata search: it keeps the indexes that fall to it, and answers queries on them.
// docs/architecture/search.md
#pragma once

#include "feed/source.h"
#include "search/query.h"

namespace claudefs::search {

struct ServiceOptions {
  NodeId self{};
  std::string directory;
  bool index_on_demand = false;                   // a query sets index=on
  std::function<Result<void>()> check_directory;  // may names be stored there in plaintext?
};

class Service {
 public:
  static std::unique_ptr<Service> create(runtime::Env& env, ServiceOptions options);
  virtual ~Service() = default;
  virtual void register_methods(net::MethodTable& methods) = 0;  // this must outlive their use
  virtual void start(cluster::Router& router) = 0;
  virtual void stop() = 0;  // before the router ends
};

// The policy `index`. Switching it on also starts the change feed.
Task<Result<void>> set_indexed(feed::Source source, bool on);

// A node runs its own executable with this argument and a directory. main() then calls run_worker().
inline constexpr const char* kWorkerArgument = "--index-worker";
int run_worker(const std::string& job_directory);

}  // namespace claudefs::search
