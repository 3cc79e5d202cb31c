// What lets a client keep its session alive only where it has state: docs/architecture/leases.md#keep-alives.
#pragma once

#include "meta/lease_operations.h"
#include "meta/levels.h"

namespace claudefs::meta {

// An older client reads it as a KeepAliveReply. The added fields cover quiescent shards too.
struct RoutedKeepAliveReply : KeepAliveReply {
  std::vector<ShardId> led;       // by this node, sorted
  bool monitors_session = false;  // in one of these
  static auto fields(auto& self) {
    return join_fields(KeepAliveReply::fields(self), field_list(self.led, self.monitors_session));
  }
};
struct RoutedKeepAlive : KeepAlive {
  using Reply = RoutedKeepAliveReply;
};

// The sender holds no lease in the shard, and attaches again before it uses it. The request needs a sequence
// number, or a late copy would undo that attach. not_empty: the session has locks or quota there
struct DetachSession {
  static constexpr u16 kKind = 0x0061;
  using Reply = Nothing;
  static auto fields(auto&) { return field_list(); }
};

}  // namespace claudefs::meta
