// Reserves space on the nodes before a write is accepted: docs/data-path.md#free-space.
#pragma once

#include <memory>

#include "client/detail/state.h"

namespace claudefs::client {

// The space of one write. Keep it until the bytes are buffered.
class WriteSpace {
 public:
  WriteSpace(State& state, u64 bytes) : state_(state), bytes_(bytes) {}
  WriteSpace(const WriteSpace&) = delete;
  WriteSpace& operator=(const WriteSpace&) = delete;
  ~WriteSpace();

  // False if the nodes must be asked: call reserve().
  bool try_reserve();
  // If the nodes do not answer it succeeds without a reservation, and closes wait. Errors: no_space.
  Task<Result<void>> reserve();

 private:
  void accept(std::shared_ptr<data::ChunkIo> io);

  State& state_;
  u64 bytes_;
  std::shared_ptr<data::ChunkIo> accepted_by_;
};

// WriteBack::flush_behind(), provided that space is reserved for all that is buffered.
bool flush_behind_if_reserved(State& state, const FilePtr& file);

}  // namespace claudefs::client
