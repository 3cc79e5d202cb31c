#include <fmt/format.h>

#include "base/mutant.h"
#include "runtime/scope.h"
#include "store/detail/blocks.h"
#include "store/detail/shard_place.h"
#include "store/detail/zone_log.h"

namespace claudefs::store::detail {
namespace {
using runtime::Task;
using ZoneLogPtr = std::shared_ptr<ZoneLog>;

// Images stay open for long, so they must not hold up the reset of a zone. They follow their strip instead.
class ZoneImage final : public ShardImage {
 public:
  ZoneImage(ZoneLogPtr zones, Strip strip)
      : zones_(std::move(zones)), strip_(std::move(strip)), resets_(zones_->resets_under(strip_)) {}

  Task<Result<std::size_t>> read_at(u64 offset, MutableByteSpan into) override {
    for (;;) {
      co_await follow();
      const Strip strip = strip_;  // another read may follow it meanwhile
      const u64 resets = resets_;
      Result<std::size_t> got =
          co_await read_pieces(reader_of(zones_->file()), zoned_offset, strip.pieces(), offset, into)
              .result();
      if (zones_->resets_under(strip) == resets || CFS_MUTANT(store_zone_read_ignores_reset)) co_return got;
    }
  }

 private:
  Result<void> follow() {
    if (zones_->resets_under(strip_) == resets_) return {};
    const std::optional<Strip> moved = zones_->index().find(strip_.info.key);
    TRY(zones_->index().status());
    if (!moved) return fail(Errc::not_found, shard_file_name(strip_.info) + " was removed");
    strip_ = *moved;
    resets_ = zones_->resets_under(strip_);
    return {};
  }

  ZoneLogPtr zones_;
  Strip strip_;
  u64 resets_;
};

class ZonePlace final : public ShardPlace {
 public:
  ZonePlace(runtime::Executor& executor, ZoneLogPtr zones)
      : zones_(std::move(zones)), background_(executor) {}

  const std::string& name() const override { return zones_->path(); }
  std::string name_of(const ShardInfo& info) const override {
    return fmt::format("{}, {}", name(), shard_file_name(info));
  }
  Task<Result<void>> open() override {
    zones_->index().shared()->change_files([this](SharedStrips::Files& files) {
      files.offset_of_unit = zoned_offset;
      files.by_number[0] = runtime::share(zones_->file());
    });
    return zones_->open();
  }
  Task<Result<void>> check() override {
    co_await zones_->recover();
    background_.spawn(zones_->run());
    co_return Result<void>();
  }
  double checked_share() const override { return zones_->recovered_share(); }
  u64 bytes_of(u32 length) const override { return zoned_offset(units_of_shard(length)); }
  u64 bytes_most() const override { return zones_->capacity_bytes(); }

  // The log orders all appends, so its own reactor submits them.
  Task<Result<void>> put(ShardInfo info, std::vector<Buffer> image, runtime::Lifetime) override {
    const ZoneLogPtr zones = zones_;
    co_return co_await zones->put(info, std::move(image)).result();
  }
  Task<Result<std::unique_ptr<ShardImage>>> find(ShardInfo info) override {
    const std::optional<Strip> strip = zones_->index().find(info.key);
    if (!strip) co_return fail(Errc::not_found, name_of(info));
    co_return std::unique_ptr<ShardImage>(new ZoneImage(zones_, *strip));
  }
  Task<Result<void>> remove(ShardInfo info) override { co_return zones_->remove(info.key); }
  // An indexed strip does not need its commit record.
  Task<Result<void>> verify(ShardInfo) override { co_return Result<void>(); }
  Task<Result<void>> probe(ShardInfo) override { co_return Result<void>(); }
  Task<void> stop() override {
    zones_->stop();
    co_await background_.join();
  }

 private:
  ZoneLogPtr zones_;
  runtime::Scope background_;
};
}  // namespace

std::unique_ptr<ShardPlace> shards_in_zones(runtime::Env& env, std::string path,
                                            std::unique_ptr<runtime::File> file, DeviceId device,
                                            StripIndex& index) {
  return std::make_unique<ZonePlace>(
      env.executor(), std::make_shared<ZoneLog>(env, std::move(path), std::move(file), device, index));
}

}  // namespace claudefs::store::detail
