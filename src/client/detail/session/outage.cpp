#include "client/detail/session/outage.h"

#include "base/log.h"

namespace claudefs::client {

Outage::Watch::Watch(Outage& of, ShardId shard) : of_(of), shard_(shard), number_(of.next_number_++) {
  of_.calls_.emplace(number_, Call{shard, of_.env_.now()});
}

// The outage goes on if another shard still does not answer.
void Outage::Watch::answered() {
  of_.calls_.erase(number_);
  if (!of_.under_way() || of_.overdue() != nullptr) return;
  const auto seconds = (of_.env_.now() - of_.since_).count() / 1'000'000'000;
  of_.since_ = runtime::Instant::never();
  log::info("client", "cluster reachable again", {log::kv("after_seconds", seconds)});
}

const Outage::Call* Outage::overdue() const {
  for (const auto& [number, call] : calls_) {
    if (env_.now() - call.started < after_) return nullptr;
    if (!hears_(call.shard)) return &call;
  }
  return nullptr;
}

void Outage::check() {
  if (const Call* call = overdue()) begin(call->shard, "no answer yet");
}

void Outage::begin(ShardId shard, std::string_view why) {
  if (under_way() || hears_(shard)) return;
  since_ = env_.now();
  log::warn("client", "cluster unreachable: operations wait until it answers again",
            {log::kv("shard", shard), log::kv("why", why)});
}

}  // namespace claudefs::client
