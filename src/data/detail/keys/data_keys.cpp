#include "data/data_keys.h"

#include "cluster/ask_shards.h"
#include "data/detail/keys/records.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

Task<Result<KeyEpoch>> rotate_data_key(runtime::Env& env, cluster::Router& router) {
  AddKeyEpoch add;
  env.random().fill_secret(add.secret.bytes);
  const AddKeyEpoch::Reply added = co_await router.call(ShardId{0}, add);
  // A backup cuts all shards at one timestamp. It must have the key if it has a chunk under it.
  for (const runtime::Instant deadline = env.now() + 30s;; co_await env.executor().sleep(200ms)) {
    const auto times = co_await cluster::ask_all_shards(env, router, Reencryption());
    if (std::ranges::all_of(times, [&](const auto& shard) { return shard.second.at > added.at; })) break;
    if (env.now() > deadline)
      co_return fail(
          Errc::busy,
          "timestamps are ahead of the clocks: try again when `claudefs status` no longer says so");
  }
  co_await router.call(ShardId{0}, ActivateKeyEpoch{added.epoch});
  co_return added.epoch;
}

Task<Result<void>> start_reencryption(runtime::Env& env, cluster::Router& router) {
  const GetKeyEpochs ask;
  const GetKeyEpochs::Reply epochs = co_await router.call(ShardId{0}, ask);
  if (epochs.active == 0)
    co_return fail(Errc::not_configured, "there is only one data key: run `claudefs keys rotate` first");
  // When all leases on older epochs have ended, each shard's own clock gives its cutoff.
  co_await env.executor().sleep(kKeyLease + kKeyLease / 10);
  co_await cluster::ask_all_shards(env, router, Reencryption{.wanted = epochs.active});
  co_return Result<void>();
}

Task<Result<DataKeyStatus>> data_key_status(runtime::Env& env, cluster::Router& router) {
  const GetKeyEpochs ask;
  const GetKeyEpochs::Reply epochs = co_await router.call(ShardId{0}, ask);
  DataKeyStatus out{.epoch = epochs.active, .oldest = epochs.active};
  if (out.epoch == 0) co_return out;
  const auto replies = co_await cluster::ask_all_shards(env, router, GetReencryption());
  for (const auto& [shard, reply] : replies) {
    out.oldest = std::min(out.oldest, reply.done);
    if (reply.done >= reply.wanted) continue;
    out.reencrypting = true;
    out.segments_left += reply.segments;
    out.bytes_left += reply.bytes;
    if (out.problem.empty()) out.problem = reply.problem;
  }
  co_return out;
}

}  // namespace claudefs::data
