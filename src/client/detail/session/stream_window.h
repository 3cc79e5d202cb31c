// The bandwidth-delay product of a client's reads or writes: so many bytes must be in flight to keep the
// rate. While the window limits the rate, it grows by the ratio of the assumed delay to the real one.
#pragma once

#include "client/detail/session/session.h"
#include "runtime/reactors.h"

namespace claudefs::client {

class StreamWindow {
 public:
  // `service_time`: a generous bound on the delay without the network.
  StreamWindow(const ClusterSession& session, runtime::Duration service_time)
      : session_(session), service_time_(service_time) {}

  void note(u64 bytes) {
    constexpr int kRoundTrips = 8;
    runtime::Env& env = session_.common().env;
    if (runtime::reactors_of(env).count() == 1) return;  // one core cannot use more than the initial window
    counted_ += bytes;
    const runtime::Instant now = env.now();
    const runtime::Duration delay = service_time_ + kRoundTrips * session_.round_trip();
    if (now - since_ < 2 * delay) return;
    bytes_ = std::exchange(counted_, 0) / static_cast<u64>((now - since_) / delay);
    since_ = now;
  }
  u64 bytes() const { return bytes_; }

 private:
  const ClusterSession& session_;
  runtime::Duration service_time_;
  runtime::Instant since_{};
  u64 counted_ = 0;
  u64 bytes_ = 0;
};

}  // namespace claudefs::client
