#include "data/detail/segments/shard_writer.h"

#include "base/mutant.h"
#include "data/detail/index/placement.h"
#include "data/messages.h"
#include "runtime/compute.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr i64 kTimeoutGrowsBy = 3;  // at most, so that a writer has time for another attempt

Task<Result<std::vector<Buffer>>> encode_segment(runtime::Env& env, Layout layout, std::vector<Buffer> pieces,
                                                 Buffer padded) {
  struct Work {
    codec::ErasureCode code;
    std::vector<Buffer> pieces;
    Buffer padded;
    std::vector<Buffer> shards;
  };
  auto work = std::make_shared<Work>(
      Work{co_await codec::ErasureCode::create(layout.data_shards, layout.parity_shards),
           std::move(pieces),
           std::move(padded),
           {}});
  u64 bytes = 0;
  for (const Buffer& piece : work->pieces) bytes += piece.size();
  CFS_CHECK(work->padded.empty() || work->padded.size() == bytes + codec::kSegmentPadding);
  co_await runtime::compute(env, 1, bytes, [work](std::size_t) {
    work->shards =
        work->padded.empty() ? work->code.encode(work->pieces) : work->code.encode_padded(work->padded);
  });
  co_return std::move(work->shards);
}

static Task<Result<void>> write_shard(Nodes& nodes, NodeId node, store::ShardKey key, Buffer shard,
                                      runtime::Duration timeout, bool encrypted,
                                      std::shared_ptr<TransferWindow> window) {
  const u64 bytes = shard.size();
  std::optional<TransferWindow::Slot> slot;
  if (window != nullptr) slot.emplace(co_await TransferWindow::enter(window, bytes));
  timeout *= std::clamp<i64>(static_cast<i64>(bytes / kSmallSegmentMax), 1, kTimeoutGrowsBy);
  ShardWrite message;
  message.key = key;
  message.writer = nodes.writer();
  co_await nodes.call(node, message, timeout, std::move(shard),
                      encrypted ? net::Protection::mac : net::Protection::tls);
  if (window != nullptr) window->note_arrived(bytes);
  co_return Result<void>();
}

Task<std::vector<ShardFailure>> write_shards(runtime::Env& env, Nodes& nodes, ShardTarget target,
                                             std::vector<Buffer> shards, runtime::Duration timeout,
                                             std::shared_ptr<TransferWindow> window) {
  CFS_CHECK(shards.size() == target.nodes.size());
  std::vector<Task<Result<void>>> writes;
  std::vector<NodeId> to;
  for (std::size_t i = 0; i < shards.size(); ++i) {
    if (target.nodes[i] == NodeId{}) continue;
    const store::ShardKey key{target.segment, static_cast<u8>(i), target.generation};
    to.push_back(target.nodes[i]);
    writes.push_back(
        write_shard(nodes, to.back(), key, std::move(shards[i]), timeout, target.encrypted, window));
  }
  std::vector<Result<void>> results = co_await runtime::join_all(env.executor(), std::move(writes));
  std::vector<ShardFailure> failures;
  for (std::size_t i = 0; i < results.size(); ++i)
    if (!results[i] && !CFS_MUTANT(data_seal_loses_a_shard))
      failures.push_back({to[i], std::move(results[i].error())});
  co_return failures;
}

static Task<void> remove_from(Nodes& nodes, NodeId node, ShardRemove message) {
  (void)co_await nodes.call(node, std::move(message), 5s).result();
}

void list_shards(const SegmentRecord& record, std::vector<HeldShard>& out) {
  for (std::size_t i = 0; i < record.nodes.size(); ++i) out.push_back({record.nodes[i], record.key_of(i)});
}
void list_shards(const ShardTarget& target, std::vector<HeldShard>& out) {
  for (std::size_t i = 0; i < target.nodes.size(); ++i)
    if (target.nodes[i] != NodeId{})
      out.push_back({target.nodes[i], {target.segment, static_cast<u8>(i), target.generation}});
}

Task<void> remove_shards(runtime::Env& env, Nodes& nodes, std::vector<HeldShard> shards) {
  std::map<NodeId, ShardRemove> messages;
  for (const HeldShard& shard : shards) messages[shard.node].keys.push_back(shard.key);
  std::vector<Task<void>> removals;
  for (auto& [node, message] : messages)
    if (nodes.usable(node)) removals.push_back(remove_from(nodes, node, std::move(message)));
  co_await runtime::join_all(env.executor(), std::move(removals));
}

}  // namespace claudefs::data
