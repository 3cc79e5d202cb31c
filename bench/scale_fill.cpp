// For bench/idle-cost: adds synthetic records to the metadata store of a stopped node that replicates all
// shards. Segments are evicted ones, which need no strips. Files are empty, in directories that no path
// reaches. Never use it on a cluster that matters.
//
// usage: scale_fill CLUSTER_FILE DATA_DIRECTORY SHARDS segments|files FIRST COUNT
#include <cstdio>
#include <cstdlib>

#include <fmt/format.h>

#include "bootstrap/cluster_file.h"
#include "data/detail/index/records.h"
#include "data/detail/tier/records.h"
#include "meta/detail/keys.h"
#include "meta/detail/overlay.h"
#include "meta/names.h"
#include "meta/steps.h"
#include "node/node_keys.h"
#include "runtime/reactor.h"

namespace claudefs::data {
namespace {

// Writes rows as apply does, so that the segment index follows.
class Filler final : public meta::ApplyContext {
 public:
  explicit Filler(meta::StoredState& stored) : stored_(stored), overlay_(stored) {}
  Result<void> commit() { return stored_.write(overlay_.finish()); }

  std::optional<std::string> get(std::string_view key) const override { return overlay_.get(key); }
  void scan(std::string_view prefix, std::string_view first,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    overlay_.scan(prefix, first, visit);
  }
  ShardId shard() const override { return stored_.shard(); }
  u16 shard_count() const override { return stored_.shard_count(); }
  void put(std::string key, std::string value) override { overlay_.put(std::move(key), std::move(value)); }
  void remove(std::string key) override { overlay_.remove(std::move(key)); }
  Hlc hlc() const override { return {}; }
  Hlc tick() override { return {}; }
  const cluster::RequestId& request() const override { return request_; }
  void emit(ShardId, u16, Buffer) override { std::abort(); }
  bool lacks(const meta::QuotaSubject&, const meta::QuotaUse&) override { return false; }
  u64 next(std::string_view) override { std::abort(); }

 private:
  meta::StoredState& stored_;
  meta::Overlay overlay_;
  cluster::RequestId request_;
};

constexpr u64 kFirstNumber = u64{1} << 40;  // beyond what the shard's counters give out

void add_file(Filler& shard, u64 number) {
  constexpr u64 kFilesPerDirectory = 1000;
  const auto id = [&](u64 counter) {
    return InodeId::make(SiteId{0}, shard.shard(), kFirstNumber + counter);
  };
  const meta::Inode file{.id = id(number),
                         .type = meta::FileType::regular,
                         .mode = 0644,
                         .nlink = 1,
                         .volume = meta::kDefaultVolume};
  const meta::Dentry entry{fmt::format("file-{}", number), file.id, file.type};
  shard.store(meta::inode_key(file.id), file);
  shard.store(
      meta::dentry_key(meta::as_directory(id(number / kFilesPerDirectory)), meta::cookie_of(entry.name)),
      entry);
}

void add_segment(Filler& shard, u64 number) {
  SegmentRecord record;
  record.id = make_segment_id(SiteId{0}, shard.shard(), kFirstNumber + number);
  record.generation = 1;
  record.live_bytes = record.indexed_bytes = record.length = 2_MiB;
  record.ever_live = record.reduced = true;
  leave_flash(record);
  const BlobId blob{
      make_segment_id(SiteId{0}, shard.shard(), kFirstNumber + number / kBlobSegmentsMost).value};
  put_stored(shard, record.id,
             {blob, static_cast<u32>(number % kBlobSegmentsMost) * record.length, record.length});
  put_segment(shard, record);
}

runtime::Task<Result<void>> fill(runtime::Env* env, std::string cluster_file, std::string data, u16 shards,
                                 bool files, u64 first, u64 count) {
  constexpr u64 kBatch = 1024;
  const cluster::ClusterSpec spec =
      co_await bootstrap::load_cluster_file(cluster_file, [] { return "check the path"; });
  store::DeviceDirectories directories;
  directories.data = data;
  const node::KeyOptions options;
  node::NodeKeys keys(*env, directories, spec.secret, options);
  co_await keys.unlock();
  const std::unique_ptr<store::Kv> kv =
      co_await store::open_rocks(*env, directories.metadata(), {}, options.cipher);
  for (u16 shard = 0; shard < shards; ++shard) {
    meta::StoredState stored(*kv, ShardId{shard}, shards);
    const u64 end = (first + count) / shards;
    for (u64 number = first / shards; number < end;) {
      Filler filler(stored);
      for (const u64 stop = std::min(end, number + kBatch); number < stop; ++number)
        (files ? add_file : add_segment)(filler, number);
      co_await filler.commit();
    }
  }
  co_return co_await kv->flush().result();
}

runtime::Task<void> keep_outcome(runtime::Task<Result<void>> work, Result<void>* outcome) {
  *outcome = co_await std::move(work).result();
}

}  // namespace
}  // namespace claudefs::data

int main(int argc, char** argv) {
  using namespace claudefs;
  if (argc != 7) {
    fmt::print(stderr, "usage: scale_fill CLUSTER_FILE DATA_DIRECTORY SHARDS segments|files FIRST COUNT\n");
    return 2;
  }
  const auto reactor = runtime::Reactor::create();
  Result<void> done = reactor ? Result<void>() : fail(reactor.error());
  if (done)
    (*reactor)->run(data::keep_outcome(
        data::fill(&(*reactor)->env(), argv[1], argv[2], static_cast<u16>(std::stoul(argv[3])),
                   std::string_view(argv[4]) == "files", std::stoull(argv[5]), std::stoull(argv[6])),
        &done));
  if (!done) fmt::print(stderr, "scale_fill: {}\n", done.error().to_string());
  return done ? 0 : 1;
}
