// The time of the servers. All times that this client puts on files come from here. Its own clock may be
// wrong, and then a file would look older than the files that it was made from.
#pragma once

#include <map>
#include <set>

#include "meta/types.h"
#include "runtime/env.h"

namespace claudefs::client {

class ServerClock {
 public:
  explicit ServerClock(runtime::Env& env) : env_(env) {}

  // `node` has just answered, and its clock showed `ns` since 1970. 0: an older release that does not send
  // its time.
  void heard(NodeId node, u64 ns);
  // The servers have shown a change with that time, so later stamps must be later.
  void saw(meta::Time changed);

  bool has_heard() const { return has_heard_; }
  // Every node that answers knows `TimedWrite::changed`. An older one would stamp the write itself, and its
  // copy of the metadata would then differ from the others'.
  bool is_taken_by_all() const { return older_.empty(); }
  meta::Time now() const;
  // The time for a change that is made now, later than every stamp before it.
  meta::Time stamp();

 private:
  // The node's time minus ours. The true difference is a little larger, because the answer took time to
  // arrive.
  struct Offset {
    i64 ns = 0;
    runtime::Instant at{};
  };
  i64 now_ns() const;
  void take_median();

  runtime::Env& env_;
  std::map<NodeId, Offset> offsets_;
  std::set<NodeId> older_;  // they do not say their time
  i64 offset_ = 0;          // their median: one node with a wrong clock changes nothing
  i64 last_ = 0;            // stamp, or time seen
  bool has_heard_ = false;
};

}  // namespace claudefs::client
