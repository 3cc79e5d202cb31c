// Sends alerts to one channel. Every server that has the channel runs a notifier, and they take turns.
#pragma once

#include <functional>

#include "cluster/shard_call.h"
#include "events/operations.h"
#include "runtime/backoff.h"
#include "runtime/scope.h"

namespace claudefs::events {

class Notifier {
 public:
  struct Parts {
    runtime::Env& env;  // with the cluster's clock
    cluster::Router& router;
    NodeId self{};
    Channel channel = Channel::webhook;
    std::function<bool()> is_configured;
    std::function<bool(NodeId)> is_up;
    // Must end well within kClaimSeconds.
    std::function<runtime::Task<Result<void>>(std::vector<Event>)> send;
  };
  explicit Notifier(Parts parts);  // works until it is destroyed

  const std::string& error() const { return error_; }  // of the last attempt, while something is unsent

 private:
  runtime::Task<void> run();
  runtime::Task<Result<void>> send_pending();
  runtime::Task<void> report_lost_quorum();
  runtime::Task<bool> attempt(std::vector<Event> batch);

  const Parts parts_;
  ReadChannel::Reply known_;
  u64 sent_below_ = 0;  // the cluster may not know yet
  std::optional<runtime::Instant> unreachable_since_;
  bool has_reported_quorum_ = false;
  std::string error_;
  runtime::Backoff backoff_{std::chrono::seconds(5), std::chrono::minutes(5)};
  runtime::Instant retry_at_{};
  runtime::Scope scope_;
};

}  // namespace claudefs::events
