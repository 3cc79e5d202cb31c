// Lets concurrent rebuilds or moves of one shard's segments share Raft entries.
#pragma once

#include <memory>

#include "data/detail/background/background.h"

namespace claudefs::data {

// One job of a batch. All jobs must belong to one task, so that they are cancelled together.
class Replacement {
 public:
  struct Batch;
  static std::shared_ptr<Batch> make_batch(Background& background);

  explicit Replacement(std::shared_ptr<Batch> batch);
  Replacement(Replacement&& other) noexcept;
  Replacement& operator=(Replacement&&) = delete;
  ~Replacement() { end_writing(); }

  runtime::Task<void> acquire(runtime::SharedSemaphore permits);  // unless it has one; held until commit()
  // Waits briefly for the jobs that are still writing. Errors: those of ReplaceShards.
  runtime::Task<Result<void>> commit(ReplaceShards op);

 private:
  void end_writing();

  std::shared_ptr<Batch> batch_;
  bool is_writing_ = true;
  std::optional<runtime::SharedSemaphore::Permit> permit_;
};

}  // namespace claudefs::data
