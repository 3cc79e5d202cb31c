// A data directory has strips in arena files and in strip files, with one index. A row without units is that
// of a strip file.
#include "runtime/scope.h"
#include "store/detail/arena_keeper.h"

namespace claudefs::store::detail {
namespace {
using runtime::Task;

class ArenaPlace final : public ShardPlace {
 public:
  ArenaPlace(runtime::Env& env, const std::string& directory, const StripIndexOptions& options,
             StripIndex& index, LostStrip lost)
      : index_(index),
        may_use_arenas_(options.may_use_arenas),
        keeper_(std::make_shared<ArenaKeeper>(env, directory + "/arenas", options.device, index,
                                              std::move(lost))),
        arenas_(shards_in_units(env, keeper_, index)),
        files_(shards_in_directory(env, directory, index, [this](const Strip& strip) { displace(strip); })),
        background_(env.executor()) {}

  const std::string& name() const override { return files_->name(); }
  std::string name_of(const ShardInfo& info) const override { return place_of(info).name_of(info); }
  u64 bytes_of(u32 length) const override { return (uses_arenas() ? arenas_ : files_)->bytes_of(length); }
  u64 bytes_most() const override { return files_->bytes_most(); }
  DirectoryStats stats() const override {
    DirectoryStats out = keeper_->stats();
    out.flushes += files_->stats().flushes;
    return out;
  }

  Task<Result<void>> open() override {
    co_await files_->open();
    co_return co_await arenas_->open().result();
  }
  // The arenas come first, so that the check of the strip files finds the strips that both have.
  Task<Result<void>> check() override {
    co_await arenas_->check();
    are_arenas_checked_ = true;
    co_await files_->check();
    is_checked_ = true;
    background_.spawn(keeper_->maintain());
    co_return Result<void>();
  }
  double checked_share() const override {
    const double files = files_->checked_share();
    return keeper_->has_files() ? (arenas_->checked_share() + files) / 2 : files;
  }

  // A strip file is replaced by a strip file, which needs no second step to remove it.
  Task<Result<void>> put(ShardInfo info, std::vector<Buffer> image, runtime::Lifetime lifetime) override {
    if (const std::optional<Strip> old = index_.find(info.key);
        uses_arenas() && (!old || !old->runs.empty())) {
      const Result<void> stored = co_await arenas_->put(info, image, lifetime).result();
      if (stored || stored.error().code != Errc::unsupported) co_return stored;
    }
    co_return co_await files_->put(info, std::move(image), lifetime).result();
  }
  Task<Result<std::unique_ptr<ShardImage>>> find(ShardInfo info) override {
    return place_of(info).find(info);
  }
  Task<Result<void>> remove(ShardInfo info) override { return place_of(info).remove(info); }
  Task<Result<void>> verify(ShardInfo info) override { return place_of(info).verify(info); }
  Task<Result<void>> probe(ShardInfo info) override { return place_of(info).probe(info); }
  Task<void> stop() override {
    co_await files_->stop();
    co_await arenas_->stop();
    co_await background_.join();
  }

 private:
  // During the check no unit is known to be free.
  bool uses_arenas() const { return is_checked_ && may_use_arenas_ && may_use_arenas_(); }
  ShardPlace& place_of(const ShardInfo& info) const {
    const std::optional<Strip> strip = index_.find(info.key);
    return strip && strip->runs.empty() ? *files_ : *arenas_;
  }
  // No page may be written before its check. The next start then finds both copies.
  void displace(const Strip& strip) {
    if (are_arenas_checked_) keeper_->remove(strip);
  }

  StripIndex& index_;
  std::function<bool()> may_use_arenas_;
  std::shared_ptr<ArenaKeeper> keeper_;
  std::unique_ptr<ShardPlace> arenas_, files_;
  bool are_arenas_checked_ = false;
  bool is_checked_ = false;
  runtime::Scope background_;
};
}  // namespace

std::unique_ptr<ShardPlace> shards_in_arenas(runtime::Env& env, const std::string& directory,
                                             const StripIndexOptions& options, StripIndex& index,
                                             LostStrip lost) {
  return std::make_unique<ArenaPlace>(env, directory, options, index, std::move(lost));
}

}  // namespace claudefs::store::detail
