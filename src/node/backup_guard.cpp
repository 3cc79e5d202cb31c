#include "node/backup_guard.h"

#include "base/log.h"
#include "base/mutant.h"
#include "data/backup.h"
#include "node/wrapped_keys.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::node {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kOwnerConfirmedFor = 5s;
// Verification costs the same however large the backup is. Stores charge for bytes read, so most rounds only
// ask whether objects exist.
constexpr int kVerifiedObjectsMax = 32;
constexpr u64 kVerifiedBytesMax = 32_MiB;
constexpr runtime::Duration kReadBackupEvery = 10min;

CopiesRecord known_copies(const meta::ReadContext& state) {
  const std::optional<meta::NoteCopies> row = meta::noted_copies(state);
  return row ? wire::decode<CopiesRecord>(row->record).value_or(CopiesRecord{}) : CopiesRecord{};
}

void BackupGuard::add_to(meta::ShardService& service, const std::shared_ptr<BackupGuard>& self) {
  service.add_leader_task([self](ShardId shard, Term) { return self->lead(shard); });
  service.add_procedure(data::ConfirmStoreOwner::kKind,
                        [self](ShardId, cluster::RequestId, Buffer) { return self->answer_owner(); });
  service.add_procedure(VerifyBackup::kKind, [self](ShardId, cluster::RequestId, Buffer body) {
    return self->answer_verify(std::move(body));
  });
  service.add_alert_source([self](std::vector<cluster::Alert>& alerts) { self->add_alerts(alerts); });
}

CopiesRecord BackupGuard::copies() const {
  const meta::ShardMachine* machine = parts_.service.machine(ShardId{0});
  return machine == nullptr ? CopiesRecord{} : known_copies(machine->reader());
}

// While backups are slow or fail, the heartbeat tells a restore that this cluster runs.
Task<void> BackupGuard::lead(ShardId shard) {
  if (shard != ShardId{0}) co_return;
  found_ = {};
  for (;;) {
    co_await runtime::sleep_until_round(parts_.env.executor(), 1s);
    const std::shared_ptr<objects::ObjectStore> store = parts_.store();
    if (store == nullptr || parts_.env.now() < found_.next_heartbeat || copies().begun == 0) continue;
    found_.next_heartbeat = parts_.env.now() + kStoreHeartbeatEvery;
    if (!co_await confirm_owner().result()) continue;
    const CopyStore objects(parts_.env, *store, parts_.cluster, parts_.secret);
    runtime::report_outcome(
        "backup_heartbeat",
        co_await objects.put(heartbeat_of(generation_of(copies().begun)), std::vector<Buffer>()).result());
  }
}

void BackupGuard::note_backup(const MetadataCopy& copy) {
  found_.next_heartbeat = parts_.env.now() + kStoreHeartbeatEvery;
  if (found_.damaged && !objects_of(copy).contains(*found_.damaged)) found_.damaged.reset();
}

Task<Result<std::optional<StoreClaim>>> BackupGuard::confirm_owner() {
  if (CFS_MUTANT(node_ignores_takeover)) co_return found_.claim;
  const runtime::Instant asked = parts_.env.now();
  const auto lock = co_await checking_.lock();
  const std::shared_ptr<objects::ObjectStore> store = parts_.store();
  if (store == nullptr) co_return fail(Errc::not_configured, "shard 0's leader has no object store now");
  if (found_.confirmed_in.lock() != store || found_.confirmed_at + kOwnerConfirmedFor < asked) {
    const CopyStore objects(parts_.env, *store, parts_.cluster, parts_.secret);
    found_.claim = co_await check_store_owner(objects, generation_of(copies().begun)).result();
    found_.confirmed_in = store;
    found_.confirmed_at = parts_.env.now();
    if (found_.claim) found_.not_owner.clear();
    if (!found_.claim && found_.claim.error().code == Errc::exists)
      found_.not_owner = found_.claim.error().text;
  }
  co_return found_.claim;
}

// A router would take `unavailable` for a fault of this node, and retry.
static std::unexpected<Error> as_store_failure(const Error& error) {
  return fail(error.code == Errc::exists ? Errc::exists : Errc::io_error, error.text);
}

Task<Result<Buffer>> BackupGuard::answer_owner() {
  co_await parts_.service.barrier(ShardId{0});
  if (const auto claim = co_await confirm_owner().result(); !claim) co_return as_store_failure(claim.error());
  co_return wire::encode(meta::Nothing{});
}

Task<Result<std::optional<MetadataCopy>>> BackupGuard::verify(CopyStore objects, u64 number) {
  co_await verify_claim_and_keys(objects, generation_of(number));
  std::optional<MetadataCopy> copy = co_await read_description(objects, number);
  if (!copy || CFS_MUTANT(node_backup_unverified)) co_return copy;
  const bool reads = parts_.env.now() >= found_.next_read;
  CopyObject& from = reads ? found_.read_from : found_.probe_from;
  const std::optional<CopyObject> next = co_await verify_parts(objects, *copy, from, reads);
  from = next.value_or(CopyObject{});
  if (reads) found_.next_read = parts_.env.now() + kReadBackupEvery;
  if (found_.damaged && objects_of(*copy).contains(*found_.damaged)) copy.reset();
  co_return copy;
}

