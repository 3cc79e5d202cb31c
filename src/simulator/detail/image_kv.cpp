#include "simulator/detail/image_kv.h"

#include "base/crc32c.h"
#include "simulator/detail/checked_kv.h"
#include "store/kv_caches.h"
#include "store/memory_kv.h"
#include "wire/codec.h"

namespace claudefs::simulator {
namespace {

constexpr u32 kMagic = 0x56'4b'4d'53;  // "SMKV"
// One write in so many makes the store flush by itself, like RocksDB with a full memtable.
constexpr u64 kOwnFlushOneIn = 400;

Buffer encode(const store::Kv& kv) {
  wire::Writer body;
  const std::unique_ptr<store::KvIterator> at = kv.iterate();
  for (at->seek({}); at->valid(); at->next()) {
    body.put(std::string(at->key()));
    body.put(std::string(at->value()));
  }
  const Buffer content = std::move(body).finish();
  wire::Writer out;
  out.fixed32(kMagic);
  out.fixed32(crc32c(content));
  out.raw(content);
  return std::move(out).finish();
}

Result<store::KvBatch> decode(const Buffer& bytes) {
  wire::Reader head(bytes);
  const u32 magic = head.fixed32();
  const u32 checksum = head.fixed32();
  if (!head.ok() || magic != kMagic || crc32c(bytes.slice(8)) != checksum)
    return fail(Errc::corrupt, "the image of the metadata store is damaged; wipe the node and join it anew");
  wire::Reader in(bytes.slice(8));
  store::KvBatch batch;
  while (in.ok() && in.left() != 0) {
    std::string key, value;
    in.get(key);
    in.get(value);
    batch.put(std::move(key), std::move(value));
  }
  return batch;
}

runtime::Task<void> flush_by_itself(store::Kv* kv) { (void)co_await kv->flush().result(); }

void flush_now_and_then(store::Kv& kv, runtime::Env& env, runtime::Scope& scope) {
  if (env.random().next() % kOwnFlushOneIn == 0 && scope.running() == 0) scope.spawn(flush_by_itself(&kv));
}

}  // namespace

ImageKv::ImageKv(runtime::Env& env, std::string directory)
    : env_(env), directory_(std::move(directory)), writing_(env.executor()), scope_(env.executor()) {
  auto rows = std::make_unique<store::MemoryKv>();
  uncached_ = rows.get();
  memory_ = make_checked_kv(std::move(rows), crc32c(as_bytes(std::to_string(env.wall_now().ns))));
}

// The main reactor writes the image.
class ImageKv::Partition final : public store::KvWrapper {
 public:
  Partition(ImageKv& whole, runtime::Env& env)
      : KvWrapper(whole.memory_->add_partition(env)), whole_(whole), env_(env), scope_(env.executor()) {}

  Result<void> write(const store::KvBatch& batch) override {
    TRY(below().write(batch));
    flush_now_and_then(*this, env_, scope_);
    return {};
  }
  runtime::Task<Result<void>> flush() override {
    co_await below().flush();
    const auto done = std::make_shared<runtime::Promised<Result<void>>>(env_.executor());
    whole_.env_.executor().post_remote(
        [whole = &whole_, caller = &env_.executor(), weak = std::weak_ptr(done)] {
          if (!weak.expired()) whole->scope_.spawn(whole->flush_for(caller, weak));
        });
    co_return co_await done->wait().result();
  }
  bool is_stalled() const override { return whole_.is_stalled(); }

 private:
  ImageKv& whole_;
  runtime::Env& env_;
  runtime::Scope scope_;
};

std::unique_ptr<store::Kv> ImageKv::add_partition(runtime::Env& env) {
  return std::make_unique<Partition>(*this, env);
}

runtime::Task<void> ImageKv::flush_for(runtime::Executor* caller,
                                       std::weak_ptr<runtime::Promised<Result<void>>> done) {
  ++written_;
  const Result<void> flushed = co_await flush().result();
  caller->post_remote([done, flushed] {
    if (const auto waiting = done.lock()) waiting->set(flushed);
  });
}

runtime::Task<Result<std::unique_ptr<store::Kv>>> ImageKv::open_with_stalls(runtime::Env& env,
                                                                            std::string directory,
                                                                            const bool* stalled) {
  auto kv = std::make_unique<ImageKv>(env, std::move(directory));
  kv->stalled_ = stalled;
  co_await env.disk().make_directory(kv->directory_);
  co_await kv->load();
  co_return std::unique_ptr<store::Kv>(std::move(kv));
}

runtime::Task<Result<void>> ImageKv::load() {
  Result<std::unique_ptr<runtime::File>> file =
      co_await env_.disk().open(path("image"), runtime::OpenMode::read_only).result();
  if (!file && file.error().code == Errc::not_found) co_return Result<void>();
  if (!file) co_return fail(file.error());
  co_await env_.disk().sync_directory(directory_);  // the last process may have died after its rename
  const u64 size = co_await (*file)->size();
  Buffer bytes = Buffer::allocate(size);
  co_await (*file)->read_at(0, bytes.mutable_span());
  const store::KvBatch batch = co_await decode(bytes);
  image_bytes_ = size;
  co_await memory_->write(batch);
  co_return co_await memory_->flush().result();  // so that partitions find their rows
}

Result<void> ImageKv::write(const store::KvBatch& batch) {
  TRY(memory_->write(batch));
  ++written_;
  flush_now_and_then(*this, env_, scope_);
  return {};
}

runtime::Task<Result<void>> ImageKv::flush() {
  auto turn = co_await writing_.lock();
  if (durable_ == written_) co_return Result<void>();
  co_return co_await write_image().result();
}

runtime::Task<Result<void>> ImageKv::write_image() {
  const u64 has = written_;
  co_await memory_->flush();
  const Buffer bytes = encode(*uncached_);
  Result<std::unique_ptr<runtime::File>> old =
      co_await env_.disk().open(path("new"), runtime::OpenMode::create).result();
  if (!old) co_return fail(old.error());
  co_await (*old)->truncate(0);
  std::vector<Buffer> whole(1, bytes);
  co_await (*old)->write_at(0, std::move(whole));
  co_await (*old)->flush();
  co_await env_.disk().rename(path("new"), path("image"));
  co_await env_.disk().sync_directory(directory_);
  image_bytes_ = bytes.size();
  durable_ = has;
  co_return Result<void>();
}

}  // namespace claudefs::simulator
