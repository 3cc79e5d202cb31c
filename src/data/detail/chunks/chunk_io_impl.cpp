#include "data/detail/chunks/chunk_io_impl.h"

#include "meta/session_volume.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr std::size_t kSegmentsAtOnce = 8;

static std::size_t parallel_writers(runtime::Env& env) {
  return std::clamp(env.network().io_reactors(), 1u, 16u);
}
// For so many of Options::pieces_bytes, one more is cached. Both then cover as much as extents of that size.
constexpr u64 kBytesPerRecord = 2_KiB, kBytesPerMove = 160;
constexpr u64 kMinMoves = 16384;
constexpr runtime::Duration kMapAge = 3s;
constexpr runtime::Duration kReportAgain = 20s;

std::unique_ptr<ChunkIo> ChunkIo::create(Parts parts, Options options) {
  return std::make_unique<ChunkIoImpl>(std::move(parts), options);
}

ChunkIoImpl::ChunkIoImpl(Parts parts, Options options)
    : env_(parts.env),
      router_(parts.router),
      domain_key_(parts.domain_key),
      unencrypted_key_(codec::unencrypted_domain(parts.domain_key)),
      epochs_(parts.env, parts.router, parts.domain_key),
      finder_(parts.env, parts.router),
      memory_(parts.env.executor(), kMemoryUnits * parallel_writers(parts.env)),
      writing_(parts.env.executor(), kSegmentsAtOnce * parallel_writers(parts.env)),
      nodes_(parts.env, parts.client, parts.router, parts.session),
      reservation_(parts.env, nodes_, scope_),
      direct_reader_({parts.env, nodes_, scope_, parts.session, options.signed_gets}),
      read_reporter_(parts.router, scope_, parts.session),
      joined_reads_(nodes_, scope_),
      reader_(parts.env, nodes_),
      pool_(parts.env, parts.router, parts.session),
      direct_(parts.env, nodes_, pool_),
      cache_bytes_(options.cache_bytes),
      pieces_bytes_(options.pieces_bytes),
      cache_(options.cache_bytes),
      disk_(options.disk),
      pieces_(options.pieces_bytes),
      directory_(parts.env, nodes_, parts.router, scope_,
                 std::max(options.pieces_bytes / kBytesPerRecord, SegmentDirectory::kMinRecords)),
      journal_(parts.env, nodes_, pool_, directory_, scope_),
      fetching_(scope_),
      fetching_bases_(scope_),
      moved_(std::max(options.pieces_bytes / kBytesPerMove, kMinMoves)),
      bases_(std::max(options.pieces_bytes / kBytesPerMove, kMinMoves)),
      scope_(parts.env.executor()) {
  // Each put has its own segments, and the blocks of a prefix are read in the order of their puts.
  if (meta::is_cache_volume(meta::volume_of(parts.session))) directory_.enable_prefetch();
  reader_.use_direct(direct_reader_);
  reader_.use_joined(joined_reads_);
  reader_.on_bad_copy([this](const ReportBadCopy& bad) { report(bad); });
}

Task<Result<void>> ChunkIoImpl::begin_call() {
  ++calls_;
  if (router_.shard_count() == 0) co_await router_.refresh();
  if (!watching_) {
    watching_ = true;
    scope_.spawn(watch_map(this));
  }
  co_return Result<void>();
}

// Reports each copy only now and then. The leader of its segment looks for itself, and what it makes anew has
// another generation. It may have done so already: then our record is old, though the other shards still give
// the bytes.
void ChunkIoImpl::report(const ReportBadCopy& bad) {
  const store::ShardKey key{bad.segment, bad.index, bad.generation};
  const runtime::Instant* before = reported_.find(key);
  if (!bad.lies && before != nullptr && env_.now() - *before < kReportAgain) return;
  reported_.put(key, env_.now(), 1);
  directory_.forget(bad.segment);
  scope_.spawn(send_report(&router_, bad));
}

Task<void> ChunkIoImpl::send_report(cluster::Router* router, ReportBadCopy bad) {
  (void)co_await router->call(shard_of(bad.segment), bad).result();
}

// Fetches the map now and then, so that a node that comes back is used again. Nothing else would fetch it,
// because no call fails then. Ends when there are no calls.
Task<void> ChunkIoImpl::watch_map(ChunkIoImpl* self) {
  // The cluster may have returned to full TLS while this client was idle.
  if (self->nodes_.map().strips_bypass_tls) co_await self->nodes_.refresh();
  while (self->calls_ != 0) {
    self->calls_ = 0;
    co_await self->env_.executor().sleep(kMapAge);
    co_await self->nodes_.refresh();
  }
  self->watching_ = false;
}

}  // namespace claudefs::data
