#include <algorithm>
#include <cstdint>

#include <fmt/format.h>

#include "runtime/scope.h"
#include "store/detail/device_keeper.h"
#include "store/detail/fixed.h"
#include "store/detail/shard_place.h"

namespace claudefs::store::detail {

namespace {
using runtime::Task;
using Keeper = std::shared_ptr<DeviceKeeper>;

// Units that were taken for a shard. Returns them, unless the keeper was told of the shard.
class Taken {
 public:
  Taken(Keeper keeper, std::vector<Run> runs) : keeper_(std::move(keeper)), runs_(std::move(runs)) {}
  Taken(const Taken&) = delete;
  Taken& operator=(const Taken&) = delete;
  ~Taken() { keeper_->put_back(runs_); }
  const std::vector<Run>& runs() const { return runs_; }
  std::vector<Run> hand_on() { return std::exchange(runs_, {}); }

 private:
  Keeper keeper_;
  std::vector<Run> runs_;
};

// Turns the pieces into whole blocks in aligned memory. Copies only the last one if the others are aligned
// already.
std::vector<Buffer> in_blocks(std::vector<Buffer> pieces) {
  std::erase_if(pieces, [](const Buffer& piece) { return piece.empty(); });
  u64 bytes = 0;
  bool good = true;
  for (const Buffer& piece : pieces) {
    good =
        good && bytes % kShardBlock == 0 && reinterpret_cast<std::uintptr_t>(piece.data()) % kShardBlock == 0;
    bytes += piece.size();
  }
  const u64 kept = good ? bytes / kShardBlock * kShardBlock : 0;
  const u64 total = round_up(bytes, kShardBlock);
  std::vector<Buffer> out;
  Buffer rest = Buffer::allocate(total - kept, kShardBlock);
  std::byte* to = rest.data();
  u64 at = 0;
  for (const Buffer& piece : pieces) {
    const u64 as_is = kept > at ? std::min<u64>(piece.size(), kept - at) : 0;
    if (as_is != 0) out.push_back(piece.slice(0, as_is));
    to = std::copy(piece.data() + as_is, piece.data() + piece.size(), to);
    at += piece.size();
  }
  std::fill(to, rest.data() + rest.size(), std::byte{0});
  if (!rest.empty()) out.push_back(std::move(rest));
  return out;
}

// Takes the first `bytes` off the pieces, or fewer if there are not so many.
std::vector<Buffer> split_off(std::vector<Buffer>& pieces, u64 bytes) {
  std::vector<Buffer> out;
  std::size_t whole = 0;
  for (; whole < pieces.size() && bytes != 0; ++whole) {
    Buffer& piece = pieces[whole];
    if (piece.size() > bytes) {
      out.push_back(piece.slice(0, bytes));
      piece = piece.slice(bytes);
      break;
    }
    bytes -= piece.size();
    out.push_back(std::move(piece));
  }
  pieces.erase(pieces.begin(), pieces.begin() + static_cast<std::ptrdiff_t>(whole));
  return out;
}

Task<Result<void>> put_shard(Keeper keeper, ShardInfo info, std::vector<Buffer> image) {
  Taken taken(keeper, co_await keeper->take(units_of_shard(info.length)));
  std::vector<Buffer> left = in_blocks(std::move(image));
  for (const Run& run : taken.runs())
    co_await keeper->file().write_at(place_of_unit(run.start), split_off(left, u64{run.count} * kUnitBytes));
  co_return co_await keeper->keep(info, taken.hand_on()).result();
}

Task<Result<void>> verify_entries(Keeper keeper, ShardKey key) {
  co_return co_await keeper->verify(key).result();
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
    const u64 end = shard_file_bytes(pieces.front().shard.length);
    if (offset >= end) co_return std::size_t{0};
    const std::size_t wanted = std::min<u64>(into.size(), end - offset);
    into = into.first(round_up(wanted, kShardBlock));
    for (const Piece& piece : pieces) {
      const u64 begins = u64{piece.before} * kUnitBytes;
      const u64 ends = begins + u64{piece.count} * kUnitBytes;
      if (into.empty() || offset >= ends) continue;
      const u64 count = std::min<u64>(into.size(), ends - offset);
      const u64 place = place_of_unit(piece.start) + offset - begins;
      const std::size_t got = co_await keeper->file().read_at(place, into.first(count));
      if (got != count) co_return fail(Errc::io_error, "the device ends early");
      into = into.subspan(count);
      offset += count;
    }
    co_return wanted;
  }

  Keeper keeper_;
  u32 first_;
  std::vector<Piece> pieces_;
};

class DevicePlace final : public ShardPlace {
 public:
  DevicePlace(runtime::Env& env, std::string path, const DeviceId& device, StripIndex& index)
      : path_(std::move(path)),
        index_(index),
        keeper_(std::make_shared<DeviceKeeper>(env, path_, device, index)),
        background_(env.executor()) {}

  const std::string& name() const override { return path_; }
  std::string name_of(const ShardInfo& info) const override {
    const std::optional<Strip> strip = index_.find(info.key);
    return fmt::format("{}, {} at {}", path_, shard_file_name(info),
                       strip ? place_of_unit(strip->runs.front().start) : 0);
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

  Task<Result<void>> put(ShardInfo info, std::vector<Buffer> image) override {
    return put_shard(keeper_, info, std::move(image));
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
  Task<Result<void>> probe(ShardInfo) override { co_return Result<void>(); }  // there is no file to lose
  Task<void> stop() override {
    keeper_->stop();
    co_await background_.join();
  }

 private:
  static Task<void> run(Keeper keeper, Task<void> (DeviceKeeper::*work)()) { co_await (*keeper.*work)(); }

  std::string path_;
  StripIndex& index_;
  Keeper keeper_;
  runtime::Scope background_;
};
}  // namespace

std::unique_ptr<ShardPlace> shards_on_device(runtime::Env& env, std::string path, DeviceId device,
                                             StripIndex& index) {
  return std::make_unique<DevicePlace>(env, std::move(path), device, index);
}

}  // namespace claudefs::store::detail
