// The part of the Service that slows or refuses requests while a replica's device is short of space.
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/service/service.h"
#include "meta/steps.h"

namespace claudefs::meta {

Result<Buffer> Service::limit_growth(const cluster::ShardRequest& request) {
  TRY_ASSIGN(const LimitGrowth limit, wire::decode<LimitGrowth>(request.body));
  const LedPtr led = leases_.led(request.shard);
  if (led == nullptr) return fail(Errc::not_leader, "the shard has another leader");
  return wire::encode(led->growth.hear(limit, parts_.raft.status(request.shard).voters, parts_.env.now()));
}

runtime::Duration Service::growth_delay(const cluster::ShardRequest& request) {
  const LedPtr led = leases_.led(request.shard);
  if (led == nullptr || !led->growth.applies(parts_.env.now())) return {};
  return led->growth.delay_for(growth_of(request.kind, request.body), parts_.env.now());
}

// Programs were told that steps and buffered writes have succeeded, so those take from the device's reserve.
std::optional<Error> Service::space_refusal(const cluster::ShardRequest& request) const {
  const LedPtr led = leases_.led(request.shard);
  if (led == nullptr || !led->growth.is_full(parts_.env.now()) || growth_of(request.kind, request.body) == 0)
    return std::nullopt;
  bool is_answered = request.kind == ApplySteps::kKind || request.kind == PrepareSteps::kKind;
  if (request.kind == CommitWrite::kKind) {
    const InodeId file = wire::decode<CommitWrite>(request.body).value_or(CommitWrite()).inode;
    is_answered = led->table.holds_more(file, request.id.session, LeaseMode::read);
  }
  if (is_answered && !CFS_MUTANT(meta_full_device_refuses_buffered)) return std::nullopt;
  return led->growth.refusal();
}

// A former leader may have accepted an earlier copy of the request.
runtime::Task<Result<Buffer>> Service::refuse(ShardId shard, cluster::RequestId id, Error why) {
  co_await barrier(shard);
  std::optional<Outcome> before = id.sequence != 0 ? machine(shard)->recorded(id) : std::nullopt;
  if (before && before->code == Errc::ok) co_return std::move(before->body);
  CFS_PROBE(meta_device_full, "a request is refused, because a metadata device is full");
  co_return fail(std::move(why));
}

}  // namespace claudefs::meta
