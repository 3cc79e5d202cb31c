#include "meta/required_content.h"

#include <algorithm>
#include <map>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/history/queries.h"
#include "meta/history/versions.h"
#include "meta/hlc.h"
#include "meta/image_ids.h"
#include "meta/ops/propose_if_known.h"
#include "meta/shard_cut.h"
#include "meta/warming.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"
#include "runtime/scope.h"

namespace claudefs::meta {
namespace {

using ContentPage = ListRequiredChunks::Reply;
// `file` is null for extents that only snapshots can read.
using ContentFilter = std::function<bool(VolumeId volume, const Inode* file)>;

constexpr std::size_t kContentPageRows = 2048;
constexpr std::size_t kContentSeekCost = 4;   // in rows
constexpr int kContentPagesPerDelivery = 64;  // bounds the outbox while a receiver is down
constexpr std::chrono::seconds kContentScanRound{2};
constexpr std::chrono::minutes kContentDeliveredWithin{1};
constexpr u64 kBackupsApartMs = 10'000;  // less than the time between their moments

struct TierHistory {
  Hlc last_cached{};
  Hlc turned_off{};
  static auto fields(auto& self) { return field_list(self.last_cached, self.turned_off); }
};

std::string content_scan_key() { return Key(Table::machine).text("M").take(); }
std::string tier_history_key(VolumeId volume) {
  return Key(Table::machine).text("P").be64(volume.value).take();
}
TierHistory tier_history_of(const ReadContext& state, VolumeId volume) {
  return state.load<TierHistory>(tier_history_key(volume)).value_or(TierHistory{});
}

// 0: the extents are being purged, and no snapshot can read them.
VolumeId volume_of_purged(const ReadContext& state, InodeId inode, u64 generation) {
  const std::optional<std::string> purge = state.get(purge_key(inode, generation));
  if (!purge || purge->empty()) return {};
  return VolumeId{static_cast<u32>(history::decode_row<NumberRecord>(*purge).value)};
}

// The next two continue `page` at its cursor with one file or volume, and return the rows that they have
// read.
std::size_t list_file_content(const ReadContext& state, const ContentFilter& wanted, std::size_t max,
                              ContentPage& page) {
  const auto first = history::first_row(state, key_of_table(Table::extent), page.next);
  if (!first) {
    page.next = key_of_table(Table::version);
    return 0;
  }
  const InodeId id = history::inode_in(first->key);
  const u64 generation = number_in(first->key, 9);
  const std::optional<Inode> file = state.load<Inode>(inode_key(id));
  const VolumeId volume = owning_volume(file ? file->volume : volume_of_purged(state, id, generation));
  page.next = extents_key(id, generation + 1);
  if (volume == VolumeId{} || !wanted(volume, file ? &*file : nullptr)) return 0;
  std::size_t rows = 0;
  state.scan(extents_key(id, generation), first->key, [&](std::string_view key, std::string_view value) {
    if (rows == max) {
      page.next = key;
      return false;
    }
    ++rows;
    const auto extent = history::decode_row<Extent>(value);
    if (const auto* chunk = std::get_if<ChunkRef>(&extent.content))
      page.rows.push_back({file ? id : InodeId{}, volume, chunk->hash});
    return true;
  });
  return rows;
}

std::size_t list_snapshot_content(const ReadContext& state, const ContentFilter& wanted, std::size_t max,
                                  ContentPage& page) {
  const auto first = history::first_row(state, key_of_table(Table::version), page.next);
  if (!first) {
    page.next.clear();
    return 0;
  }
  const VolumeId stored = history::VersionKey::decode(first->key).ref.volume;
  if (!wanted(owning_volume(stored), nullptr)) {
    page.next = history::versions_prefix(stored, "\xff");
    return 0;
  }
  AuditExtentsReply saved = history::audit_versions(state, page.next, static_cast<u32>(max));
  for (const AuditExtentsReply::Row& row : saved.rows)
    page.rows.push_back({{}, saved.snapshots_of, row.hash});
  page.next = std::move(saved.next);
  return saved.seen;
}

// Snapshots come last, because extents only ever move from files to them.
ContentPage list_content(const ReadContext& state, const std::string& from, const ContentFilter& wanted) {
  ContentPage page{{}, std::max(from, key_of_table(Table::extent))};
  for (std::size_t cost = 0; cost < kContentPageRows && !page.next.empty(); cost += kContentSeekCost) {
    const auto list = page.next < key_of_table(Table::version) ? list_file_content : list_snapshot_content;
    cost += list(state, wanted, kContentPageRows - cost, page);
  }
  return page;
}

bool is_scanned_volume(const ReadContext& state, const ContentScan& scan, VolumeId volume) {
  return std::ranges::count(scan.volumes, volume) != 0 ||
         (scan.after_upgrade && tier_policy_of(state, volume).use == TierUse::cache);
}

// Lower levels lost track of uploaded data when they rewrote it.
bool may_have_been_uploaded(const ApplyContext& context, VolumeId volume, const Inode* file) {
  const TierPolicy policy = tier_policy_of(context, volume);
  return policy.use == TierUse::tiered &&
         (file == nullptr ||
          file->born.seconds + static_cast<i64>(policy.after_seconds) <= time_of(context.hlc()).seconds);
}

// Until a clone is flattened, it reads chunks to which only its source refers.
bool waits_for_clone(const ReadContext& state, const ContentScan& scan) {
  const auto is_awaited = [&](const history::KeyValue& row) {
    return !history::decode_row<history::CloneState>(row.value).ended &&
           is_scanned_volume(state, scan, history::volume_in(row.key));
  };
  return std::ranges::any_of(history::read_rows(state, history::clones_key(), history::kAllRows), is_awaited);
}

Result<Nothing> apply_continue_content_scan(ApplyContext& context, const ContinueContentScan& op) {
  ContentScan scan = content_scan_of(context);
  if (!scan.pending || scan.round != op.round || waits_for_clone(context, scan)) return Nothing{};
  ContentPage page = list_content(context, scan.cursor, [&](VolumeId volume, const Inode* file) {
    return is_scanned_volume(context, scan, volume) ||
           (scan.after_upgrade && may_have_been_uploaded(context, volume, file));
  });
  std::vector<codec::ChunkHash> hashes;
  hashes.reserve(page.rows.size());
  for (const ContentPage::Row& row : page.rows) hashes.push_back(row.hash);
  if (!CFS_MUTANT(backup_scan_requires_nothing)) require_chunks(context, hashes);
  scan.cursor = std::move(page.next);
  scan.pending = !scan.cursor.empty();
  if (!scan.pending) scan.finished = context.hlc();
  context.store(content_scan_key(), scan);
  return Nothing{};
}

Result<ContentPage> read_required_chunks(const ReadContext& state, const ListRequiredChunks& op) {
  return list_content(state, op.from, [&state](VolumeId volume, const Inode*) {
    return tier_policy_of(state, volume).use == TierUse::cache;
  });
}

std::optional<u64> content_scan_to_continue(const ReadContext& state) {
  const ContentScan scan = content_scan_of(state);
  return scan.pending && !waits_for_clone(state, scan) ? std::optional(scan.round) : std::nullopt;
}

// The index shards mark the chunks of references that are made after the scan has passed. So they must know
// the level first.
runtime::Task<Result<void>> continue_content_scan(ShardService* service, ShardId shard, u64 round) {
  co_await wait_for_delivery(service, std::vector(1, ShardId{0}),
                             service->env().now() + kContentDeliveredWithin);
  CFS_PROBE(meta_content_scan, "the chunks of existing files become required in the object store");
  for (int pages = 0; co_await read_warmed(*service, shard, content_scan_to_continue) == round; ++pages) {
    if (pages % kContentPagesPerDelivery == 0)
      co_await wait_for_delivery(service, std::vector(1, shard),
                                 service->env().now() + kContentDeliveredWithin);
    const runtime::Instant began = service->env().now();
    co_await service->propose_op(shard, ContinueContentScan{round});
    co_await service->env().executor().sleep(service->env().now() - began);  // clients get half of the time
  }
  co_return Result<void>();
}

runtime::Task<Result<void>> wait_for_outbox(ShardService* service, ShardId shard, runtime::Instant deadline) {
  OutboxStatusReply status = co_await service->call_op(shard, OutboxStatus());
  for (const Hlc until = status.clock; status.delivered < until;) {
    if (service->env().now() >= deadline)
      co_return fail(Errc::timed_out, fmt::format("messages of shard {} do not arrive", shard));
    co_await service->env().executor().sleep(std::chrono::milliseconds(250));
    status = co_await service->call_op(shard, OutboxStatus());
  }
  co_return Result<void>();
}

}  // namespace

void require_chunks(ApplyContext& context, const std::vector<codec::ChunkHash>& hashes, bool for_upload) {
  std::map<ShardId, RequireChunks> messages;
  for (const codec::ChunkHash& hash : hashes)
    messages[shard_of_chunk(hash, context.shard_count())].hashes.push_back(hash);
  for (auto& [shard, message] : messages) {
    message.for_upload = for_upload;
    context.emit(shard, message);
  }
}

// Without a row, no policy has changed since the upgrade. Gaps from before it need a tiered volume.
ContentScan content_scan_of(const ReadContext& state) {
  if (level_of(state) < kRequiredContentLevel) return {};
  if (std::optional<ContentScan> scan = state.load<ContentScan>(content_scan_key())) return std::move(*scan);
  const bool may_have_gaps = any_volume_tiers(state) && !CFS_MUTANT(backup_upgrade_leaves_gaps);
  return {.pending = may_have_gaps, .after_upgrade = may_have_gaps};
}

bool is_being_scanned(const ReadContext& state, VolumeId volume) {
  const std::optional<ContentScan> scan = state.load<ContentScan>(content_scan_key());
  return scan && scan->pending && is_scanned_volume(state, *scan, owning_volume(volume));
}

void note_tier_change(ApplyContext& context, VolumeId volume, TierUse to) {
  if (level_of(context) < kRequiredContentLevel) return;
  const TierUse from = tier_policy_of(context, volume).use;
  const bool was_cache = from == TierUse::cache;
  if (from != to) {
    TierHistory history = tier_history_of(context, volume);
    if (was_cache && !CFS_MUTANT(backup_policy_releases_segments)) history.last_cached = context.hlc();
    if (to == TierUse::off) history.turned_off = context.hlc();
    context.store(tier_history_key(volume), history);
  }
  ContentScan scan = content_scan_of(context);
  if (!was_cache && to == TierUse::cache) {
    if (!scan.pending) scan = {.pending = true, .round = scan.round};
    if (std::ranges::count(scan.volumes, volume) == 0) scan.volumes.push_back(volume);
    scan.cursor.clear();
    ++scan.round;
  }
  context.store(content_scan_key(), scan);
}

Hlc last_cached_at(const ReadContext& state, VolumeId volume) {
  return tier_history_of(state, volume).last_cached;
}

Hlc turned_off_at(const ReadContext& state, VolumeId volume) {
  return tier_history_of(state, volume).turned_off;
}

// A moment is announced ahead, and then hides the one before it.
bool may_have_backup_since(const ApplyContext& context, Hlc since) {
  const Hlc moment = awaited_backup(context).value_or(LogChanges{}).at;
  return moment > since && (moment <= context.hlc() || hlc_after(since, kBackupsApartMs) < context.hlc()) &&
         !CFS_MUTANT(backup_repack_passes_moment);
}

runtime::Task<void> run_content_scan(ShardService* service, ShardId shard) {
  for (;;) {
    co_await runtime::sleep_until_round(service->env().executor(), kContentScanRound);
    if (const std::optional<u64> round = co_await read_warmed(*service, shard, content_scan_to_continue))
      runtime::report_outcome("content_scan", co_await continue_content_scan(service, shard, *round).result(),
                              shard);
  }
}

runtime::Task<Result<void>> wait_for_delivery(ShardService* service, std::vector<ShardId> shards,
                                              runtime::Instant deadline) {
  std::vector<runtime::Task<Result<void>>> waits;
  waits.reserve(shards.size());
  for (const ShardId shard : shards) waits.push_back(wait_for_outbox(service, shard, deadline));
  for (Result<void>& delivered : co_await runtime::join_all(service->env().executor(), std::move(waits)))
    co_await std::move(delivered);
  co_return Result<void>();
}

void register_required_content(OperationTable& table) {
  table.command<ContinueContentScan>(
      apply_continue_content_scan, claims_nothing,
      {.procedure = propose_if_known<ContinueContentScan, kRequiredContentLevel>});
  table.query<ListRequiredChunks>(read_required_chunks, claims_nothing);
}

}  // namespace claudefs::meta
