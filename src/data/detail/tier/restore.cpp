#include "data/restore.h"

#include <algorithm>

#include "base/mutant.h"
#include "data/detail/index/records.h"
#include "data/detail/tier/blob_format.h"

namespace claudefs::data {

using runtime::Task;

namespace {

// So many objects may be missing one behind the other: they were being written when the cluster was lost.
constexpr u64 kMissingMost = 16;

Task<Result<std::optional<BlobHead>>> look_for(objects::ObjectStore* store, net::ClusterId cluster,
                                               BlobId blob) {
  const Result<Buffer> bytes = co_await store->get(blob_name(cluster, blob), 0, kBlobHeadBytes).result();
  if (!bytes && bytes.error().code == Errc::not_found) co_return std::optional<BlobHead>();
  if (!bytes) co_return fail(bytes.error());
  Result<BlobHead> head = parse_blob_head(bytes->span());
  if (!head || head->cluster != cluster || head->blob != blob) co_return std::optional<BlobHead>();
  co_return std::optional(std::move(*head));
}

// Returns false if the store does not have the object.
Task<Result<bool>> adopt_object(cluster::Router& router, objects::ObjectStore& store, net::ClusterId cluster,
                                ShardId shard, u64 number, const LaterObjects& later) {
  AdoptBlob op;
  op.blob = BlobId{make_segment_id(SiteId{0}, shard, number).value};
  op.awaited = number <= std::max(later.awaited, later.uploads.last);
  const std::optional<BlobHead> head = co_await look_for(&store, cluster, op.blob);
  if (!head) co_return false;
  for (const BlobHead::Part& part : head->parts) {
    if (!later.foreign) op.segments.push_back({part.segment, part.offset, part.length});
    op.length = u64{part.offset} + part.length;
  }
  co_await router.call(shard, std::move(op));
  co_return true;
}

}  // namespace

void UploadsAtBackup::put(const meta::Row& row) {
  if (const auto counter = meta::counter_in(row, kObjectCounter)) last = *counter;
  if (!row.key.starts_with(kBlobPrefix)) return;
  remove(row.key);
  if (const auto blob = wire::decode<BlobRecord>(as_bytes(row.value)); blob && !blob->settled)
    in_flight.insert(blob->id.value & InodeId::kLocalMask);
}

void UploadsAtBackup::remove(std::string_view key) {
  if (!key.starts_with(kBlobPrefix)) return;
  if (const auto id = parse_segment_key(key)) in_flight.erase(id->value & InodeId::kLocalMask);
}

Task<Result<void>> adopt_later_objects(cluster::Router& router, objects::ObjectStore& store,
                                       net::ClusterId cluster, ShardId shard, LaterObjects later) {
  if (CFS_MUTANT(data_restore_drops_uploads)) later.uploads.in_flight.clear();
  for (const u64 number : later.uploads.in_flight)
    co_await adopt_object(router, store, cluster, shard, number, later);
  u64 missing = 0;
  for (u64 number = later.uploads.last + 1;
       number <= later.until || (later.and_more && missing < kMissingMost); ++number) {
    const bool found = co_await adopt_object(router, store, cluster, shard, number, later);
    missing = found || number <= later.until ? 0 : missing + 1;
  }
  co_return Result<void>();
}

Task<Result<LostContent>> forget_flash(cluster::Router& router, ShardId shard) {
  LostContent lost;
  ForgetFlashReply reply;
  do {
    reply = co_await router.call(shard, ForgetFlash{reply.after});
    lost.segments += reply.lost_segments;
    lost.bytes += reply.lost_bytes;
  } while (reply.more);
  co_return lost;
}

}  // namespace claudefs::data
