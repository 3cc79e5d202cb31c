#include "data/detail/tier/blob_keeper.h"

#include "base/probe.h"
#include "data/detail/index/promises.h"
#include "data/detail/tier/blob_format.h"
#include "meta/restore.h"
#include "meta/warming.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kTidyRound = 20s;
// Nobody writes an object for so long. One that comes later would stay for ever, because nothing lists them.
constexpr runtime::Duration kWritingMost = 15min;

Task<void> BlobKeeper::run(ShardId shard) {
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), kTidyRound);
    if (store_.of(background_, shard) == nullptr) continue;
    runtime::report_outcome("tier_delete", co_await tidy(shard).result(), shard);
  }
}

Task<Result<void>> BlobKeeper::tidy(ShardId shard) {
  co_await background_.warm(shard, meta::reads_by(empty_blobs));
  const std::shared_ptr<objects::ObjectStore> objects = store_.of(background_, shard);
  const meta::ReadContext* state = background_.state(shard);
  if (objects == nullptr || state == nullptr) co_return Result<void>();
  GiveUpBlobs unfinished;
  RemoveBlobs dead;
  const std::vector<BlobRecord> empty = empty_blobs(*state);
  if (empty.empty()) co_return Result<void>();
  // A copy of the metadata may name what has gone since. With it the object has to be there.
  const meta::FindCopiesReply copies = co_await background_.router.call(ShardId{0}, meta::FindCopies());
  for (const BlobRecord& blob : empty) {
    if (!blob.settled && later(blob.begun, kWritingMost) > background_.wall()) continue;
    if (copies.may_name(blob.begun, blob.emptied)) continue;
    (blob.settled ? dead.blobs : unfinished.blobs).push_back(blob.id);
  }
  // These are deleted in the next round, unless a slow upload ends before this command.
  if (!unfinished.blobs.empty()) co_await background_.router.call(shard, std::move(unfinished));
  if (dead.blobs.empty()) co_return Result<void>();
  for (const BlobId blob : dead.blobs) {
    co_await confirm_store_owner(&background_.router);
    co_await objects->remove(blob_name(store_.cluster, blob));
  }
  CFS_PROBE(data_objects_deleted, "objects in which nothing lives are deleted");
  co_await background_.router.call(shard, std::move(dead));
  co_return Result<void>();
}

}  // namespace claudefs::data
