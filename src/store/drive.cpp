#include "store/drive.h"

#include "base/mutant.h"
#include "runtime/layered_env.h"
#include "runtime/published.h"
#include "runtime/reactors.h"
#include "runtime/rounds.h"
#include "runtime/trace.h"
#include "store/detail/strip_index.h"

namespace claudefs::store {
namespace {
using runtime::Task;

constexpr runtime::Duration kPublishEvery = std::chrono::milliseconds(500);

struct DriveFigures {
  Result<void> status;
  u64 used = 0, capacity = 0;
  DirectoryStats stats;
};

struct Drive {
  Drive(runtime::IoReactor& reactor, Kv& all_rows) : owner(reactor), index(all_rows) {}
  void publish() const {
    figures.publish(
        {store->index_status(), store->used_bytes(), store->capacity_bytes(), store->directory_stats()});
  }

  runtime::IoReactor& owner;
  Kv& index;
  const runtime::Published<DriveFigures> figures;
  std::shared_ptr<SharedStrips> shared;  // set before there is a view

  // Only the owner uses these. They are null once it has stopped.
  std::unique_ptr<Kv> rows;
  std::unique_ptr<ShardStore> store;
};
using DrivePtr = std::shared_ptr<Drive>;

Task<void> publish_regularly(DrivePtr drive) {
  for (; drive->store; co_await runtime::sleep_until_round(drive->owner.executor(), kPublishEvery))
    drive->publish();
}

Task<Result<void>> start_drive(DrivePtr drive, runtime::Env* env, OpenStore open) {
  std::unique_ptr<Kv> rows = drive->index.add_partition(*env);
  drive->store = co_await open(*env, *rows);
  drive->rows = std::move(rows);
  drive->shared = drive->store->shared().front();
  drive->publish();
  drive->owner.spawn(publish_regularly(drive));
  co_return Result<void>();
}

Task<Result<void>> stop_drive(DrivePtr drive) {
  const std::unique_ptr<Kv> rows = std::move(drive->rows);
  const std::unique_ptr<ShardStore> store = std::move(drive->store);
  if (store) co_await store->stop();
  co_return Result<void>();
}

template <class T>
using DriveCall = std::function<Task<Result<T>>(ShardStore&)>;

template <class T>
Task<Result<T>> serve_call(DrivePtr drive, DriveCall<T> call) {
  if (!drive->store) co_return fail(Errc::cancelled, "the data disk is stopping");
  Result<T> result = co_await call(*drive->store).result();
  const bool may_change_figures = std::is_void_v<T> || !result;
  if (drive->store && may_change_figures && !CFS_MUTANT(store_drive_publishes_late)) drive->publish();
  co_return result;
}

class DriveView final : public ShardStore {
 public:
  DriveView(runtime::Env& env, DrivePtr drive)
      : env_(env),
        drive_(std::move(drive)),
        rows_(drive_->index.add_partition(env)),
        figures_(drive_->figures.reader()) {}

  Task<Result<void>> write(ShardKey key, std::vector<Buffer> data) override {
    return write_prepared(PreparedStrip::of(key, std::move(data), false));
  }
  Task<Result<void>> rewrite(ShardKey key, std::vector<Buffer> data) override {
    return write_prepared(PreparedStrip::of(key, std::move(data), true));
  }
  Task<Result<void>> write_prepared(PreparedStrip strip) override {
    const runtime::Span span("disk write");
    DriveCall<void> write = [strip = std::move(strip)](ShardStore& store) mutable {
      return store.write_prepared(std::move(strip));
    };
    co_return co_await on_owner(std::move(write)).result();
  }
  Task<Result<Buffer>> read(ShardKey key, u32 offset, u32 length) override {
    return on_owner<Buffer>([=](ShardStore& store) { return store.read(key, offset, length); });
  }
  Task<Result<Buffer>> read_unverified(ShardKey key, u32 offset, u32 length) override {
    return on_owner<Buffer>([=](ShardStore& store) { return store.read_unverified(key, offset, length); });
  }
  Task<Result<void>> verify(ShardKey key) override {
    return on_owner<void>([key](ShardStore& store) { return store.verify(key); });
  }
  Task<Result<void>> probe(ShardKey key) override {
    return on_owner<void>([key](ShardStore& store) { return store.probe(key); });
  }
  Task<Result<void>> remove(ShardKey key) override {
    return on_owner<void>([key](ShardStore& store) { return store.remove(key); });
  }
  Task<void> stop() override {
    (void)co_await drive_->owner.run(env_.executor(), stop_drive(drive_)).result();
  }

  std::vector<ShardInfo> list(std::optional<ShardKey> after, std::size_t count) const override {
    if (has_failed()) return {};
    return value_of(detail::list_strips(*rows_, drive_->shared->device, after, count));
  }
  bool contains(ShardKey key) const override {
    return !has_failed() && value_of(detail::find_strip(*rows_, drive_->shared->device, key));
  }
  Result<void> index_status() const override { return figures_->status; }
  u64 used_bytes() const override { return figures_->used; }
  u64 capacity_bytes() const override { return figures_->capacity; }
  DirectoryStats directory_stats() const override { return figures_->stats; }
  void limit_to_free(u64 bytes) override {
    // Bytes that the owner stores meanwhile are not free twice.
    tell_owner([limit = used_bytes() + bytes](ShardStore& store) {
      store.limit_to_free(limit - std::min(limit, store.used_bytes()));
    });
  }

  SharedDisks shared() const override { return {drive_->shared}; }
  Kv* index() const override { return rows_.get(); }
  void stop_sharing() override { drive_->shared->close(); }
  std::unique_ptr<ShardStore> view_for(runtime::Env& env) const override {
    return std::make_unique<DriveView>(env, drive_);
  }

 private:
  template <class T>
  Task<Result<T>> on_owner(DriveCall<T> call) {
    Task<Result<T>> served = serve_call(drive_, std::move(call));
    if (&drive_->owner.executor() == &env_.executor()) return served;
    return drive_->owner.run(env_.executor(), std::move(served));
  }
  void tell_owner(std::function<void(ShardStore&)> change) const {
    drive_->owner.executor().post_remote([drive = drive_, change = std::move(change)] {
      if (!drive->store) return;
      change(*drive->store);
      drive->publish();
    });
  }
  bool has_failed() const {
    const Result<void>& status = figures_->status;
    return !status && status.error().code != Errc::overloaded;
  }
  template <class T>
  T value_of(Result<T> rows) const {
    if (rows) return std::move(*rows);
    tell_owner([why = rows.error()](ShardStore& store) { store.invalidate_index(why); });
    return {};
  }

  runtime::Env& env_;
  const DrivePtr drive_;
  const std::unique_ptr<Kv> rows_;
  const runtime::Published<DriveFigures> figures_;
};

}  // namespace

Task<Result<std::unique_ptr<ShardStore>>> open_drive(runtime::Env& env, runtime::IoReactor& owner, Kv& index,
                                                     OpenStore open) {
  const auto drive = std::make_shared<Drive>(owner, index);
  co_await owner.run(env.executor(), start_drive(drive, &runtime::env_on(owner, env), std::move(open)));
  co_return std::unique_ptr<ShardStore>(std::make_unique<DriveView>(env, drive));
}

}  // namespace claudefs::store
