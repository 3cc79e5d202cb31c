#include "node/metadata_restore.h"

#include <algorithm>

#include "base/hex.h"
#include "cluster/enrolment.h"
#include "data/restore.h"
#include "meta/clients.h"
#include "meta/restored_rows.h"
#include "node/kept_copies.h"
#include "node/store_claim.h"

namespace claudefs::node {

using runtime::Task;

namespace {

constexpr std::size_t kRowBytesAtOnce = 512 << 10;
constexpr u64 kClientIdGapMax = u64{1} << 41;  // far below kClientIdLimit

class Restore {
 public:
  explicit Restore(RestoreParts parts)
      : parts_(std::move(parts)), objects_(parts_.env, parts_.store, parts_.spec.id, parts_.spec.secret) {}

  Task<Result<RestoreReport>> run() {
    const u64 generation = co_await newest_generation(objects_);
    signs_ = co_await signs_of_life(objects_, generation);
    parts_.progress("checking the backup", 0, 0);
    found_ = co_await find_copies(objects_, parts_.until, true);
    const MetadataCopy& copy = found_.chosen;
    if (copy.shards.size() != parts_.spec.shards)
      co_return fail(Errc::invalid_argument,
                     fmt::format("the lost cluster had {} metadata shards, and the cluster file says {}",
                                 copy.shards.size(), parts_.spec.shards));
    report_.at = copy.about.at;
    report_.bypassed_at = co_await newest_bypassed_by(copy.about.number);
    report_.damaged_backups = found_.damaged;
    if (const KeptCopy* complete = newest_complete(found_.all.kept);
        complete != nullptr && !copy.about.is_complete())
      report_.complete_at = complete->at;
    co_await for_all_shards("looking for files", &Restore::look);
    if (!full_.empty() && !begun_) co_return fail(Errc::not_empty, full_);
    if (!full_.empty()) co_return co_await resume();
    if (!parts_.only_reads && !parts_.take_over) co_await watch_original();
    if (!parts_.only_reads) co_await take_over_store();
    co_await for_all_shards("preparing the new shards", &Restore::begin);
    co_await bring_rows();
    co_await for_all_shards("newer content", &Restore::adopt_later_objects);
    co_await for_all_shards("content", &Restore::forget_flash);
    if (parts_.tier) co_await set_tier(*parts_.tier);
    if (!parts_.only_reads) co_await note_copies();
    if (!parts_.only_reads) co_await end_first_shard();
    co_return co_await finish();
  }

 private:
  struct Part {
    ShardId shard{};
    u32 objects = 0;
    bool is_first = false;
  };
  using Step = Task<Result<void>> (Restore::*)(ShardId);
  Task<Result<void>> for_all_shards(const char* what, Step step) {
    for (u16 shard = 0; shard < parts_.spec.shards; ++shard) {
      parts_.progress(what, shard, parts_.spec.shards);
      co_await (this->*step)(ShardId{shard});
    }
    co_return Result<void>();
  }

  // The restore that began the backup's generation is in that generation's list. The newest list may be that
  // of an interrupted restore.
  Task<Result<meta::Hlc>> newest_bypassed_by(u64 backup) {
    const u64 generation = generation_of(backup);
    meta::Hlc at{};
    if (generation == 0) co_return at;
    const std::optional<CopiesRecord> list = co_await objects_.find_record(generation);
    const u64 restored_from = (list ? *list : found_.all).restored_from;
    for (const KeptCopy& kept : found_.all.kept)
      if (kept.number > restored_from && generation_of(kept.number) < generation) at = kept.at;
    co_return at;
  }

  // An earlier attempt has restored everything, maybe from another backup, and has ended some shards.
  Task<Result<RestoreReport>> resume() {
    const auto restored = std::ranges::find(found_.all.kept, found_.all.restored_from, &KeptCopy::number);
    if (restored != found_.all.kept.end()) report_.at = restored->at;
    report_.bypassed_at = co_await newest_bypassed_by(found_.all.restored_from);
    report_.resumed = true;
    co_return co_await finish();
  }

