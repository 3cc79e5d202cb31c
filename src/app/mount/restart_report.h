// A mount tells the cluster that its process has died, and a node records that as an event:
// docs/formats/activity.md#restarts.
#pragma once

#include "cluster/shard_call.h"
#include "events/event.h"

namespace claudefs::app {

struct RestartReport {  // fields are only ever appended
  std::string name;     // HOST:DIRECTORY
  std::string volume;
  u64 restarts = 0;
  u32 pid = 0;  // of the successor
  u64 pause_ms = 0;
  bool has_ended = false;  // the successor only commits the pending changes
  static auto fields(auto& self) {
    return field_list(self.name, self.volume, self.restarts, self.pid, self.pause_ms, self.has_ended);
  }
};

// The mount's side. Retries until a node has answered for good. The references outlive it.
runtime::Task<void> report_restart(runtime::Env& env, net::Client& rpc, const cluster::Router& router,
                                   RestartReport report);

// The node words the event, and names the sender by its certificate.
events::Topic restart_topic(const RestartReport& report, const net::Subject& sender);
// False for a repeated report, and for a sender whose reports would push other events out of the history.
bool is_worth_recording(const events::Topic& topic, const std::vector<events::Event>& newest, i64 now);

// The node's side. It must outlive the use of its methods.
class RestartRecorder {
 public:
  void register_methods(net::MethodTable& methods);  // after the ActivityTable
  // `env` has the cluster's clock. Until this call, reports are refused.
  void start(runtime::Env& env, cluster::Router& router) { env_ = &env, router_ = &router; }

 private:
  runtime::Task<Result<net::Reply>> answer(net::Request request);
  runtime::Task<Result<void>> record(events::Topic topic);

  runtime::Env* env_ = nullptr;
  cluster::Router* router_ = nullptr;
};

}  // namespace claudefs::app
