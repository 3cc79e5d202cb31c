#include <fmt/format.h>

#include "base/pieces.h"
#include "runtime/scope.h"
#include "store/detail/blocks.h"
#include "store/detail/device_keeper.h"
#include "store/detail/shard_place.h"

namespace claudefs::store::detail {

namespace {
using runtime::Task;
using Keeper = std::shared_ptr<DeviceKeeper>;

// Units that were taken for a shard. Returns them, unless the keeper was told of the shard.
class Taken {
 public:
  Taken(Keeper keeper, std::vector<Run> runs) : keeper_(std::move(keeper)), runs_(std::move(runs)) {
    keeper_->begin_writing();
  }
  Taken(const Taken&) = delete;
  Taken& operator=(const Taken&) = delete;
  ~Taken() {
    if (!runs_.empty()) keeper_->release_units(hand_on());
  }

  const std::vector<Run>& runs() const { return runs_; }
  std::vector<Run> hand_on() {
    keeper_->end_writing();
    return std::exchange(runs_, {});
  }

 private:
  Keeper keeper_;
  std::vector<Run> runs_;
};

Task<Result<void>> put_shard(Keeper keeper, ShardInfo info, std::vector<Buffer> image,
                             runtime::Lifetime lifetime) {
  Taken taken(keeper, co_await keeper->take(units_of_shard(info.length)));
  const u64 epoch = keeper->epoch();
  std::vector<Buffer> left = in_blocks(std::move(image));
  for (const Run& run : taken.runs())
    co_await keeper->write_units(run.start, split_off(left, u64{run.count} * kUnitBytes), lifetime);
  co_return co_await keeper->keep(info, taken.hand_on(), epoch).result();
}

Task<Result<void>> verify_entries(Keeper keeper, ShardKey key) {
  co_await keeper->probe(key);
  co_return co_await keeper->verify(key).result();
}

Task<Result<void>> probe_units(Keeper keeper, ShardKey key) {
  co_return co_await keeper->probe(key).result();
}

class DeviceImage final : public ShardImage {
 public:
  DeviceImage(Keeper keeper, const Strip& strip)
      : keeper_(std::move(keeper)), first_(strip.runs.front().start), pieces_(strip.pieces()) {
    keeper_->begin_reading(first_);
  }
  ~DeviceImage() override { keeper_->end_reading(first_); }
  Task<Result<std::size_t>> read_at(u64 offset, MutableByteSpan into) override {
    return read(keeper_, pieces_, offset, into);
  }

 private:
  static Task<Result<std::size_t>> read(Keeper keeper, std::vector<Piece> pieces, u64 offset,
                                        MutableByteSpan into) {
    co_return co_await read_pieces(reader_of(keeper->file()), place_of_unit, std::move(pieces), offset, into)
        .result();
  }

  Keeper keeper_;
  u32 first_;
  std::vector<Piece> pieces_;
};

class DevicePlace final : public ShardPlace {
 public:
  DevicePlace(runtime::Env& env, Keeper keeper, StripIndex& index)
      : index_(index), keeper_(std::move(keeper)), background_(env.executor()) {}

  const std::string& name() const override { return keeper_->path(); }
  std::string name_of(const ShardInfo& info) const override {
    const std::optional<Strip> strip = index_.find(info.key);
    const auto [path, offset] =
        keeper_->locate(strip && !strip->runs.empty() ? strip->runs.front().start : 0);
    return fmt::format("{}, {} at {}", path, shard_file_name(info), offset);
  }
  Task<Result<void>> open() override {
    co_await keeper_->open();
    background_.spawn(run(keeper_, &DeviceKeeper::write_tables));
    background_.spawn(run(keeper_, &DeviceKeeper::discard));
    co_return Result<void>();
  }
  Task<Result<void>> check() override { return keeper_->check(); }
  double checked_share() const override { return keeper_->checked_share(); }
  u64 bytes_of(u32 length) const override { return u64{units_of_shard(length)} * kUnitBytes; }
  u64 bytes_most() const override { return u64{keeper_->units()} * kUnitBytes; }

  Task<Result<void>> put(ShardInfo info, std::vector<Buffer> image, runtime::Lifetime lifetime) override {
    return put_shard(keeper_, info, std::move(image), lifetime);
  }
  Task<Result<std::unique_ptr<ShardImage>>> find(ShardInfo info) override {
    const std::optional<Strip> strip = index_.find(info.key);
    if (!strip) co_return fail(Errc::not_found, name_of(info));
    co_return std::unique_ptr<ShardImage>(new DeviceImage(keeper_, *strip));
  }
  Task<Result<void>> remove(ShardInfo info) override {
    const std::optional<Strip> strip = index_.erase(info.key);
    co_await index_.status();
    if (!strip) co_return fail(Errc::not_found, name_of(info));
    keeper_->remove(*strip);
    co_return Result<void>();
  }
  Task<Result<void>> verify(ShardInfo info) override { return verify_entries(keeper_, info.key); }
  Task<Result<void>> probe(ShardInfo info) override { return probe_units(keeper_, info.key); }
  Task<void> stop() override {
    keeper_->stop();
    co_await background_.join();
  }

 private:
  static Task<void> run(Keeper keeper, Task<void> (DeviceKeeper::*work)()) { co_await (*keeper.*work)(); }

  StripIndex& index_;
  Keeper keeper_;
  runtime::Scope background_;
};
}  // namespace

std::unique_ptr<ShardPlace> shards_on_device(runtime::Env& env, std::string path,
                                             std::unique_ptr<runtime::File> file, DeviceId device,
                                             StripIndex& index) {
  return shards_in_units(
      env, std::make_shared<DeviceKeeper>(env, std::move(path), std::move(file), device, index), index);
}

std::unique_ptr<ShardPlace> shards_in_units(runtime::Env& env, std::shared_ptr<DeviceKeeper> keeper,
                                            StripIndex& index) {
  return std::make_unique<DevicePlace>(env, std::move(keeper), index);
}

}  // namespace claudefs::store::detail