  // Messages between shards add to the index, and they arrive only when the restore has ended. It cannot be
  // repeated then, so a later failure is only reported.
  Task<Result<RestoreReport>> finish() {
    co_await for_all_shards("ending", &Restore::end);
    parts_.progress("marking lost content", 0, 0);
    const Result<data::LostContent> marked =
        co_await data::mark_unrestored_chunks(parts_.env, parts_.router).result();
    if (!marked) report_.unmarked = marked.error();
    if (marked && marked->bytes > report_.lost_bytes) {
      report_.lost_segments = marked->segments;
      report_.lost_bytes = marked->bytes;
    }
    co_return report_;
  }

  // The age of the newest backup proves nothing: backups may be slow, and this machine's clock wrong.
  Task<Result<void>> watch_original() {
    constexpr std::chrono::seconds kStep{5};
    const u64 generation = generation_of(found_.all.begun);
    for (std::chrono::seconds waited{0}; waited < kWatchOwnerFor; waited += kStep) {
      parts_.progress("checking that the original cluster is gone", waited.count(), kWatchOwnerFor.count());
      co_await parts_.env.executor().sleep(kStep);
      if (co_await signs_of_life(objects_, generation) != signs_)
        co_return fail(
            Errc::busy,
            "the original cluster still writes to this store, and a restore would take the store "
            "away from it. To rehearse, use `claudefs tier open`, or restore from a copy of the bucket. To "
            "replace the original, stop it, or pass --take-over");
    }
    co_return Result<void>();
  }

  // The list of a new generation fences the original, should it run or come back.
  Task<Result<void>> take_over_store() {
    const u64 unfinished = found_.all.begun + 1;
    const u64 generation = generation_of(unfinished) + 1;
    if (generation > kGenerationMax)
      co_return fail(Errc::too_big,
                     "this cluster was restored too often: copy its files with `claudefs tier open`");
    const std::optional<StoreClaim> before = co_await check_store_owner(objects_, generation - 1);
    for (const KeptCopy& kept : found_.all.kept)
      if (kept.number >= found_.chosen.about.number)
        last_of_generation_[generation_of(kept.number)].about = kept;
    for (auto& [number, last] : last_of_generation_)
      if (auto read = co_await objects_.find_copy(last.about.number)) last = std::move(*read);
    found_.all.begun = first_of_generation(generation) + 1;
    found_.all.restored_from = found_.chosen.about.number;
    found_.all.restored_at = meta::hlc_of(parts_.env.wall_now());
    co_await objects_.put(backup_list(generation), std::vector<Buffer>(1, wire::encode(found_.all)));
    StoreClaim claim = before.value_or(StoreClaim{hex_text(parts_.spec.id), parts_.spec.name});
    claim.generation = generation;
    co_await write_claim(&parts_.store, std::move(claim));
    if (!co_await objects_.has(description_of(unfinished)))
      co_await remove_unfinished_copy(objects_, unfinished, parts_.spec.shards);
    co_return Result<void>();
  }

  Task<Result<void>> look(ShardId shard) {
    const auto reply = co_await parts_.router.call(shard, meta::BeginRestore{.only_asks = true}).result();
    if (!reply && reply.error().code != Errc::not_empty) co_return fail(reply.error());
    if (!reply) full_ = reply.error().text;
    begun_ = begun_ || (reply && reply->begun);
    co_return Result<void>();
  }
  Task<Result<void>> begin(ShardId shard) {
    while ((co_await parts_.router.call(shard, meta::BeginRestore())).more) {
    }
    co_return Result<void>();
  }

