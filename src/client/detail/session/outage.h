// Logs one line when the cluster stops answering and one when it answers again.
#pragma once

#include <functional>
#include <map>

#include "base/ids.h"
#include "runtime/env.h"

namespace claudefs::client {

class Outage {
 public:
  // `hears` says whether a shard's leader answers keep-alives. Then a slow call is no outage: it may wait for
  // another client.
  using Hears = std::function<bool(ShardId)>;
  Outage(runtime::Env& env, runtime::Duration after, Hears hears)
      : env_(env), after_(after), hears_(std::move(hears)) {}

  // Watches one call.
  class [[nodiscard]] Watch {
   public:
    Watch(Outage& of, ShardId shard);
    ~Watch() { of_.calls_.erase(number_); }
    Watch(const Watch&) = delete;
    Watch& operator=(const Watch&) = delete;
    void answered();
    void gave_up(const Error& error) { of_.begin(shard_, error.text); }

   private:
    Outage& of_;
    ShardId shard_;
    u64 number_;
  };
  // Looks for calls that take too long. To be called about once a second.
  void check();
  bool under_way() const { return since_ != runtime::Instant::never(); }

 private:
  struct Call {
    ShardId shard;
    runtime::Instant started;
  };
  // The oldest call to a silent shard that has waited too long, or null.
  const Call* overdue() const;
  void begin(ShardId shard, std::string_view why);

  runtime::Env& env_;
  runtime::Duration after_;
  Hears hears_;
  std::map<u64, Call> calls_;  // in order of their start
  u64 next_number_ = 0;
  runtime::Instant since_ = runtime::Instant::never();
};

}  // namespace claudefs::client
