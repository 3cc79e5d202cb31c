// The KV cache API. The synchronous calls are a batch that is started, awaited and released.
#include <algorithm>
#include <atomic>
#include <cerrno>
#include <condition_variable>

#include "libclaudefs/detail/client.h"

namespace claudefs::libclaudefs {

struct KvBatch {
  kv::Batch batch;  // belongs to the client's thread until `done`
  std::mutex lock;
  std::condition_variable ended;
  std::atomic<bool> done = false, released = false;
};

namespace {

Task<void> run_kv_batch(Session* session, InodeId directory, std::shared_ptr<KvBatch> shared,
                        int timeout_ms) {
  const runtime::Instant began = session->env.now();
  kv::Batch& batch = shared->batch;
  const runtime::Instant deadline =
      timeout_ms < 0 ? runtime::Instant::never() : began + std::chrono::milliseconds(timeout_ms);
  co_await session->cache->run(directory, &batch, deadline);
  if (batch.operation != kv::Operation::lookup)
    for (const kv::Entry& entry : batch.entries)
      session->connection.record(
          batch.operation == kv::Operation::put ? OperationClass::write : OperationClass::read, began,
          std::min<u64>(entry.result.value_or(0), entry.buffer.size()));
  const std::lock_guard lock(shared->lock);
  shared->done = true;
  shared->ended.notify_all();
}

Task<Outcome> open_kv_directory(Session& session, std::string path, InodeId* directory, bool* read_only) {
  const path::TreeOptions& options = session.options().tree;
  if (!session.cache) {
    auto opened =
        co_await kv::Cache::open(session.env, session.connection.mount(), session.caller(), options.umask);
    if (!session.cache) session.cache = std::move(opened);
  }
  Result<client::Inode> inode = co_await session.tree->stat(path, session.caller()).result();
  if (!inode && inode.error().code == Errc::not_found)
    inode = co_await session.tree->make_directories(path, session.caller()).result();
  if (!inode) co_return fail(inode.error());
  if (inode->type != client::FileType::directory) co_return -ENOTDIR;
  co_await session.connection.files().flush_all();  // the cache's own session must find a new directory
  *directory = inode->id;
  *read_only = options.read_only;
  co_return 0;
}

i64 kv_result_of(const Result<u64>& result) {
  if (result) return static_cast<i64>(*result);
  if (is_retryable(result.error().code)) return -ETIMEDOUT;
  return result.error().code == Errc::out_of_range ? -ERANGE : -errno_of(result.error().code);
}

i64 run_kv(claudefs_kv* kv, unsigned operation, claudefs_kv_entry* entries, size_t count, int timeout_ms) {
  claudefs_kv_batch* batch = nullptr;
  if (const int refused = claudefs_kv_start(kv, operation, entries, count, timeout_ms, &batch))
    return refused;
  const i64 successes = claudefs_kv_wait(batch, -1);
  claudefs_kv_release(batch);
  return successes;
}

}  // namespace
}  // namespace claudefs::libclaudefs

namespace lib = claudefs::libclaudefs;

struct claudefs_kv {
  std::shared_ptr<lib::Client> client;
  claudefs::InodeId directory{};
  bool read_only = false;
};

struct claudefs_kv_batch {
  std::shared_ptr<lib::Client> client;
  std::shared_ptr<lib::KvBatch> shared;
  claudefs_kv_entry* entries;
};

int claudefs_kv_open(claudefs_client* client, const char* path, claudefs_kv** kv) {
  claudefs_kv opened;
  const auto status = lib::call(client, {path, kv}, lib::OperationClass::open, [&](lib::Session& session) {
    return lib::open_kv_directory(session, path, &opened.directory, &opened.read_only);
  });
  if (status != 0) return static_cast<int>(status);
  opened.client = client->client;
  *kv = new claudefs_kv(std::move(opened));
  return 0;
}

void claudefs_kv_close(claudefs_kv* kv) {
  if (kv != nullptr && !kv->client->is_inherited()) delete kv;
}