  // Parts in the order in which they were written, so that later rows take the place of earlier ones.
  Task<Result<void>> bring_rows() {
    std::map<u64, std::vector<Part>> parts;  // by copy
    const std::vector<ShardCopy>& shards = found_.chosen.shards;
    for (u16 shard = 0; shard < shards.size(); ++shard)
      for (const CopyPart& part : shards[shard].parts)
        parts[part.copy].push_back({ShardId{shard}, part.objects, &part == &shards[shard].parts.front()});
    u64 done = 0;
    for (const auto& [copy, written] : parts) {
      parts_.progress("metadata", done++, parts.size());
      co_await bring_small_parts(copy, written);
      for (const Part& part : written)
        for (u32 object = 0; object < part.objects; ++object) {
          std::vector<Buffer> pieces = co_await objects_.get({copy, part.shard, object});
          co_await bring(part, std::move(pieces));
        }
    }
    co_return Result<void>();
  }

  Task<Result<void>> bring_small_parts(u64 copy, const std::vector<Part>& written) {
    if (std::ranges::all_of(written, [](const Part& part) { return part.objects != 0; }))
      co_return Result<void>();
    for (const Buffer& piece : co_await objects_.get(small_parts_of(copy))) {
      SmallPart small = co_await wire::decode<SmallPart>(piece);
      const auto part = std::ranges::find(written, small.shard, &Part::shard);
      if (part != written.end() && part->objects == 0) co_await bring(*part, std::move(small.pieces));
    }
    co_return Result<void>();
  }

  Task<Result<void>> bring(Part part, std::vector<Buffer> pieces) {
    for (const Buffer& piece : pieces) {
      meta::ChangedRows changed;
      if (part.is_first)
        changed.rows = co_await meta::rows_in_piece(piece);
      else
        changed = co_await wire::decode<meta::ChangedRows>(piece);
      report_.rows += changed.rows.size();
      co_await put(part.shard, std::move(changed));
    }
    co_return Result<void>();
  }

  Task<Result<void>> put(ShardId shard, meta::ChangedRows changed) {
    meta::PutRows op;
    op.removed = std::move(changed.removed);
    std::size_t bytes = 0;
    for (const std::string& key : op.removed) {
      bytes += key.size();
      uploads_[shard].remove(key);
    }
    for (meta::Row& row : changed.rows) {
      if (meta::is_join_token(row)) continue;  // it may have been used or cancelled since
      uploads_[shard].put(row);
      if (auto tier = meta::tier_in(row)) tier_ = std::move(*tier);
      if (auto nodes = meta::node_map_in(row)) lost_nodes_ = std::move(*nodes);
      if (auto count = meta::counter_in(row, meta::kClientCounter)) last_client_ = *count;
      bytes += row.key.size() + row.value.size();
      op.rows.push_back(std::move(row));
      if (bytes < kRowBytesAtOnce) continue;
      co_await parts_.router.call(shard, std::exchange(op, {}));
      bytes = 0;
    }
    if (!op.rows.empty() || !op.removed.empty()) co_await parts_.router.call(shard, std::move(op));
    co_return Result<void>();
  }

  // What the copy names may have got to the store later. A cluster that goes on must know all objects that
  // there are: it deletes them one day, and must not give their names to others.
  Task<Result<void>> adopt_later_objects(ShardId shard) {
    // AdoptBlob would count up to each object's number, one by one.
    co_await set_blob_counter(shard, generation_of(found_.all.begun) + 1);
    const MetadataCopy& chosen = found_.chosen;
    const u64 own = generation_of(chosen.about.number);
    const u64 end = parts_.only_reads ? own + 1 : generation_of(found_.all.begun);
    for (u64 generation = own; generation < end; ++generation) {
      data::LaterObjects later;
      later.foreign = generation != own;
      later.uploads =
          later.foreign ? data::UploadsAtBackup{first_of_generation(generation), {}} : uploads_[shard];
      later.until = later.awaited = later.foreign ? 0 : chosen.shards[shard.value].last_object;
      if (const auto& last = last_of_generation_[generation].shards; shard.value < last.size())
        later.until = std::max(later.until, last[shard.value].last_object);
      later.and_more = !parts_.only_reads || !chosen.about.is_complete();
      co_await data::adopt_later_objects(parts_.router, parts_.store, parts_.env.executor(), parts_.spec.id,
                                         shard, std::move(later));
    }
    co_return Result<void>();
  }
  Task<Result<void>> set_blob_counter(ShardId shard, u64 generation) {
    return put_row(shard, meta::counter_row(data::kObjectCounter, first_of_generation(generation)));
  }
  Task<Result<void>> put_row(ShardId shard, meta::Row row) {
    meta::PutRows op;
    op.rows.push_back(std::move(row));
    co_await parts_.router.call(shard, std::move(op));
    co_return Result<void>();
  }
  Task<Result<void>> forget_flash(ShardId shard) {
    const data::LostContent lost = co_await data::forget_flash(parts_.router, shard);
    report_.lost_segments += lost.segments;
    report_.lost_bytes += lost.bytes;
    if (!parts_.only_reads) co_await set_blob_counter(shard, generation_of(found_.all.begun));
    co_return Result<void>();
  }

