#include "node/metadata_copier.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/level.h"
#include "node/backup_content.h"
#include "node/backup_guard.h"
#include "runtime/rounds.h"

namespace claudefs::node {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

constexpr runtime::Duration kCopyRound = 1s;
constexpr runtime::Duration kFailedWait = 15s;
constexpr runtime::Duration kAlertFailingAfter = 1min;
constexpr runtime::Duration kAlertStaleAfter = 5min;
constexpr u64 kMomentAhead = 3000;  // milliseconds, in which all leaders hear of it

std::vector<Buffer> one_piece(const Buffer& piece) { return std::vector<Buffer>(1, piece); }

std::vector<u64> backup_numbers(const CopiesRecord& copies) {
  std::vector<u64> all;
  for (const auto* list : {&copies.kept, &copies.going})
    for (const KeptCopy& copy : *list) all.push_back(copy.number);
  return all;
}

// The first of the backups that were begun since the last finished one. `current` is the latest to be begun.
u64 first_unfinished(const CopiesRecord& copies, u64 current) {
  const std::vector<u64> finished = backup_numbers(copies);
  const u64 last = finished.empty() ? 0 : std::ranges::max(finished);
  return generation_of(last) == generation_of(current) ? last + 1 : current;
}

std::optional<MetadataCopy> draft_of(const CopiesRecord& copies) {
  Result<MetadataCopy> draft = wire::decode<MetadataCopy>(copies.draft);
  return draft ? std::optional(std::move(*draft)) : std::nullopt;
}

// Only the operator gives backups up, by naming a new store. What a store answers never does.
void abandon_before(CopiesRecord& copies, u64 number) {
  const auto end = std::ranges::lower_bound(copies.kept, number, {}, &KeptCopy::number);
  copies.going.insert(copies.going.end(), copies.kept.begin(), end);
  copies.kept.erase(copies.kept.begin(), end);
}

}  // namespace

MetadataCopier::MetadataCopier(CopierParts parts, CopyPace pace)
    : parts_(std::move(parts)),
      pace_(pace),
      guard_(std::make_shared<BackupGuard>(parts_)),
      store_since_(parts_.env.now()) {}

void MetadataCopier::add_to(meta::ShardService& service, const std::shared_ptr<MetadataCopier>& self) {
  BackupGuard::add_to(service, self->guard_);
  service.add_alert_source([self](std::vector<cluster::Alert>& alerts) { self->add_alerts(alerts); });
  service.add_leader_task([self](ShardId shard, Term) { return self->lead(shard); });
  service.add_procedure(AskCopies::kKind, [self](ShardId shard, cluster::RequestId, Buffer) {
    return self->say_copies(shard);
  });
  service.add_procedure(ReportShardCopies::kKind, [self](ShardId shard, cluster::RequestId, Buffer body) {
    return self->take_report(shard, std::move(body));
  });
}

Task<void> MetadataCopier::lead(ShardId shard) {
  if (shard != ShardId{0}) co_return;
  place_.reset();
  failing_since_.reset();
  store_since_ = parts_.env.now();
  error_.clear();
  runtime::Instant next = parts_.env.now();
  for (;;) {
    co_await runtime::sleep_until_round(parts_.env.executor(), kCopyRound);
    if (parts_.store() == nullptr) {
      store_since_ = parts_.env.now();
      failing_since_.reset();
      continue;
    }
    if (parts_.env.now() < next) continue;
    const meta::ReadContext& state = parts_.service.machine(shard)->reader();
    if (meta::level_of(state) < 2) continue;
    CopiesRecord known = known_copies(state);
    if (!known.kept.empty() && !is_due(known.kept.back().at)) continue;
    gathering_ = {};
    const Result<void> done = co_await copy_all(std::move(known)).result();
    if (const auto draft = draft_of(known_copies(parts_.service.machine(shard)->reader())); draft && !done)
      failed_cut_ = draft->cut_number();
    error_ = done ? "" : done.error().text;
    failing_since_ = done ? std::nullopt : std::optional(failing_since_.value_or(parts_.env.now()));
    // Copies of much that changes take at most half of the time.
    next = parts_.env.now() + (done ? gathering_ : gathering_ + kFailedWait);
    if (!done)
      log::warn("tier", "the metadata could not be copied to the object store; it will be tried again",
                {log::kv("error", done.error().to_string())});
  }
}

