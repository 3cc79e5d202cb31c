// Reads the history of events.
#pragma once

#include "cluster/shard_call.h"
#include "events/event.h"

namespace claudefs::events {

struct EventFilter {  // what is not set matches all
  i64 since = 0;
  std::string kind;
  Severity severity = Severity::info;  // or worse
  NodeId node{};
  std::string volume;
};

// The last `count` events that match, newest first.
runtime::Task<Result<std::vector<Event>>> read_events(cluster::Router& router, EventFilter filter, u64 count);

}  // namespace claudefs::events
