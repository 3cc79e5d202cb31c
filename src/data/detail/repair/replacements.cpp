#include "data/detail/repair/replacements.h"

#include "meta/level.h"

namespace claudefs::data {

using runtime::Task;

// Far less than the time after which InventoryCheck looks at a restarted node again.
constexpr runtime::Duration kGatherReplacements = std::chrono::seconds(2);

struct Replacement::Batch {
  struct Command {
    BatchReplaceShards op;
    std::optional<Result<BatchReplaceShards::Reply>> reply;
  };
  explicit Batch(Background& of) : background(of), changed(of.env.executor()) {}
  Background& background;
  runtime::Condition changed;
  std::size_t writing = 0;
  std::shared_ptr<Command> gathering;
};

std::shared_ptr<Replacement::Batch> Replacement::make_batch(Background& background) {
  return std::make_shared<Batch>(background);
}

Replacement::Replacement(std::shared_ptr<Batch> batch) : batch_(std::move(batch)) { ++batch_->writing; }

Replacement::Replacement(Replacement&& other) noexcept
    : batch_(std::move(other.batch_)),
      is_writing_(std::exchange(other.is_writing_, false)),
      permit_(std::move(other.permit_)) {}

void Replacement::end_writing() {
  permit_.reset();
  if (std::exchange(is_writing_, false) && --batch_->writing == 0) batch_->changed.notify_all();
}

Task<void> Replacement::acquire(runtime::SharedSemaphore permits) {
  if (!permit_) permit_.emplace(co_await permits.acquire(batch_->background.env.executor()));
}

Task<Result<void>> Replacement::commit(ReplaceShards op) {
  Background& background = batch_->background;
  const ShardId shard = shard_of(op.segment);
  end_writing();
  if (const meta::ReadContext* state = background.state(shard);
      state == nullptr || meta::level_of(*state) < meta::kNodeScaleLevel) {
    co_await background.router.call(shard, std::move(op));
    co_return Result<void>();
  }
  if (!batch_->gathering) batch_->gathering = std::make_shared<Batch::Command>();
  const std::shared_ptr<Batch::Command> command = batch_->gathering;
  const std::size_t position = command->op.all.size();
  command->op.all.push_back(std::move(op));
  if (position == 0) {
    const runtime::Instant until = background.env.now() + kGatherReplacements;
    while (batch_->writing != 0 && background.env.now() < until)
      (void)co_await batch_->changed.wait_until(until);
    batch_->gathering = nullptr;
    command->reply = co_await background.router.call(shard, std::move(command->op)).result();
    batch_->changed.notify_all();
  }
  while (!command->reply) co_await batch_->changed.wait();
  // A retry may have been refused after the first attempt was applied, so no error proves a refusal.
  if (!*command->reply) co_return fail(Errc::unavailable, command->reply->error().text);
  if ((*command->reply)->is_done.at(position) == 0) co_return fail(Errc::conflict, "the segment has changed");
  co_return Result<void>();
}

}  // namespace claudefs::data