// A clock that was ahead has stamped a copy of the future. That is no reason to make none until then.
bool MetadataCopier::is_due(meta::Hlc last) const {
  const meta::Hlc now = meta::hlc_of(parts_.env.wall_now());
  return meta::hlc_after(last, static_cast<u64>(pace_.every / 1ms)) <= now ||
         last > meta::hlc_after(now, 2 * kMomentAhead);
}

runtime::Duration MetadataCopier::keep(const meta::ReadContext& state) const {
  const std::optional<u64> said = meta::seconds_to_keep_copies(state);
  return said ? std::chrono::seconds(*said) : pace_.keep;
}

meta::Hlc MetadataCopier::newest() const {
  const meta::ShardMachine* machine =
      parts_.service.leads(ShardId{0}) ? parts_.service.machine(ShardId{0}) : nullptr;
  if (machine == nullptr) return {};
  const CopiesRecord copies = known_copies(machine->reader());
  return copies.kept.empty() ? meta::Hlc{} : copies.kept.back().at;
}

std::optional<runtime::Duration> MetadataCopier::backup_age() const {
  if (!parts_.service.leads(ShardId{0}) || parts_.store() == nullptr) return std::nullopt;
  const CopiesRecord copies = known_copies(parts_.service.machine(ShardId{0})->reader());
  const auto age_of = [now = meta::time_of(meta::hlc_of(parts_.env.wall_now()))](const KeptCopy& copy) {
    return runtime::Duration(
        std::chrono::seconds(std::max<i64>(0, now.seconds - meta::time_of(copy.at).seconds)));
  };
  if (const KeptCopy* complete = newest_complete(copies.kept)) return age_of(*complete);
  return copies.kept.empty() ? parts_.env.now() - store_since_ : age_of(copies.kept.front());
}

void MetadataCopier::add_alerts(std::vector<cluster::Alert>& alerts) const {
  const std::optional<runtime::Duration> age = backup_age();
  if (!age) return;
  if (*age > kAlertStaleAfter)
    alerts.push_back(
        {"backup_stale",
         fmt::format("the object store has no complete backup of the last {} minutes: {}", *age / 1min,
                     error_.empty() ? "`claudefs tier status` shows what is behind" : error_)});
  else if (failing_since_ && parts_.env.now() - *failing_since_ > kAlertFailingAfter)
    alerts.push_back({"backup_failing", "backups to the object store fail: " + error_});
}

Task<Result<Buffer>> MetadataCopier::say_copies(ShardId shard) {
  co_await parts_.service.barrier(shard);
  const meta::ReadContext& state = parts_.service.machine(shard)->reader();
  co_return wire::encode(AskCopiesReply{known_copies(state), static_cast<u64>(keep(state) / 1s), error_});
}

// Objects with content stay while a copy may name them. `begins`: when a new one was begun.
Task<Result<void>> MetadataCopier::note(CopiesRecord copies, std::optional<meta::Hlc> begins) {
  meta::NoteCopies op;
  for (const auto* list : {&copies.kept, &copies.going})
    for (const KeptCopy& copy : *list) op.copies.push_back({copy.at, copy.complete});
  if (begins) op.copies.push_back({*begins});
  op.record = wire::encode(copies);
  co_await parts_.service.propose_op(ShardId{0}, std::move(op));
  co_return Result<void>();
}

Task<Result<void>> MetadataCopier::note_draft(CopiesRecord* known, MetadataCopy copy) {
  if (resumes_backups()) known->draft = wire::encode(copy);
  return note(*known, copy.about.at);
}

bool MetadataCopier::resumes_backups() const {
  return meta::level_of(parts_.service.machine(ShardId{0})->reader()) >= meta::kResumedBackupLevel;
}

std::optional<MetadataCopy> MetadataCopier::draft_to_continue(const CopiesRecord& known) const {
  std::optional<MetadataCopy> draft = draft_of(known);
  return draft && draft->cut_number() != failed_cut_ ? draft : std::nullopt;
}

