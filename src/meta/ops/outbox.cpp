#include "meta/detail/outbox.h"
#include "meta/detail/keys.h"
#include "meta/detail/records.h"
#include "meta/detail/restoring.h"
#include "meta/ops/prepared_steps.h"
#include "meta/outbox_status.h"
#include "meta/shard_service.h"

namespace claudefs::meta {
namespace {

// Keeps a transaction's decision until every participant has heard of it.
void heard(ApplyContext& context, const CommandEntry& message) {
  if (message.kind != CommitTransaction::kKind) return;
  const Result<CommitTransaction> commit = wire::decode<CommitTransaction>(message.body);
  CFS_CHECK(commit.has_value());
  const std::string key = txn_key(Table::decision, commit->txn);
  std::optional<DecisionRecord> decision = context.load<DecisionRecord>(key);
  if (!decision) return;
  if (decision->unheard > 1) {
    --decision->unheard;
    context.store(key, *decision);
  } else {
    context.remove(key);
  }
}

Result<Nothing> apply_outbox_ack(ApplyContext& context, const OutboxAck& op) {
  std::map<ShardId, u64> through;
  for (const OutboxAck::Delivered& delivered : op.delivered)
    through[delivered.to] = std::max(through[delivered.to], delivered.through);
  std::vector<std::pair<std::string, CommandEntry>> gone;
  // Mostly the whole table has been delivered, so one scan over it is enough. Stop at the first message that
  // has not arrived: there may be many behind it.
  const std::string table = key_of_table(Table::outbox);
  for (auto at = through.begin(); at != through.end();) {
    bool skips = false;
    context.scan(table, outbox_key(at->first), [&](std::string_view key, std::string_view value) {
      const ShardId to{static_cast<u16>(number_in(key, 1, 2))};
      at = through.lower_bound(to);
      if (at == through.end()) return false;
      const bool arrived = at->first == to && number_in(key, 3) <= at->second;
      if (!arrived) {
        skips = true;
        if (at->first == to) ++at;
        return false;
      }
      Result<CommandEntry> message = wire::decode<CommandEntry>(as_bytes(value));
      CFS_CHECK(message.has_value());
      gone.emplace_back(std::string(key), std::move(*message));
      return true;
    });
    if (!skips) break;
  }
  for (auto& [key, message] : gone) {
    heard(context, message);
    context.remove(std::move(key));
  }
  return Nothing{};
}

OutboxStatusReply read_outbox_status(const ReadContext& context, Hlc clock) {
  OutboxStatusReply reply{clock, clock};
  // The messages for one destination are in the order of their stamps, so the first one is the oldest.
  const auto all = [](ShardId) { return u64{0}; };
  for_each_destination(context, all, [&](ShardId, std::string_view value) {
    const Result<CommandEntry> message = wire::decode<CommandEntry>(as_bytes(value));
    CFS_CHECK(message.has_value());
    reply.delivered = std::min(reply.delivered, Hlc{message->hlc.value - 1});
  });
  reply.delivered = promises_kept_until(context, reply.delivered);
  return reply;
}

Result<OutboxStatusReply> apply_outbox_status(ApplyContext& context, const OutboxStatus&) {
  return read_outbox_status(context, context.hlc());
}

runtime::Task<Result<Buffer>> get_outbox_status(ShardService* service, ShardId shard, Buffer body) {
  const GetOutboxStatus op = co_await wire::decode<GetOutboxStatus>(body);
  co_await service->barrier(shard);
  ShardMachine::Reads reads = [](const ReadContext& state) {
    (void)state.get(restoring_key());
    (void)read_outbox_status(state, Hlc{});
  };
  co_await service->machine(shard)->warm_if_cold(std::move(reads));
  const ShardMachine* const machine = service->machine(shard);
  if (machine != nullptr && machine->last_hlc() >= op.at_least) {
    if (machine->reader().get(restoring_key())) co_return fail(being_restored());  // its outbox is incomplete
    co_return wire::encode(read_outbox_status(machine->reader(), machine->last_hlc()));
  }
  co_return wire::encode(co_await service->propose_op(shard, OutboxStatus()));
}

}  // namespace

void serve_outbox_status(ShardService& service) {
  service.add_procedure(GetOutboxStatus::kKind, [&service](ShardId shard, cluster::RequestId, Buffer body) {
    return get_outbox_status(&service, shard, std::move(body));
  });
}

void register_outbox(OperationTable& table) {
  table.command<OutboxAck>(apply_outbox_ack, claims_nothing);
  table.command<OutboxStatus>(apply_outbox_status, claims_nothing);
}

}  // namespace claudefs::meta