int claudefs_kv_start(claudefs_kv* kv, unsigned operation, claudefs_kv_entry* entries, size_t count,
                      int timeout_ms, claudefs_kv_batch** batch) {
  using claudefs::kv::Operation;
  if (kv == nullptr || batch == nullptr || (entries == nullptr && count != 0))
    return lib::invalid("an argument is NULL");
  if (operation < CLAUDEFS_KV_PUT || operation > CLAUDEFS_KV_LOOKUP) return lib::invalid("unknown operation");
  if (count > CLAUDEFS_KV_BATCH_MAX) return lib::invalid("a batch has at most 65536 entries");
  if (operation == CLAUDEFS_KV_PUT && kv->read_only) return lib::report(EROFS, "the client is read-only");
  const auto shared = std::make_shared<lib::KvBatch>();
  shared->batch.operation = operation == CLAUDEFS_KV_PUT      ? Operation::put
                            : operation == CLAUDEFS_KV_LOOKUP ? Operation::lookup
                                                              : Operation::get;
  for (const claudefs_kv_entry& given : std::span(entries, count)) {
    const size_t length = operation == CLAUDEFS_KV_LOOKUP ? 0 : given.length;
    if (given.key == nullptr || (given.buffer == nullptr && length != 0))
      return lib::invalid("a key or buffer is NULL");
    if (given.offset != 0 && operation != CLAUDEFS_KV_GET_RANGE)
      return lib::invalid("only CLAUDEFS_KV_GET_RANGE takes an offset");
    claudefs::kv::Entry& entry = shared->batch.entries.emplace_back();
    entry.key.assign(static_cast<const char*>(given.key),
                     std::min(given.key_length, claudefs::meta::kNameMax + 1));
    entry.buffer = {static_cast<std::byte*>(given.buffer), length};
    if (operation == CLAUDEFS_KV_GET_RANGE) entry.offset = given.offset;
  }
  shared->batch.with_buffers = [own = shared.get()](const std::function<void()>& access) {
    const std::lock_guard lock(own->lock);
    if (own->released) return false;
    access();
    return true;
  };
  const int refused =
      kv->client->post([shared, directory = kv->directory, timeout_ms](lib::Session& session) {
        session.calls.spawn(lib::run_kv_batch(&session, directory, shared, timeout_ms));
      });
  if (refused == 0) *batch = new claudefs_kv_batch{kv->client, shared, entries};
  return refused;
}

int64_t claudefs_kv_wait(claudefs_kv_batch* batch, int timeout_ms) {
  if (batch == nullptr) return lib::invalid("an argument is NULL");
  if (batch->client->is_inherited()) return lib::report(ENOTCONN, "the batch belongs to the parent process");
  lib::KvBatch& shared = *batch->shared;
  const auto is_done = [&shared] { return shared.done.load(); };
  if (timeout_ms == 0 && !is_done())
    return lib::report(EINPROGRESS, "");  // polling must not contend with the copies
  std::unique_lock lock(shared.lock);
  if (timeout_ms < 0)
    shared.ended.wait(lock, is_done);
  else if (!shared.ended.wait_for(lock, std::chrono::milliseconds(timeout_ms), is_done))
    return lib::report(EINPROGRESS, "");
  int64_t successes = 0;
  claudefs_kv_entry* out = batch->entries;
  for (const claudefs::kv::Entry& entry : shared.batch.entries) {
    out++->result = lib::kv_result_of(entry.result);
    successes += entry.result.has_value();
  }
  return successes;
}

void claudefs_kv_release(claudefs_kv_batch* batch) {
  if (batch == nullptr || batch->client->is_inherited()) return;
  const std::unique_ptr<claudefs_kv_batch> owned(batch);
  batch->shared->released = true;
  const std::lock_guard last_copy(batch->shared->lock);  // of one chunk
}

int64_t claudefs_kv_put(claudefs_kv* kv, claudefs_kv_entry* entries, size_t count, int timeout_ms) {
  return lib::run_kv(kv, CLAUDEFS_KV_PUT, entries, count, timeout_ms);
}

int64_t claudefs_kv_get(claudefs_kv* kv, claudefs_kv_entry* entries, size_t count, int timeout_ms) {
  return lib::run_kv(kv, CLAUDEFS_KV_GET, entries, count, timeout_ms);
}

int64_t claudefs_kv_longest_prefix(claudefs_kv* kv, claudefs_kv_entry* entries, size_t count,
                                   int timeout_ms) {
  const int64_t hits = lib::run_kv(kv, CLAUDEFS_KV_LOOKUP, entries, count, timeout_ms);
  if (hits <= 0) return hits;
  return std::find_if(entries, entries + count, [](const auto& entry) { return entry.result < 0; }) - entries;
}