Task<Result<Buffer>> MetadataCopier::take_report(ShardId shard, Buffer body) {
  const ReportShardCopies report = co_await wire::decode<ReportShardCopies>(body);
  co_await parts_.service.barrier(shard);
  if (const std::shared_ptr<PartCollector> collector = collector_.lock()) collector->note(report);
  const auto draft = draft_to_continue(known_copies(parts_.service.machine(shard)->reader()));
  const bool collects = draft && draft->shards.empty() && parts_.store() != nullptr;
  co_return wire::encode(ReportShardCopies::Reply{collects ? draft->cut_number() : 0});
}

// The last copy that was begun may be done though the record does not say so, if the leader ended in between.
// Otherwise it is removed, unless the result has its draft.
Task<Result<CopiesRecord>> MetadataCopier::with_last(CopyStore objects, CopiesRecord known,
                                                     u64 first_backup) {
  if (known.begun == 0) {
    // A new cluster with the file of a lost one must not write over what is left of that.
    if (!co_await objects.has(backup_list(0))) co_return known;
    co_return fail(Errc::exists,
                   "the object store has metadata of this cluster that the cluster does not know: bring "
                   "them back first (`claudefs repair --from-s3`), or take another prefix");
  }
  if (!known.kept.empty() && known.kept.back().number == known.begun) co_return known;
  std::optional<CopiesRecord> stored = co_await objects.find_record(generation_of(known.begun));
  if (stored && stored->begun == known.begun) co_return std::move(*stored);
  const std::optional<MetadataCopy> draft = draft_to_continue(known);
  if (draft && draft->cut_number() >= first_backup && !CFS_MUTANT(backup_ends_with_coordinator))
    co_return known;
  if (!std::exchange(known.draft, {}).empty()) co_await note(known, std::nullopt);  // before its objects go
  co_await remove_unfinished_copy(objects, known.begun, parts_.service.shard_count());
  co_return known;
}

// What the next copy adds to. Without it, all shards write all of their rows.
Task<Result<MetadataCopy>> MetadataCopier::base(CopyStore objects, CopiesRecord known) {
  if (known.kept.empty() || generation_of(known.kept.back().number) != generation_of(known.begun))
    co_return MetadataCopy{};
  std::optional<MetadataCopy> intact = co_await guard_->verify(objects, known.kept.back().number);
  co_return intact ? std::move(*intact) : MetadataCopy{};
}

Task<Result<void>> MetadataCopier::copy_all(CopiesRecord known) {
  const std::shared_ptr<objects::ObjectStore> store = parts_.store();
  if (store == nullptr) co_return Result<void>();
  const CopyStore objects = objects_in(*store);
  const std::optional<StoreClaim> claim = co_await guard_->confirm_owner();
  const u64 first_backup = claim ? claim->first_backup : 0;
  known = co_await with_last(objects, std::move(known), first_backup);
  abandon_before(known, first_backup);
  MetadataCopy copy = draft_of(known).value_or(MetadataCopy{});
  if (copy.about.number != 0) CFS_PROBE(node_backup_continued, "a new coordinator continues a backup");
  if (copy.shards.empty()) co_await gather(objects, &known, &copy);
  known.lacks = co_await wait_for_content(&parts_.service, &copy);
  co_return co_await publish(objects, store, std::move(known), std::move(copy)).result();
}

Task<Result<void>> MetadataCopier::publish(CopyStore objects, std::shared_ptr<objects::ObjectStore> store,
                                           CopiesRecord known, MetadataCopy copy) {
  co_await guard_->confirm_owner();
  co_await objects.put(description_of(known.begun), one_piece(wire::encode(copy)));
  if (place_.lock() != store) {  // some nodes may still have written to the previous store
    if (!co_await guard_->verify(objects, known.begun))
      co_return fail(Errc::corrupt, "a part of the new backup is not in the store");
    place_ = store;
  }
  const u64 unfinished = first_unfinished(known, copy.cut_number());
  known.draft = {};
  known.kept.push_back(copy.about);
  const runtime::Duration stay = keep(parts_.service.machine(ShardId{0})->reader());
  known.keep_seconds = meta::seconds_to_keep_copies(parts_.service.machine(ShardId{0})->reader());
  expire_backups(known, copy.about.at, stay);
  co_await objects.put(backup_list(generation_of(known.begun)), one_piece(wire::encode(known)));
  CFS_PROBE(node_metadata_copied, "all metadata are in the object store as they were at one moment");
  guard_->note_backup(copy);
  co_await note(known, std::nullopt);
  const Result<void> removed = co_await remove_late_uploads(objects, unfinished, std::move(copy)).result();
  co_await drop(objects, std::move(known));
  co_return removed;
}

