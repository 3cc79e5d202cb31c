// The part of the Service that slows or refuses requests while a replica's device is short of space.
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/commands.h"
#include "meta/detail/keys.h"
#include "meta/detail/records.h"
#include "meta/retention.h"
#include "meta/service/service.h"
#include "meta/session_volume.h"
#include "meta/steps.h"
#include "meta/volume_policies.h"
#include "meta/volumes.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kRecordUpgradeBytes =
    64;  // an S3 record of an older release gains fields when it is rewritten

// Withdrawing access, or placing and releasing a hold, sets an attribute but adds next to nothing.
bool is_xattr_exempt(ShardMachine& machine, const SetXattr& op) {
  if (op.name == kRetentionXattr) return true;
  const Result<Buffer> reply = machine.query(GetXattr::kKind, wire::encode(GetXattr{op.inode, op.name, {}}));
  if (!reply) return false;
  const std::size_t stored = wire::decode<XattrReply>(*reply).value_or(XattrReply()).value.size();
  return op.value.size() <= stored + (op.if_value ? kRecordUpgradeBytes : 0);
}

VolumeId volume_grown_by(const cluster::ShardRequest& request) {
  if (request.kind != Prepare::kKind) return volume_of(request.id.session);
  const Prepare prepare = wire::decode<Prepare>(request.body).value_or(Prepare());
  for (const Part& part : prepare.parts)
    if (const auto* make = std::get_if<MakeInode>(&part)) return make->born.inode.volume;
  return {};
}

// A gateway makes small files in its catalog to change a bucket's settings, and to lock an object that it
// deletes.
runtime::Task<bool> is_exempt_from_refusal(Service* service, cluster::ShardRequest request) {
  if (request.kind == SetXattr::kKind)
    co_return is_xattr_exempt(*service->machine(request.shard),
                              wire::decode<SetXattr>(request.body).value_or(SetXattr()));
  const VolumeId volume = volume_grown_by(request);
  if (volume == VolumeId{} || volume == kDefaultVolume || request.kind == GrantInodes::kKind) co_return false;
  const Buffer find = wire::encode(FindVolume{std::string(kS3CatalogVolume)});
  const Result<Buffer> catalog = co_await service->call(ShardId{0}, FindVolume::kKind, find).result();
  co_return catalog&& wire::decode<Volume>(*catalog).value_or(Volume()).id == volume;
}

}  // namespace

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

runtime::Task<Result<Buffer>> Service::refuse_unless_exempt(cluster::ShardRequest request, DecodedPtr decoded,
                                                            Error why) {
  co_await barrier(request.shard);
  const bool is_exempt = co_await is_exempt_from_refusal(this, request);
  if (is_exempt) co_return co_await dispatch(request, decoded).result();
  // A former leader may have accepted an earlier copy of the request.
  std::optional<Outcome> before =
      request.id.sequence != 0 ? machine(request.shard)->recorded(request.id) : std::nullopt;
  if (before && before->code == Errc::ok) co_return std::move(before->body);
  // Its leases went with the session. A client that hears this replays what it had buffered under them.
  const auto session = machine(request.shard)->reader().load<SessionRecord>(session_key(request.id.session));
  if (session && session->fenced)
    co_return fail(Errc::fenced, fmt::format("session {} has expired; open a new one", request.id.session));
  CFS_PROBE(meta_device_full, "a request is refused, because a metadata device is full");
  co_return fail(std::move(why));
}

}  // namespace claudefs::meta