  // The backup names the original's bucket and credentials. No node must ever see those.
  Task<Result<void>> set_tier(const meta::SetTier& given) {
    tier_.state = meta::TierState::on;
    ++tier_.version;
    tier_.place = given.place;
    tier_.credentials = given.credentials;
    return put_row(ShardId{0}, meta::tier_row(tier_));
  }

  // One command ends it and restores the node map's settings, so that an interruption cannot lose them.
  Task<Result<void>> end_first_shard() {
    // A client that enrolled after the backup could not be revoked, and would get the rights of the next
    // client with its ID. A rehearsal on a copy of the bucket has the same generation, hence the random part.
    const u64 generation_begins = first_of_generation(generation_of(found_.all.begun));
    const u64 last_unknown = std::max(generation_begins, last_client_) +
                             parts_.env.random().between(cluster::kClientIdsPerRestore, kClientIdGapMax);
    co_await put_row(ShardId{0}, meta::counter_row(meta::kClientCounter, last_unknown));
    co_await put_row(ShardId{0}, meta::counter_row(meta::kSnapshotFloorCounter, generation_begins));
    meta::EndRestore op{cluster::founding_nodes(parts_.spec)};
    op.nodes->restore_settings(lost_nodes_);
    op.nodes->unknown_clients.push_back({last_client_ + 1, last_unknown});
    co_await parts_.router.call(ShardId{0}, std::move(op));
    co_return Result<void>();
  }

  // The other copies stay, and the cluster keeps what they name.
  Task<Result<void>> note_copies() {
    meta::NoteCopies op;
    const CopiesRecord& copies = found_.all;
    for (const auto* list : {&copies.kept, &copies.going})
      for (const KeptCopy& copy : *list) op.copies.push_back({copy.at, copy.complete});
    if (copies.keep_seconds) co_await put_row(ShardId{0}, meta::keep_copies_row(*copies.keep_seconds));
    op.record = wire::encode(copies);
    co_await parts_.router.call(ShardId{0}, std::move(op));
    co_return Result<void>();
  }

  Task<Result<void>> end(ShardId shard) {
    co_await parts_.router.call(shard, meta::EndRestore());
    co_return Result<void>();
  }

  const RestoreParts parts_;
  const CopyStore objects_;
  std::string signs_;  // of the original cluster, before its backups were listed
  FoundCopies found_;
  RestoreReport report_;
  std::map<ShardId, data::UploadsAtBackup> uploads_;
  std::map<u64, MetadataCopy> last_of_generation_;
  meta::Tier tier_;
  cluster::NodeMap lost_nodes_;
  u64 last_client_ = 0;
  std::string full_;    // why some shard cannot begin; empty: all can
  bool begun_ = false;  // some shard is being restored already
};

}  // namespace

Task<Result<RestoreReport>> restore_metadata(RestoreParts parts) {
  Restore restore(std::move(parts));
  co_return co_await restore.run().result();
}

}  // namespace claudefs::node
