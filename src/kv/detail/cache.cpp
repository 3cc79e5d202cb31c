#include "kv/cache.h"

#include <algorithm>

#include "base/mutant.h"
#include "data/chunk_reactors.h"
#include "kv/detail/index.h"
#include "meta/squash.h"
#include "runtime/deadline.h"

namespace claudefs::kv {
namespace {

using runtime::Task;

constexpr u64 kChunkBytesMax = 504_KiB;  // four fit into a segment, with their proofs
constexpr u64 kPutGroupBytes = 8_MiB;    // smaller values share segments and commits
constexpr u64 kInFlightBytes = 64_MiB;   // of puts, and of gets
static_assert(kValueBytesMax / kChunkBytesMax < meta::kCacheExtentsMax);

struct Item {
  Entry* entry;
  meta::PutFiles::File file;
  meta::Hlc valid_until{};
};
using Items = std::vector<Item>;

struct Job {
  InodeId directory;
  Batch* batch;
  u32 reroutes = 0;
};

void fail_all(const Items& items, const Error& error) {
  for (const Item& item : items) item.entry->result = fail(error);
}

class ClusterCache final : public Cache {
 public:
  ClusterCache(runtime::Env& env, client::ClusterMount& mount, const meta::OpenSessionReply& session,
               meta::Caller caller, u16 umask)
      : env_(env),
        files_(mount.files()),
        chunks_(data::create_spread_chunk_io(
            {env, mount.rpc(), mount.router(), session.session, session.domain_key}, {.cache_bytes = 0},
            mount.links())),
        index_(env, mount.router(), session.session, std::move(caller), umask),
        putting_(env.executor(), kInFlightBytes),
        getting_(env.executor(), kInFlightBytes) {}

  Task<void> run(InodeId directory, Batch* batch, runtime::Instant deadline) override {
    (void)co_await runtime::with_deadline(env_.executor(), deadline, run_all(Job(directory, batch)));
  }
  Task<void> flush() override { return index_.flush(); }

 private:
  Task<Result<void>> run_all(Job job) {
    co_await files_.gate().admit(qos::Resource::ops, job.batch->entries.size());
    const bool is_put = job.batch->operation == Operation::put;
    std::vector<Task<void>> groups;
    Items items;
    u64 bytes = 0;
    for (Entry& entry : job.batch->entries) {
      Result<std::string> name = file_name_of(entry.key);
      if (is_put && entry.buffer.size() > kValueBytesMax)
        name = fail(Errc::file_too_big, "a value has at most 256 MiB");
      if (!name) {
        entry.result = fail(name.error());
        continue;
      }
      items.push_back({&entry, {std::move(*name), {}}});
      bytes += std::max<u64>(entry.buffer.size(), kPutGroupBytes / meta::kCacheBatchMax);
      if (is_put && bytes >= kPutGroupBytes)
        groups.push_back(put(job, std::exchange(items, {}), std::exchange(bytes, 0)));
    }
    if (!items.empty())
      groups.push_back(is_put ? put(job, std::move(items), bytes) : route(job, std::move(items)));
    co_await runtime::join_all(env_.executor(), std::move(groups));
    co_return Result<void>();
  }

  // Each fragment proceeds alone, so a shard that is down delays only its own keys.
  Task<void> route(Job job, Items items) {
    const auto send = job.batch->operation == Operation::put ? &ClusterCache::commit : &ClusterCache::find;
    std::map<InodeId, Items> by_parent;
    std::vector<Task<void>> requests;
    for (Item& item : items) {
      const InodeId parent = index_.parent_of(job.directory, item.file.name);
      Items& group = by_parent[parent];
      if (group.size() == meta::kCacheBatchMax)
        requests.push_back((this->*send)(job, parent, std::exchange(group, {})));
      group.push_back(std::move(item));
    }
    for (auto& [parent, group] : by_parent) requests.push_back((this->*send)(job, parent, std::move(group)));
    co_await runtime::join_all(env_.executor(), std::move(requests));
  }

  Task<void> retry_or_fail(Job job, Items items, Error error) {
    constexpr u32 kReroutesMax = 32;
    if (++job.reroutes <= kReroutesMax && co_await index_.reroute(job.directory, error.code))
      co_await route(job, std::move(items));
    else
      fail_all(items, error);
  }

  Task<void> put(Job job, Items items, u64 bytes) {
    const auto memory = co_await putting_.acquire(std::min(bytes, kInFlightBytes));
    u64 value_bytes = 0;
    for (const Item& item : items) value_bytes += item.entry->buffer.size();
    const auto timer = co_await files_.gate().admit(qos::Resource::write, value_bytes);
    if (const Result<void> stored = co_await store(job, &items); !stored)
      co_return fail_all(items, stored.error());
    co_await route(job, std::move(items));
  }

  Task<Result<void>> store(Job job, Items* items) {
    std::vector<Buffer> chunks;
    for (Item& item : *items) {
      const ByteSpan value = item.entry->buffer;
      u64 offset = 0;
      for (u64 left = (value.size() + kChunkBytesMax - 1) / kChunkBytesMax; left > 0; --left) {
        const ByteSpan part = value.subspan(offset, (value.size() - offset) / left);
        if (!job.batch->with_buffers([&] { chunks.push_back(data::unique_chunk(part, env_.random())); }))
          co_return fail(Errc::cancelled);
        item.file.extents.push_back({offset, part.size(), {}});
        offset += part.size();
      }
    }
    const meta::VolumePolicy& policy = files_.volume().policy;
    chunks_->set_codec({policy.compression, policy.data.encrypt});
    const data::StoredChunks stored = co_await chunks_->store_unique(std::move(chunks));
    auto next = stored.chunks.begin();
    for (Item& item : *items) {
      item.valid_until = stored.valid_until;
      for (meta::Extent& extent : item.file.extents) extent.content = next++->ref;
    }
    co_return Result<void>();
  }

