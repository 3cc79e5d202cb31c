// Sends messages to one reactor of a node, in two lanes, so that small ones (heartbeats, votes, answers) do
// not wait behind entries. Messages that gather in one turn leave as one call, so the heartbeats of all
// groups are one call per interval. A queue above its limit drops its oldest messages, because Raft repeats
// what is still needed.
#pragma once

#include <deque>
#include <string>

#include "net/rpc.h"
#include "raft/detail/host/wire_messages.h"
#include "runtime/scope.h"

namespace claudefs::raft {

class PeerLink {
 public:
  struct Options {
    std::size_t queue_bytes = 16_MiB;
    runtime::Duration timeout{1'000'000'000};
    bool is_heartbeat = false;  // its batches show that this node is alive
  };
  // What each batch says of this node: see RaftMessages.
  struct Sender {
    u64 boot = 0;
    u32 pace = 0;
  };
  // The references must outlive the link and its calls.
  PeerLink(runtime::Scope& scope, net::Client& client, const Sender& sender, Options options)
      : scope_(scope), client_(client), sender_(sender), options_(options) {}
  void queue(Message message);
  // The next flush sends a message even if nothing is queued.
  void beat() { beat_due_ = true; }
  // Sends what is queued, as far as the limit on calls in flight allows; the rest follows when these end.
  void flush();
  u64 dropped() const { return urgent_.dropped + bulk_.dropped; }
  void set_address(const std::string& address) {
    if (address_ != address) address_ = address;
  }

 private:
  struct Lane {
    std::deque<Message> waiting;
    std::size_t bytes = 0;
    std::size_t calls = 0;
    u64 dropped = 0;
  };
  void flush_lane(Lane& lane);
  void send_beat();
  RaftMessages batch() const { return {{}, options_.is_heartbeat ? sender_.boot : 0, sender_.pace}; }
  bool wants_answer(const RaftMessages& batch, std::size_t bytes);
  runtime::Task<void> call(Lane& lane, RaftMessages batch, bool answered);

  runtime::Scope& scope_;
  net::Client& client_;
  std::string address_;
  const Sender& sender_;
  const Options options_;
  Lane urgent_, bulk_;
  bool beat_due_ = false;
  u32 unanswered_ = 0;
};

}  // namespace claudefs::raft
