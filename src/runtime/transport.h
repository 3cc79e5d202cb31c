// A process's choice between RDMA and TCP for strips, and the outcome: docs/tuning.md#rdma.
#pragma once

#include <atomic>
#include <map>

#include "base/fields.h"
#include "runtime/fabric.h"
#include "runtime/reactors.h"
#include "runtime/thread_lock.h"

namespace claudefs::runtime {

struct TransportOptions {
  std::string mode = "auto";      // auto, rdma or tcp
  std::string provider = "auto";  // of libfabric; open_transport() replaces auto
  bool encrypt = true;            // transfers are unencrypted only if both ends say false
  std::string address;  // a server's IPs on the fabric, with commas; empty: the one that a peer called
  std::vector<std::string> addresses() const;
  static auto fields(auto& self) { return field_list(self.mode, self.provider, self.encrypt, self.address); }
};

// Why a client does not use the paths that it should. It tells each node, for `claudefs status`.
struct UnusedPaths {
  std::string process;  // such as "a mount"; empty: it reports nothing
  std::string rdma;     // empty: in use, or not expected
  bool rdma_requested = false;
  std::string kernel_tls;
  bool any() const { return !process.empty() && !(rdma.empty() && kernel_tls.empty()); }
  static auto fields(auto& self) {
    return field_list(self.process, self.rdma, self.rdma_requested, self.kernel_tls);
  }
};

// A base class of every Network. All reactors use that of the main one, and the others only for `fabric`.
struct Transport {
  TransportOptions options;
  std::unique_ptr<Fabric> fabric;  // null: TCP only
  u64 min_bytes = 64_KiB;          // for less, registration costs more than TCP
  UnusedPaths unused;              // this and the above are set before any client or server exists

  std::atomic<u64> links = 0;
  std::atomic<u64> sent_bytes = 0;
  std::atomic<u64> received_bytes = 0;
  std::atomic<u64> fallbacks = 0;  // calls that began on the fabric and continued over TCP
  std::atomic<u64> failures = 0;   // of links

  mutable ThreadLock lock;  // for the rest
  std::string why_off;      // why there is no fabric, or why the server cannot listen on it
  bool has_listened = false;
  std::string last_failure;
  Instant last_failure_at;
  std::map<const void*, std::string> client_reports;  // on a server, by open connection

  // Counts in `links` while it exists.
  class CountedLink {
   public:
    explicit CountedLink(Transport& transport) : links_(transport.links) { ++links_; }
    CountedLink(const CountedLink&) = delete;
    CountedLink& operator=(const CountedLink&) = delete;
    ~CountedLink() { --links_; }

   private:
    std::atomic<u64>& links_;
  };

  void note_failure(Instant now, std::string cause) {
    const std::lock_guard held(lock);
    ++failures;
    last_failure = std::move(cause);
    last_failure_at = now;
  }
};

inline Transport& transport_of(Env& env) {
  return dynamic_cast<Transport&>(reactors_of(env).at(0)->env().network());
}

// That of the reactor of `env`, on which this is called. Null: TCP only.
inline Fabric* fabric_of(Env& env) {
  const std::unique_ptr<Fabric>& main = transport_of(env).fabric;
  std::unique_ptr<Fabric>& own = dynamic_cast<Transport&>(env.network()).fabric;
  if (main && !own) own = main->for_reactor(reactors_of(env).own().env());
  return main ? own.get() : nullptr;
}

// Probes for a fabric, and logs one line if an expected one is unusable. It may change the environment, so
// call it first thing on a new Reactor.
void open_transport(Env& env, const TransportOptions& options);

}  // namespace claudefs::runtime
