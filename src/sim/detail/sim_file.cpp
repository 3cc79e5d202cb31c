#include "sim/detail/sim_file.h"

#include <algorithm>
#include <cstdint>

#include "base/check.h"
#include "runtime/owner.h"

namespace claudefs::sim {

using namespace runtime;

namespace {
// The kernel demands this of files that bypass its cache.
void check_aligned(u64 offset, const std::byte* memory, u64 length) {
  constexpr u64 kAlignment = DirectFile::kAlignment;
  CFS_CHECK(offset % kAlignment == 0 && length % kAlignment == 0);
  CFS_CHECK(reinterpret_cast<std::uintptr_t>(memory) % kAlignment == 0);
}
}  // namespace

Task<Result<std::size_t>> SimFile::read_at(u64 offset, MutableByteSpan into) {
  return do_read(state_, offset, into);
}
Task<Result<void>> SimFile::write_at(u64 offset, std::vector<Buffer> pieces) {
  return do_write(state_, offset, std::move(pieces));
}
Task<Result<void>> SimFile::flush() { return do_flush(state_); }
Task<Result<void>> SimFile::flush_and_drop_cache() { return do_flush_and_drop_cache(state_); }
Task<Result<void>> SimFile::allocate(u64 size) { return do_resize(state_, size, false); }
Task<Result<void>> SimFile::truncate(u64 size) { return do_resize(state_, size, true); }
Task<Result<u64>> SimFile::size() { return do_size(state_); }
Task<Result<void>> SimFile::go_direct() { return do_go_direct(state_); }
Task<Result<void>> SimFile::discard(u64 offset, u64 length) { return do_discard(state_, offset, length); }
Task<Result<void>> SimFile::allocate_range(u64 offset, u64 length) {
  return do_allocate_range(state_, offset, length);
}
Task<Result<void>> SimFile::punch_hole(u64 offset, u64 length) {
  return do_punch_hole(state_, offset, length);
}
Task<Result<bool>> SimFile::is_at_its_path() { return do_is_at_its_path(state_); }

class SimFile::ForAllReactors final : public SharedFile {
 public:
  explicit ForAllReactors(Shared state) : state_(std::move(state)) {}
  Task<Result<std::size_t>> read_at(Env& env, u64 offset, MutableByteSpan into) const override {
    Owner(env).check();
    return do_read(state_, offset, into);
  }

