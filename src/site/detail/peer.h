// One pair of a volume: its connection and both directions.
#pragma once

#include "site/admin.h"
#include "site/detail/point_keeper.h"
#include "site/detail/sender.h"

namespace claudefs::site {

class Peer {
 public:
  Peer(Replica& replica, u64 link, Pair pair);
  ~Peer() {
    replica_.pairs.erase(state_.link);
    state_.remote.link.reset();
  }
  void configure(Pair pair);
  bool is_restored() const { return state_.pair.birth != 0 && state_.pair.birth != replica_.node.birth(); }
  void accept(StreamPtr stream) { scope_.spawn(attend(std::move(stream))); }
  // These may outlive the peer.
  Task<Result<Buffer>> ask(AskSite request);
  Task<Result<Buffer>> refresh();  // returns the other site's reply to GetBacklog

  void describe(PairStatus& status) const;
  const Cursor& sent() const { return state_.cursors.sent; }

 private:
  using Answer = std::shared_ptr<runtime::Promised<Result<Buffer>>>;
  Task<void> run();
  Task<void> keep_dialling();
  Task<void> keep_alive();
  Task<void> attend(StreamPtr stream);
  Task<Result<void>> connect(StreamPtr stream);
  Task<Result<void>> maintain();
  Task<Result<Buffer>> measure();
  Task<Result<net::Reply>> serve(net::Request request);
  Task<Result<Buffer>> in_scope(Task<Result<Buffer>> work, runtime::Duration timeout);
  ObjectId cursors_id() const { return {2, state_.link}; }

  Replica& replica_;
  net::MethodTable methods_;
  PairState state_;
  Sender sender_{replica_, state_};
  Receiver receiver_{replica_, state_};
  PointKeeper points_{replica_, state_, receiver_};
  std::optional<PairState::Cursors> stored_;
  Progress outgoing_;

  std::string why_disconnected_ = "it has not connected; see `claudefs site status` there";
  runtime::Scope scope_;
};

}  // namespace claudefs::site
