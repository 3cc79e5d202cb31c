// The metadata store of a simulated node: make_checked_kv(), whose flush() writes a checksummed image of the
// whole store to the node's simulated disk. RocksDB has threads and clocks of its own, so it is tested on
// real files instead (store/tests/kv_test.cpp).
//
// It behaves like RocksDB without its log: a crash loses the batches since the last flush, except for a
// prefix that may have become durable by itself. `DIRECTORY/image` is: u32 magic, u32 CRC-32C, then
// wire-encoded pairs. A new image is written to another file, flushed, and renamed.
#pragma once

#include <memory>

#include "runtime/scope.h"
#include "runtime/sync.h"
#include "store/kv_uncached.h"

namespace claudefs::simulator {

class ImageKv final : public store::Kv, public store::LayeredKv {
 public:
  // Errors: corrupt (the image fails its check), and those of the disk.
  static runtime::Task<Result<std::unique_ptr<store::Kv>>> open(runtime::Env& env, std::string directory) {
    return open_with_stalls(env, std::move(directory), nullptr);
  }
  // `stalled` must outlive the store.
  static runtime::Task<Result<std::unique_ptr<store::Kv>>> open_with_stalls(runtime::Env& env,
                                                                            std::string directory,
                                                                            const bool* stalled);

  ImageKv(runtime::Env& env, std::string directory);
  Result<std::optional<std::string>> get(std::string_view key) const override { return memory_->get(key); }
  Result<void> write(const store::KvBatch& batch) override;
  std::unique_ptr<store::Kv> add_partition(runtime::Env& env) override;
  // What it writes enters the image with the next flush of another view.
  std::unique_ptr<store::Kv> add_uncached(runtime::Env& env) override {
    return store::add_uncached(*memory_, env);
  }
  void set_cached_only(bool only) override { memory_->set_cached_only(only); }
  std::unique_ptr<store::Kv> snapshot() override { return memory_->snapshot(); }
  std::unique_ptr<store::KvIterator> iterate() const override { return memory_->iterate(); }
  runtime::Task<Result<void>> flush() override;
  bool is_stalled() const override { return stalled_ != nullptr && *stalled_; }
  u64 disk_bytes() const override { return image_bytes_; }

 private:
  class Partition;
  runtime::Task<Result<void>> load();
  runtime::Task<Result<void>> write_image();
  runtime::Task<void> flush_for(runtime::Executor* caller,
                                std::weak_ptr<runtime::Promised<Result<void>>> done);
  std::string path(const char* name) const { return directory_ + "/" + name; }

  runtime::Env& env_;
  std::string directory_;
  std::unique_ptr<store::Kv> memory_;
  const store::Kv* uncached_;  // within `memory_`
  const bool* stalled_ = nullptr;
  u64 image_bytes_ = 0;
  u64 written_ = 0, durable_ = 0;  // numbers of batches
  runtime::Mutex writing_;
  runtime::Scope scope_;  // last, because its coroutines use the other members
};

}  // namespace claudefs::simulator
