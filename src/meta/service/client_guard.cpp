#include "meta/service/client_guard.h"
#include "meta/shared_directory.h"

#include <fmt/format.h>

#include "base/mutant.h"
#include "meta/allowance.h"
#include "meta/expiries.h"
#include "meta/get_files.h"
#include "meta/lease_operations.h"
#include "meta/lock_holder.h"
#include "meta/lock_messages.h"
#include "meta/nfs_locks.h"
#include "meta/quota.h"
#include "meta/removed_quotas.h"
#include "meta/replica.h"
#include "meta/retention.h"
#include "meta/rights.h"
#include "meta/session_volume.h"
#include "meta/snapshots.h"
#include "meta/steps.h"
#include "meta/tier.h"
#include "meta/timed_write.h"
#include "meta/trash.h"
#include "meta/unused_files.h"
#include "meta/volumes.h"

namespace claudefs::meta {
namespace {

// These name a session twice, and both must be the same.
template <class Op>
Result<void> check_named(const cluster::ShardRequest& request) {
  if (request.kind != Op::kKind) return {};
  TRY_ASSIGN(const Op op, wire::decode<Op>(request.body));
  if (op.session == request.id.session) return {};
  return fail(Errc::access_denied, "a client may speak for its own session only");
}

Error not_for(const Rights& rights) {
  return {Errc::access_denied,
          fmt::format(
              "client {} may use files, and not administer the cluster: do that on a machine that has the "
              "cluster's own file",
              rights.name)};
}

Result<void> open_within(const Rights& rights, cluster::ShardRequest& request) {
  TRY_ASSIGN(OpenSession op, wire::decode<OpenSession>(request.body));
  if (op.volume == VolumeId{} && !rights.volumes.empty()) return fail(not_for(rights));
  if (!rights.may_mount(op.volume))
    return fail(Errc::access_denied, fmt::format("client {} may not mount this volume", rights.name));
  if (op.squash_root || !rights.squash_root) return {};
  op.squash_root = true;
  request.body = wire::encode(op);
  return {};
}

Result<void> check_callers(const Rights& rights, const OperationTable& table,
                           const cluster::ShardRequest& request) {
  TRY_ASSIGN(const std::shared_ptr<const DecodedRequest> decoded, table.decode(request.kind, request.body));
  if (decoded == nullptr) return {};
  for (const Caller* caller : decoded->callers())
    if (!rights.may_speak_for(caller->uid) && !(caller->uid == 0 && is_squashed(request.id.session)))
      return fail(Errc::access_denied,
                  fmt::format("client {} may not speak for user {}", rights.name, caller->uid));
  return {};
}

template <class Op>
Result<void> check_snapshot_volume(const Rights& rights, const cluster::ShardRequest& request) {
  if (request.kind != Op::kKind) return {};
  TRY_ASSIGN(const Op op, wire::decode<Op>(request.body));
  if (rights.may_mount(op.ref.volume)) return {};
  return fail(Errc::access_denied, fmt::format("client {} may not use this volume", rights.name));
}

Result<void> check_queue_read(const Rights& rights, const cluster::ShardRequest& request) {
  TRY_ASSIGN(const ReadQueue op, wire::decode<ReadQueue>(request.body));
  if (op.after == ReadQueue::kAfterAll && rights.may_mount(op.volume)) return {};
  return fail(not_for(rights));
}

Result<void> check_unrecorded_reads(const Rights& rights, const cluster::ShardRequest& request) {
  TRY_ASSIGN(const NoteUnrecordedReads op, wire::decode<NoteUnrecordedReads>(request.body));
  if (rights.may_mount(op.volume)) return {};
  return fail(not_for(rights));
}

Result<void> check_quota_subject(const Rights& rights, const cluster::ShardRequest& request) {
  if (request.kind != QuotaState::kKind) return {};
  const QuotaSubject subject = wire::decode<QuotaState>(request.body).value_or(QuotaState()).subject;
  if (subject == QuotaSubject() || rights.may_mount(subject.volume)) return {};
  return fail(Errc::access_denied, fmt::format("client {} may see only its volumes' quotas", rights.name));
}

// It comes without a session, so nothing else holds it to the client's users and volumes.
Result<void> confine_quota_restore(const Rights& rights, cluster::ShardRequest& request) {
  TRY_ASSIGN(RestoreQuota op, wire::decode<RestoreQuota>(request.body));
  if (!rights.may_mount(op.original.volume))
    return fail(Errc::access_denied, fmt::format("client {} may not use this volume", rights.name));
  if (rights.squash_root) squash(op.caller);
  if (!rights.may_speak_for(op.caller.uid)) op.caller = Caller{kNobody, kNobody, {}};
  request.body = wire::encode(op);
  return {};
}

Result<void> confine_expiry_report(const net::Subject& from, cluster::ShardRequest& request) {
  TRY_ASSIGN(ReportExpiries op, wire::decode<ReportExpiries>(request.body));
  if (from.client == 0)
    return fail(Errc::access_denied, "only an enrolled client has a certificate to report");
  op.client = from.client;
  request.body = wire::encode(op);
  return {};
}

// These name no inode, so nothing else holds them to the client's users and volumes.
template <class Op>
Result<void> confine_trash(const Rights& rights, cluster::ShardRequest& request) {
  if (request.kind != Op::kKind) return {};
  TRY_ASSIGN(Op op, wire::decode<Op>(request.body));
  squash_in(request.id.session, op.caller);
  if (!rights.may_speak_for(op.caller.uid)) op.caller = Caller{kNobody, kNobody, {}};
  if (!rights.volumes.empty()) op.volume = volume_of(request.id.session);
  request.body = wire::encode(op);
  return {};
}

// The name is volume-ID.NAME, and a tenant cannot choose another: docs/security.md.
bool may_be_of_tenant(std::string_view client) {
  constexpr std::string_view kPrefix = "volume-";
  const std::size_t end = client.find_first_not_of("0123456789", kPrefix.size());
  return client.starts_with(kPrefix) && end != client.npos && end > kPrefix.size() && client[end] == '.';
}

// A tenant can enroll a client with root, also before retention is turned on.
Result<void> check_keeps_retention(const Rights& rights, const cluster::ShardRequest& request) {
  if (request.kind != SetXattr::kKind || !may_be_of_tenant(rights.name)) return {};
  TRY_ASSIGN(const SetXattr op, wire::decode<SetXattr>(request.body));
  if (op.name != kRetentionXattr) return {};
  TRY_ASSIGN(const RetentionChange change, wire::decode<RetentionChange>(op.value));
  if (!change.may_weaken() && !change.movable) return {};
  return fail(Errc::not_permitted, fmt::format("client {} may not weaken retention", rights.name));
}

}  // namespace

Result<void> check_rights(const net::Subject& from, const OperationTable& table,
                          cluster::ShardRequest& request) {
  if (request.kind == OpenTier::kKind && from.kind == net::Subject::Kind::admin)
    return fail(Errc::access_denied, "only nodes get the credentials of the object store");
  if (from.knows_secret()) return {};
  TRY_ASSIGN(const Rights rights, parse_rights(from.rights));
  const ClientUse use = table.use_by_clients(request.kind);
  if (use == ClientUse::nothing) return fail(not_for(rights));
  if (use == ClientUse::change && rights.read_only && !CFS_MUTANT(meta_reader_writes))
    return fail(Errc::read_only, fmt::format("client {} may only read", rights.name));
  if (request.kind == OpenSession::kKind) return open_within(rights, request);
  if (request.kind == ReportExpiries::kKind) return confine_expiry_report(from, request);
  if (request.kind == ReadQueue::kKind) return check_queue_read(rights, request);
  if (request.kind == NoteUnrecordedReads::kKind) return check_unrecorded_reads(rights, request);
  if (request.kind == NameLockHolder::kKind && !rights.may_mount(volume_of(request.id.session)))
    return fail(Errc::access_denied, fmt::format("client {} may not use this volume", rights.name));
  if (request.kind == RestoreQuota::kKind) return confine_quota_restore(rights, request);
  if (request.kind == ListVolumes::kKind && !rights.volumes.empty())
    return fail(Errc::access_denied,
                fmt::format("client {} may not see which volumes there are", rights.name));
  // The data plane names content by its hash, and not by volumes.
  const bool is_of_data_plane = request.kind >= kFirstDataKind && request.kind != KeepLockPlaces::kKind;
  if (use == ClientUse::open || is_of_data_plane) return {};
  const SessionId session = request.id.session;
  if (!rights.volumes.empty() && !rights.may_mount(volume_of(session)) &&
      !CFS_MUTANT(meta_client_leaves_volume))
    return fail(Errc::access_denied, fmt::format("client {} may not use this volume", rights.name));
  if (rights.squash_root && !is_squashed(session))
    return fail(Errc::access_denied, fmt::format("the root of client {} is nobody", rights.name));
  TRY(check_named<AttachSession>(request));
  TRY(check_named<FenceSession>(request));
  TRY(check_named<ReclaimLeases>(request));
  TRY(check_named<HoldOpen>(request));
  TRY(check_snapshot_volume<FindSnapshot>(rights, request));
  TRY(check_snapshot_volume<ListSnapshots>(rights, request));
  TRY(check_snapshot_volume<ReadSnapshot>(rights, request));
  TRY(check_quota_subject(rights, request));
  TRY(check_keeps_retention(rights, request));
  TRY(confine_trash<ListTrash>(rights, request));
  TRY(confine_trash<EmptyTrash>(rights, request));
  return rights.uids.empty() ? Result<void>() : check_callers(rights, table, request);
}

void hide_other_volumes(const net::Subject& from, u16 kind, cluster::ShardReply& reply) {
  if (kind != FindVolume::kKind || from.knows_secret()) return;
  const Rights rights = parse_rights(from.rights).value_or(Rights());
  if (reply.code == Errc::not_found && !rights.volumes.empty())
    reply.text = "there is no volume of this name: ask the cluster's administrator";
  if (reply.code != Errc::ok) return;
  // The ID stays, so that the refusal of the mount can name the volumes that are allowed.
  if (const Result<Volume> found = wire::decode<Volume>(reply.body); found && !rights.may_mount(found->id))
    reply.body = wire::encode(Volume{.id = found->id, .name = found->name});
}

void open_to_clients(OperationTable& table) {
  table.open_to_clients(ClientUse::open, {OpenSession::kKind, FindVolume::kKind, ListVolumes::kKind,
                                          ShardUsage::kKind, ReadQueue::kKind, ReportExpiries::kKind});
  table.open_to_clients(ClientUse::read, {NameLockHolder::kKind});
  // NoteAccessed sets only times, and never back.
  table.open_to_clients(
      ClientUse::read,
      {Lookup::kKind,       GetAttributes::kKind, ReadDirectory::kKind, ReadFragments::kKind,
       GetExtents::kKind,   GetXattr::kKind,      ListXattrs::kKind,    HoldOpen::kKind,
       NoteAccessed::kKind, AttachSession::kKind, FenceSession::kKind,  ReclaimLeases::kKind,
       SetLock::kKind,      TestLock::kKind,      WaitForLock::kKind,   AcquireLease::kKind,
       QuotaState::kKind,   GetFiles::kKind,      CheckShare::kKind,    KeepLockPlaces::kKind});
  table.open_to_clients(
      ClientUse::change,
      {Create::kKind,          CreateUnnamed::kKind,   MakeDirectory::kKind, Unlink::kKind,
       RemoveDirectory::kKind, Rename::kKind,          Link::kKind,          SetAttributes::kKind,
       SetXattr::kKind,        RemoveXattr::kKind,     TimedWrite::kKind,    ApplySteps::kKind,
       GrantInodes::kKind,     AcquireFree::kKind,     AcquireRanges::kKind, ReserveQuota::kKind,
       TakeAllowance::kKind,   ListTrash::kKind,       EmptyTrash::kKind,    RestoreFile::kKind,
       ShareDirectory::kKind,  CommitShownTime::kKind, RestoreQuota::kKind});
}

}  // namespace claudefs::meta
