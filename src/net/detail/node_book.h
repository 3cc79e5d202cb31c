// What hellos have told a process about the nodes: their further addresses, and whether one is crowded.
// Any reactor may use it.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "runtime/env.h"
#include "runtime/thread_lock.h"

namespace claudefs::net::detail {

inline constexpr std::size_t kMaxExtraAddresses = 15;

class NodeBook {
 public:
  // Each holder counts as a connection to that address.
  using Address = std::shared_ptr<const std::string>;

  // A node is named by its `main` address.
  void learn(const std::string& main, const std::vector<std::string>& extra);
  // For a new bulk connection: the usable address with the fewest. Null: the node has only one.
  Address take(const std::string& main, runtime::Env& env);
  // The node answers at `main`, which this returns, but not at `failed`. That is left out for a while.
  Address give_up(const std::string& main, const std::string& failed, runtime::Instant now);
  // True if a connection would be better placed at another address than at `used`, which may be null.
  bool has_better(const std::string& main, const Address& used, runtime::Instant now) const;

  void note_crowded(runtime::Instant now) { crowded_until_ = (now + std::chrono::hours(1)).ns; }
  bool is_crowded(runtime::Instant now) const { return now.ns < crowded_until_; }

 private:
  struct Entry {
    Address address;
    runtime::Instant retry_at{INT64_MIN};
  };
  std::atomic<i64> crowded_until_ = INT64_MIN;
  mutable runtime::ThreadLock lock_;
  std::map<std::string, std::vector<Entry>> nodes_;  // the main address comes first
};

}  // namespace claudefs::net::detail
