#include "client/detail/write/write_space.h"

#include <utility>
#include <vector>

#include "base/probe.h"
#include "data/capacity.h"
#include "data/space_reservation.h"
#include "meta/volume_policies.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;

// Writers give back within two seconds what they have reserved and do not use.
constexpr runtime::Duration kSpaceReturnsWithin = 5s;
// While `df` shows space. A dead client's reservation yields to a blocked writer well within this time.
constexpr runtime::Duration kPromisedSpaceReturnsWithin = 60s;
constexpr runtime::Duration kAskForSpaceEvery = 200ms;

// It keeps `io` alive. A new session has another one, and the old reservation is then released.
data::SpaceReservation::Buffered buffered_for(State& state, std::shared_ptr<data::ChunkIo> io) {
  return
      [&state, io = std::move(io)] { return state.session.chunk_io() == io ? state.files.dirty_bytes() : 0; };
}

// Stored bytes take less than was reserved for them. Failures are reported by their files.
Task<void> store_buffered(State* state) {
  std::vector<FilePtr> dirty;
  for (const auto& [inode, file] : state->files.all())
    if (file->has_dirty_bytes()) dirty.push_back(file);
  std::vector<Task<Result<void>>> flushes;
  for (const FilePtr& file : dirty) flushes.push_back(state->write_back.flush(file));
  (void)co_await runtime::join_all(state->env.executor(), std::move(flushes));
  for (const FilePtr& file : dirty) state->files.drop_if_idle(file);
}

bool awaits_promised_space(State& state, const data::SpaceReservation& reservation) {
  return data::capacity_of(state.session.router().map()).free_bytes != 0 &&
         reservation.refused_for() < kPromisedSpaceReturnsWithin && !state.stopping.is_set();
}

}  // namespace

WriteSpace::~WriteSpace() {
  if (accepted_by_ != nullptr) accepted_by_->reservation()->end_write(bytes_);
}

void WriteSpace::accept(std::shared_ptr<data::ChunkIo> io) {
  io->reservation()->begin_write(bytes_, state_.files.dirty_bytes());
  accepted_by_ = std::move(io);
}

bool WriteSpace::try_reserve() {
  std::shared_ptr<data::ChunkIo> io = state_.session.chunk_io();
  if (bytes_ == 0 || io->reservation() == nullptr) return true;
  // Inline records, with which owners withdraw access and lifecycle rules free space.
  if (bytes_ <= meta::kInlineMax && state_.session.volume().name == meta::kS3CatalogVolume) return true;
  if (!io->reservation()->covers(bytes_)) return false;
  accept(std::move(io));
  return true;
}

Task<Result<void>> WriteSpace::reserve() {
  using Outcome = data::SpaceReservation::Outcome;
  std::optional<runtime::Instant> refused_at;
  SpaceWait wait(state_.session, bytes_);
  for (bool is_blocked = false;;) {
    const std::shared_ptr<data::ChunkIo> io = state_.session.chunk_io();
    const data::SpaceReservation::Buffered buffered = buffered_for(state_, io);
    const bool had_buffered = buffered() != 0;
    const Outcome outcome = co_await io->reservation()->extend(bytes_, buffered, is_blocked);
    io->reservation()->keep_renewed(state_.scope, state_.stopping, buffered);
    if (outcome == Outcome::reserved || outcome == Outcome::unknown) {
      accept(io);
      co_return Result<void>();
    }
    CFS_PROBE(client_space_refused, "the nodes refuse to reserve space for a write");
    if (had_buffered) co_await store_buffered(&state_);
    if (!refused_at) {
      (void)co_await state_.held.flush().result();  // files that were just removed here may make space
      refused_at = state_.env.now();
    }
    // A dead client's reservation outlasts this wait, so successive writes share one wait.
    const bool is_contended = outcome == Outcome::contended;
    const bool may_be_released = is_contended && io->reservation()->refused_for() < kSpaceReturnsWithin;
    if (state_.env.now() - *refused_at < kSpaceReturnsWithin && (had_buffered || may_be_released)) {
      if (!had_buffered) co_await state_.env.executor().sleep(kAskForSpaceEvery);
    } else if (is_blocked && is_contended && awaits_promised_space(state_, *io->reservation())) {
      co_await state_.env.executor().sleep(kAskForSpaceEvery);
    } else if (std::exchange(is_blocked, true) && !co_await wait.next_attempt()) {
      co_return fail(Errc::no_space, "the cluster is full; delete files or add a node");
    }
    state_.known_usage.reset();
  }
}

bool flush_behind_if_reserved(State& state, const FilePtr& file) {
  const data::SpaceReservation* reservation = state.session.chunk_io()->reservation();
  const bool is_reserved = file->write_back.behind || reservation == nullptr || reservation->covers(0);
  return is_reserved && state.write_back.flush_behind(file);
}

}  // namespace claudefs::client
