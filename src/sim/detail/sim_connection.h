// A reliable stream between two nodes, as the kernels at both ends see it.
#pragma once

#include <deque>
#include <memory>
#include <optional>

#include "sim/detail/sim_executor.h"

namespace claudefs::sim {

// The streams at both ends own it, and so do its events on their way. Side 0 connected, side 1 accepted.
class SimConnection : public std::enable_shared_from_this<SimConnection> {
 public:
  SimConnection(World& world, Node& from, Node& to, std::string from_name, std::string to_name);

  runtime::Task<Result<std::size_t>> read(int side, MutableByteSpan into);
  runtime::Task<Result<void>> write(int side, std::vector<Buffer> pieces);
  void close(int side);
  void move_to(int side, runtime::Executor& executor);
  const std::string& peer_of(int side) const { return ends_[1 - side].name; }
  bool joins(const Node& one, const Node& other) const;

  // Both ends lose the connection, with all data that is under way or not read yet.
  void lose();
  // The machine of `node` has stopped. The other end notices it soon, late, or by its keep-alive.
  void crash_end_of(const Node& node);

 private:
  struct End {
    Node& node;
    std::string name;
    SimExecutor* executor = nullptr;
    std::optional<runtime::Condition> changed;   // for the reader
    std::optional<runtime::Condition> has_room;  // in the window of the other end; for the writer
    std::deque<Buffer> arrived;
    bool peer_closed = false;  // its FIN has arrived
    bool lost = false;
    bool closed = false;          // on this side, or because it crashed
    u64 unread_or_under_way = 0;  // bytes on their way to this end, which fill its sender's window
  };
  struct Segment {
    runtime::Instant at;
    Buffer data;  // empty: FIN
  };
  void send(int side, Buffer data);
  void plan_delivery(int side);
  void deliver(int side);
  void lose_end(int side);
  std::unexpected<Error> closed_error(const End& end) const;

  World& world_;
  End ends_[2];
  std::deque<Segment> under_way_[2];  // by sending side
  bool delivery_planned_[2] = {false, false};
};

}  // namespace claudefs::sim
