#include "objects/counted_store.h"

#include <algorithm>
#include <cmath>

#include "base/log.h"

namespace claudefs::objects {

using runtime::Task;
using namespace std::chrono_literals;

constexpr double kRecentSeconds = 60;

double StoreWatch::recent_puts() const {
  const double age = std::chrono::duration<double>(env_.now() - recent_at_).count();
  return recent_puts_ * std::exp(-age / kRecentSeconds);
}
u64 StoreWatch::put_rate() const { return static_cast<u64>(recent_puts() / kRecentSeconds); }
void StoreWatch::note_put(u64 bytes) {
  recent_puts_ = recent_puts() + static_cast<double>(bytes);
  recent_at_ = env_.now();
}

void StoreWatch::note_failure(const Error& error) {
  if (!failing_since_) failing_since_ = env_.now();
  figures_.last_error = error.text;
  figures_.failed_at = static_cast<u64>(env_.wall_now().ns / 1'000'000'000);
  if (env_.now() < quiet_until_) return;
  quiet_until_ = env_.now() + 1min;
  log::warn("tier", "the object store fails", {log::kv("error", error.text)});
}

class CountedStore final : public ObjectStore {
 public:
  CountedStore(std::unique_ptr<ObjectStore> store, std::shared_ptr<StoreWatch> watch)
      : watch_(std::move(watch)), store_(std::move(store)) {}

  Task<Result<void>> put(std::string name, std::vector<Buffer> content) override {
    u64 size = 0;
    for (const Buffer& piece : content) size += piece.size();
    const runtime::Instant began = watch_->env_.now();
    const Result<void> done = co_await store_->put(std::move(name), std::move(content)).result();
    count(watch_->figures_.put, began, size, done ? nullptr : &done.error());
    if (done && size >= 1_MiB) watch_->note_put(size);
    co_return done;
  }
  Task<Result<Buffer>> get(std::string name, u64 offset, u64 length) override {
    const runtime::Instant began = watch_->env_.now();
    Result<Buffer> got = co_await store_->get(std::move(name), offset, length).result();
    // To ask for what is not there is no failure of the store.
    const bool answers = got || got.error().code == Errc::not_found;
    count(watch_->figures_.get, began, got ? got->size() : 0, answers ? nullptr : &got.error());
    co_return got;
  }
  Task<Result<void>> remove(std::string name) override {
    const runtime::Instant began = watch_->env_.now();
    const Result<void> done = co_await store_->remove(std::move(name)).result();
    count(watch_->figures_.remove, began, 0, done ? nullptr : &done.error());
    co_return done;
  }
  // What somebody else gets costs as much.
  Result<SignedGet> sign_get(std::string name, u64 offset, u64 length) override {
    Result<SignedGet> out = store_->sign_get(std::move(name), offset, length);
    if (!out) return out;
    ++watch_->figures_.get.requests;
    watch_->figures_.get.bytes += length;
    return out;
  }

 private:
  void count(RequestFigures& figures, runtime::Instant began, u64 bytes, const Error* error) {
    ++figures.requests;
    if (error == nullptr) {
      figures.bytes += bytes;
      watch_->note_success();
      return;
    }
    ++figures.errors;
    if (!watch_->failing_since_) watch_->failing_since_ = std::max(began, watch_->last_success_);
    watch_->note_failure(*error);
  }

  const std::shared_ptr<StoreWatch> watch_;
  const std::unique_ptr<ObjectStore> store_;
};

std::unique_ptr<ObjectStore> count_requests(std::unique_ptr<ObjectStore> store,
                                            std::shared_ptr<StoreWatch> watch) {
  return std::make_unique<CountedStore>(std::move(store), std::move(watch));
}

}  // namespace claudefs::objects