 private:
  Shared state_;
};
SharedFilePtr SimFile::share() { return std::make_shared<ForAllReactors>(state_); }

Result<void> SimFile::State::check_space(u64 offset, u64 end) const {
  if (!writable) return fail(Errc::not_permitted, path + " is open for reading only");
  const u64 needed = end > offset ? end - offset - inode->allocated_in(offset, end - offset) : 0;
  if (needed != 0 && needed > disk.free())
    return fail(Errc::no_space, path + ": the disk is full; delete files or add space");
  return {};
}

u64 SimFile::State::other_place(u64 offset, u64 length) {
  constexpr u64 kSector = 4096;
  const u64 size = inode->content().size();
  if (size < length + kSector) return offset;
  node.world().count_fault("misdirected write");
  const u64 within = offset % kSector;
  return disk.stream_.between(0, (size - length - within) / kSector) * kSector + within;
}

Task<Result<std::size_t>> SimFile::do_read(Shared state, u64 offset, MutableByteSpan into) {
  if (state->direct) check_aligned(offset, into.data(), into.size());
  co_await state->disk.delay(state->path);
  co_await state->disk.check_works(state->path);
  RandomStream& stream = state->disk.stream_;
  if (stream.chance(state->faults().read_error) || offset + into.size() > state->faults().readable_bytes) {
    state->node.world().count_fault("read error");
    co_return fail(Errc::io_error, "read " + state->path + ": simulated fault");
  }
  const u64 size = state->inode->content().size();
  if (offset < size && !into.empty() && stream.chance(state->faults().bit_flip)) {
    state->node.world().count_fault("bit flip");
    const u64 last = std::min<u64>(size, offset + into.size()) - 1;
    const u64 place = stream.between(offset, last);
    state->inode->flip(place, static_cast<unsigned>(stream.between(0, 7)));
  }
  if (stream.chance(state->faults().misdirected_read)) {
    state->node.world().count_fault("misdirected read");
    offset += 4096 * stream.between(1, 16);
  }
  if (stream.chance(state->faults().stale_read)) {
    state->node.world().count_fault("stale read");
    co_return state->inode->durable().read(offset, into);
  }
  co_return state->inode->content().read(offset, into);
}

// The disk has the bytes from the start, so a crash before the end may keep any of them.
Task<Result<void>> SimFile::do_write(Shared state, u64 offset, std::vector<Buffer> pieces) {
  u64 total = 0;
  for (const Buffer& piece : pieces) {
    if (state->direct) check_aligned(offset, piece.data(), piece.size());
    total += piece.size();
  }
  // Who writes past the cache copies what is not aligned. So its pieces depend on addresses, which no seed
  // decides, and they must not change the run.
  if (state->direct && pieces.size() > 1) pieces.assign(1, Buffer::join(pieces));
  co_await state->disk.check_works(state->path);
  co_await state->check_space(std::min(offset, state->inode->content().size()), offset + total);
  RandomStream& stream = state->disk.stream_;
  const bool fails = stream.chance(state->faults().write_error);
  if (fails) state->node.world().count_fault("write error");
  if (stream.chance(state->disk.misdirected_write_)) offset = state->other_place(offset, total);
  const u64 order = state->disk.next_order();
  for (const Buffer& piece : pieces) {
    if (!piece.empty() && !(fails && stream.coin()))
      state->inode->write(order, offset, Buffer::copy_of(piece.span()));
    offset += piece.size();
  }
  state->disk.changed();
  co_await state->disk.delay(state->path);
  if (fails) co_return fail(Errc::io_error, "write " + state->path + ": simulated fault");
  co_return Result<void>();
}

Task<Result<void>> SimFile::do_flush(Shared state) {
  SimDisk& disk = state->disk;
  const u64 up_to = state->inode->latest();
  co_await disk.delay(state->path);
  co_await disk.check_works(state->path);
  if (disk.failing_flushes_ != 0 || disk.stream_.chance(state->faults().flush_error)) {
    if (disk.failing_flushes_ != 0) --disk.failing_flushes_;
    state->node.world().count_fault("flush error");
    state->inode->fail_flush(up_to, disk.stream_);
    disk.changed();
    co_return fail(Errc::io_error, "flush " + state->path + ": simulated fault");
  }
  if (!disk.lies_) state->inode->flush(up_to);
  disk.changed();
  co_return Result<void>();
}

Task<Result<void>> SimFile::do_flush_and_drop_cache(Shared state) {
  co_await do_flush(state);
  state->inode->drop_cache();
  co_return Result<void>();
}

Task<Result<void>> SimFile::do_resize(Shared state, u64 size, bool may_shrink) {
  co_await state->check_space(state->inode->content().size(), size);
  const u64 present = state->inode->content().size();
  if (size > present || (may_shrink && size < present)) {
    state->inode->resize(state->disk.next_order(), size);
    state->disk.changed();
  }
  co_await state->disk.delay(state->path);
  co_return Result<void>();
}

Task<Result<void>> SimFile::do_allocate_range(Shared state, u64 offset, u64 length) {
  co_await state->disk.check_works(state->path);
  co_await state->check_space(offset, offset + length);
  SimInode& inode = *state->inode;
  constexpr u64 kBlock = DirectFile::kAlignment;
  const u64 present = inode.content().size(), gap = (present + kBlock - 1) / kBlock * kBlock;
  if (offset + length > present) {
    const u64 order = state->disk.next_order();
    inode.resize(order, offset + length);
    if (offset > gap) inode.punch_hole(order, gap, offset - gap);
    state->disk.changed();
  }
  inode.fill_holes(offset, length);
  co_await state->disk.delay(state->path);
  co_return Result<void>();
}

Task<Result<void>> SimFile::do_punch_hole(Shared state, u64 offset, u64 length) {
  co_await state->disk.check_works(state->path);
  if (!state->disk.punches_holes_) co_return fail(Errc::unsupported, state->path + ": no hole punching");
  state->inode->punch_hole(state->disk.next_order(), offset, length);
  state->disk.changed();
  co_await state->disk.delay(state->path);
  co_return Result<void>();
}

Task<Result<bool>> SimFile::do_is_at_its_path(Shared state) {
  co_await state->disk.check_works(state->path);
  co_return state->disk.find(state->path) == state->inode;
}

Task<Result<u64>> SimFile::do_size(Shared state) { co_return state->inode->content().size(); }

Task<Result<void>> SimFile::do_go_direct(Shared state) {
  co_await state->disk.delay(state->path);
  state->direct = true;
  co_return Result<void>();
}

// After a discard, each MiB reads as zeros, as before, or as anything else, because devices differ.
Task<Result<void>> SimFile::do_discard(Shared state, u64 offset, u64 length) {
  constexpr u64 kUnit = 1_MiB;
  RandomStream& stream = state->disk.stream_;
  const u64 order = state->disk.next_order();
  for (const u64 end = offset + length; offset < end;) {
    const u64 count = std::min(kUnit, end - offset);
    const u64 fate = stream.between(0, 2);
    if (fate == 0) state->inode->write(order, offset, Buffer::zeros(count));
    if (fate == 1) {
      Buffer noise = Buffer::zeros(std::min<u64>(count, DirectFile::kAlignment));
      stream.fill_secret(noise.mutable_span().first(64));
      state->inode->write(order, offset, std::move(noise));
    }
    offset += count;
  }
  state->disk.changed();
  co_await state->disk.delay(state->path);
  co_return Result<void>();
}

}  // namespace claudefs::sim