  Task<void> commit(Job job, InodeId parent, Items items) {
    std::vector<meta::PutFiles::File> files;
    for (const Item& item : items) files.push_back(item.file);
    const auto results = co_await index_.put(parent, std::move(files), items.front().valid_until);
    if (!results) co_return co_await retry_or_fail(job, std::move(items), results.error());
    Items again;
    for (std::size_t i = 0; i < items.size(); ++i) {
      Entry& entry = *items[i].entry;
      if (const Errc result = (*results)[i]; result == Errc::moved)
        again.push_back(std::move(items[i]));
      else
        entry.result = result == Errc::ok ? Result<u64>(entry.buffer.size()) : fail(result);
    }
    if (!again.empty()) co_await retry_or_fail(job, std::move(again), fail(Errc::moved).error());
  }

  Task<void> find(Job job, InodeId parent, Items items) {
    std::vector<std::string> names;
    for (const Item& item : items) names.push_back(item.file.name);
    auto found = co_await index_.find(parent, std::move(names), job.batch->operation == Operation::get);
    if (!found) co_return co_await retry_or_fail(job, std::move(items), found.error());
    std::vector<Task<void>> reads;
    for (std::size_t i = 0; i < items.size(); ++i)
      reads.push_back(finish(job, parent, std::move(items[i]), std::move((*found)[i])));
    co_await runtime::join_all(env_.executor(), std::move(reads));
  }

  Task<void> finish(Job job, InodeId parent, Item item, Index::Found found) {
    Entry* const entry = item.entry;
    entry->result = co_await read(job, entry, std::move(found));
    const Errc error = entry->result ? Errc::ok : entry->result.error().code;
    if (error == Errc::stale || error == Errc::corrupt)
      entry->result = fail(Errc::not_found);  // evicted since, or lost
    // Engines do not store what a lookup finds.
    if (error == Errc::corrupt) (void)co_await index_.unlink(parent, std::move(item.file.name));
  }

  Task<Result<u64>> read(Job job, const Entry* entry, Index::Found found) {
    const bool is_get = job.batch->operation == Operation::get;
    const Index::Found file = co_await index_.resolve(std::move(found), is_get);
    if (!is_get) co_return file.size;
    const u64 begin = entry->offset.value_or(0), length = entry->offset ? entry->buffer.size() : file.size;
    if (length > entry->buffer.size() || begin > file.size || length > file.size - begin)
      co_return fail(Errc::out_of_range, fmt::format("the value has {} bytes", file.size));
    const auto memory = co_await getting_.acquire(std::min(length, kInFlightBytes));
    const auto timer = co_await files_.gate().admit(qos::Resource::read, length);
    std::vector<Task<Result<Buffer>>> reads;
    for (const meta::Extent& extent : file.extents)
      if (extent.offset < begin + length && extent.offset + extent.length > begin)
        reads.push_back(read_extent(meta::part_of(extent, begin, begin + length)));
    std::vector<Buffer> pieces;
    u64 bytes = 0;
    for (Result<Buffer>& piece : co_await runtime::join_all(env_.executor(), std::move(reads))) {
      if (!piece && CFS_MUTANT(kv_partial_hit)) co_return file.size;
      pieces.push_back(co_await std::move(piece));
      bytes += pieces.back().size();
    }
    if (bytes != length) co_return fail(Errc::not_found, "the file has holes, or too many extents");
    index_.touch(file);  // only after a hit, so that unreadable values age out
    std::byte* to = entry->buffer.data();
    for (const Buffer& piece : pieces)
      if (!job.batch->with_buffers([&] { to = copy_bytes(piece, to); })) co_return fail(Errc::cancelled);
    co_return file.size;
  }

  Task<Result<Buffer>> read_extent(meta::Extent extent) {
    if (const auto* data = std::get_if<meta::InlineData>(&extent.content)) co_return data->bytes;
    const auto& ref = std::get<meta::ChunkRef>(extent.content);
    const Buffer chunk = co_await chunks_->read(ref);
    if (ref.offset_in_chunk + extent.length > chunk.size())
      co_return fail(Errc::corrupt, "an extent exceeds its chunk");
    co_return chunk.slice(ref.offset_in_chunk, extent.length);
  }

  runtime::Env& env_;
  client::FileSystem& files_;
  std::unique_ptr<data::ChunkIo> chunks_;
  Index index_;
  runtime::Semaphore putting_, getting_;
};

}  // namespace

Task<Result<std::unique_ptr<Cache>>> Cache::open(runtime::Env& env, client::ClusterMount& mount,
                                                 meta::Caller caller, u16 umask) {
  const client::Options& options = mount.files().options();
  const meta::OpenSession op{options.client_name, options.squash_root, mount.files().volume().id};
  if (!meta::is_cache_volume(op.volume))
    co_return fail(
        Errc::invalid_argument,
        fmt::format("'{}' is not a cache volume: create one with `claudefs volume create NAME cache=SIZE`",
                    options.volume));
  const meta::OpenSessionReply session = co_await mount.router().call(ShardId{0}, op);
  if (meta::is_squashed(session.session)) meta::squash(caller);
  co_return std::make_unique<ClusterCache>(env, mount, session, std::move(caller), umask);
}

}  // namespace claudefs::kv
