// A client's reservation of space on the nodes, for bytes that it accepts now and stores later:
// docs/data-path.md#free-space.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "runtime/env.h"
#include "runtime/scope.h"
#include "runtime/sync.h"

namespace claudefs::data {

class Nodes;
struct ReserveSpace;

class SpaceReservation {
 public:
  enum class Outcome : u8 {
    reserved,
    unknown,    // too few nodes answer, or they are of an older release
    contended,  // other writers have reserved what is left
    full,
  };
  using Buffered = std::function<u64()>;  // how many bytes the client has not stored yet

  SpaceReservation(runtime::Env& env, Nodes& nodes, runtime::Scope& scope);

  // True if there is space for all accepted bytes, and for `more`.
  bool covers(u64 more) const;
  // Asks the nodes until it covers `more`. `is_blocked` makes the trash give way.
  runtime::Task<Outcome> extend(u64 more, Buffered buffered, bool is_blocked);
  // How long extend() has failed without a success or a pause.
  runtime::Duration refused_for() const { return last_refusal_ - first_refusal_.value_or(last_refusal_); }
  // A write is accepted. By end_write() its bytes are buffered, stored or dropped.
  void begin_write(u64 bytes, u64 buffered);
  void end_write(u64 bytes) { pending_ -= bytes; }
  // Renews the reservation on `scope` until the client is idle or stops, and then releases it.
  void keep_renewed(runtime::Scope& scope, runtime::Event& stopping, Buffered buffered);

 private:
  struct Grant {
    i64 limit = 0;  // it covers `accepted_` up to here
    runtime::Instant valid_until{};
    bool is_held = false;  // the node may have a reservation
    bool in_flight = false;
    bool is_full = false;
    bool is_contended = false;
    u64 asked_in = 0, refused_in = 0;  // values of `round_`
  };
  struct Demand {
    u64 buffered = 0, more = 0, ahead = 0;
    bool is_blocked = false;
  };
  i64 limit_of(NodeId node) const;
  std::vector<NodeId> preferred_nodes() const;
  runtime::Task<void> ask_all(std::vector<NodeId> nodes, Demand demand, Buffered buffered,
                              runtime::Instant deadline);
  Outcome failure() const;
  void return_surplus(u64 buffered);
  void renew(u64 buffered);
  void release_except(const std::vector<NodeId>& kept);
  void ask(NodeId node, Demand demand);
  runtime::Task<void> send(NodeId node, ReserveSpace request, i64 stored, u64 round);
  runtime::Task<void> renew_while_used(runtime::Event* stopping, Buffered buffered);

  runtime::Env& env_;
  Nodes& nodes_;
  runtime::Scope& scope_;
  std::map<NodeId, Grant> grants_;
  i64 accepted_ = 0;  // all bytes so far
  i64 renew_at_ = 0;  // a value of `accepted_`
  u64 pending_ = 0;   // accepted, and not buffered yet
  u64 ahead_;         // reserved beyond the need, so that writes do not wait
  u64 round_ = 0;     // counts the calls of extend()
  bool is_renewing_ = false;
  runtime::Instant unknown_until_{};
  std::optional<runtime::Instant> first_refusal_;
  runtime::Instant last_refusal_{};
  runtime::Mutex extending_;
  runtime::Condition answered_;
};

}  // namespace claudefs::data