Task<Result<Buffer>> BackupGuard::answer_verify(Buffer body) {
  const VerifyBackup op = co_await wire::decode<VerifyBackup>(body);
  co_await parts_.service.barrier(ShardId{0});
  VerifyBackup::Reply reply;
  const std::shared_ptr<objects::ObjectStore> store = parts_.store();
  const CopiesRecord known = copies();
  if (store == nullptr || known.kept.empty()) co_return wire::encode(reply);
  const CopyStore objects(parts_.env, *store, parts_.cluster, parts_.secret);
  const u64 generation = generation_of(known.begun);
  co_await verify_claim_and_keys(objects, generation);
  if (!co_await objects.find_record(generation)) note_damage(backup_list(generation));
  if (const std::optional<MetadataCopy> copy = co_await read_description(objects, known.kept.back().number))
    reply.next = co_await verify_parts(objects, *copy, op.from, true);
  std::vector<cluster::Alert> alerts;
  add_alerts(alerts);
  for (cluster::Alert& alert : alerts) reply.problems.push_back(std::move(alert.text));
  co_return wire::encode(reply);
}

// Nodes write neither: the keys need the passphrase, and without the claim this may be the wrong bucket.
Task<Result<void>> BackupGuard::verify_claim_and_keys(CopyStore objects, u64 generation) {
  const std::optional<StoreClaim> claim = co_await find_claim(&objects.store());
  const Result<Buffer> keys = co_await objects.store().get(kWrappedKeysName, 0, kWrappedKeysMost).result();
  if (!keys && !means_lost(keys.error())) co_return fail(keys.error());
  const bool has_keys = keys && owner_of_wrapped_keys(*keys).value_or(net::ClusterId{}) == parts_.cluster;
  found_.saw_keys = found_.saw_keys || has_keys;
  if (!claim || claim->generation < generation)
    found_.lacks = kClaimName;
  else
    found_.lacks = !has_keys && (claim->has_keys || found_.saw_keys) ? kWrappedKeysName : "";
  co_return Result<void>();
}

Task<Result<std::optional<MetadataCopy>>> BackupGuard::read_description(CopyStore objects, u64 number) {
  std::optional<MetadataCopy> copy = co_await objects.find_copy(number);
  if (!copy) note_damage(description_of(number));
  co_return copy;
}

Task<Result<std::optional<CopyObject>>> BackupGuard::verify_parts(CopyStore objects, MetadataCopy copy,
                                                                  CopyObject from, bool reads) {
  const std::set<CopyObject> all = objects_of(copy);
  auto at = all.lower_bound(from);
  u64 bytes = 0;
  for (int count = 0; at != all.end() && count < kVerifiedObjectsMax && bytes < kVerifiedBytesMax;
       ++count, ++at) {
    if (!reads) {
      if (!co_await objects.has(*at)) note_damage(*at);
    } else if (const auto pieces = co_await objects.find(*at)) {
      for (const Buffer& piece : *pieces) bytes += piece.size();
    } else {
      note_damage(*at);
    }
  }
  co_return at == all.end() ? std::nullopt : std::optional(*at);
}

void BackupGuard::note_damage(CopyObject object) {
  if (!found_.damaged)
    log::error("tier", "an object of the newest backup is missing or damaged",
               {log::kv("object", name_of(parts_.cluster, object))});
  found_.damaged = object;
}

void BackupGuard::add_alerts(std::vector<cluster::Alert>& alerts) const {
  if (!parts_.service.leads(ShardId{0}) || parts_.store() == nullptr) return;
  if (!found_.not_owner.empty())
    alerts.push_back(
        {"store_taken_over", "this cluster no longer writes to its object store: " + found_.not_owner});
  if (found_.damaged)
    alerts.push_back(
        {"backup_damaged",
         fmt::format("the newest backup cannot be restored: the object {} is missing or "
                     "damaged. The next backup replaces it; check what deletes objects in the bucket",
                     name_of(parts_.cluster, *found_.damaged))});
  if (const std::string lacks = copies().lacks; !lacks.empty())
    alerts.push_back({"backup_incomplete", "the newest backup is incomplete. It may lack " + lacks});
  if (!found_.lacks.empty())
    alerts.push_back(
        {"backup_keys_missing",
         fmt::format("the object {}, which a restore needs, is missing or damaged: run `claudefs "
                     "tier set` with the passphrase, and with --after-loss if the bucket was emptied",
                     found_.lacks)});
}

}  // namespace claudefs::node