// Uploads of failed backups may have arrived after with_last() removed the others. And where `copy` had a
// second writer, only one of them counts.
Task<Result<void>> MetadataCopier::remove_late_uploads(CopyStore objects, u64 first, MetadataCopy copy) {
  const u64 end = copy.about.number + (copy.cut_number() == copy.about.number ? 0 : 1);
  for (u64 number = first; number < end; ++number) {
    co_await guard_->confirm_owner();
    co_await remove_unfinished_copy(objects, number, parts_.service.shard_count(), objects_of(copy));
  }
  co_return Result<void>();
}

Task<Result<void>> MetadataCopier::drop(CopyStore objects, CopiesRecord known) {
  if (known.going.empty()) co_return Result<void>();
  while (!known.going.empty()) {
    const u64 number = known.going.front().number;
    co_await guard_->confirm_owner();
    co_await remove_copy(objects, number, backup_numbers(known));
    known.going.erase(known.going.begin());
  }
  co_return co_await note(known, std::nullopt).result();  // content that only they needed may go now
}

Task<Result<u64>> MetadataCopier::renumber(CopiesRecord* known, MetadataCopy* copy) {
  copy->cut = copy->cut_number();
  copy->about.number = ++known->begun;
  co_await note_draft(known, *copy);
  co_return copy->about.number;
}

// Has all shards written. Begins a backup, unless `copy` is a draft. Both arguments outlive the call.
Task<Result<void>> MetadataCopier::gather(CopyStore objects, CopiesRecord* known, MetadataCopy* copy) {
  MetadataCopy before = co_await base(objects, *known);
  const bool is_new = copy->about.number == 0;
  if (is_new) {
    copy->about.number = ++known->begun;
    copy->about.at = meta::hlc_after(meta::hlc_of(parts_.env.wall_now()), kMomentAhead);
    co_await note_draft(known, *copy);
  }
  const runtime::Instant began = parts_.env.now();
  before.shards.resize(parts_.service.shard_count());
  std::vector<BeginShardCopy> orders;
  orders.reserve(before.shards.size());
  for (ShardCopy& shard : before.shards)
    orders.push_back({copy->cut_number(), copy->about.at, before.cut_number(), std::move(shard)});
  PartCollector::NextNumber next_number;
  if (!known->draft.empty()) next_number = [this, known, copy] { return renumber(known, copy); };
  const auto collector =
      std::make_shared<PartCollector>(parts_.service, std::move(orders), std::move(next_number));
  collector_ = collector;
  if (is_new) co_await collector->begin();
  std::vector<meta::ShardLinks> links;
  std::vector<Buffer> small;
  for (ShardCopyReply& reply : co_await collector->collect()) {
    const ShardId shard{static_cast<u16>(links.size())};
    for (const CopyPart& part : reply.copy.parts) copy->about.bytes += part.bytes;
    if (CopyPart& last = reply.copy.parts.back(); last.objects == 0 && last.copy >= copy->cut_number())
      last.copy = copy->about.number;  // this names the object of small parts
    copy->shards.push_back(std::move(reply.copy));
    links.push_back(std::move(reply.links));
    if (!reply.pieces.empty()) small.push_back(wire::encode(SmallPart{shard, std::move(reply.pieces)}));
  }
  if (!meta::are_of_one_moment(links))
    co_return fail(Errc::conflict, "the nodes' clocks differ too much for a copy of one moment");
  if (!small.empty()) co_await objects.put(small_parts_of(copy->about.number), std::move(small));
  gathering_ = parts_.env.now() - began;
  // A single node that loses its log must not fall behind the backup, or later increments would not fit it.
  (void)co_await parts_.service.checkpoint().result();
  if (!known->draft.empty()) co_await note_draft(known, *copy);
  co_return Result<void>();
}

}  // namespace claudefs::node
