#include "runtime/detail/disk_file.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <memory>

#include <fmt/format.h>

#include "base/pieces.h"
#include "runtime/detail/iovecs.h"
#include "runtime/pinned_directories.h"

namespace claudefs::runtime::detail {

namespace {
// A call that bypasses the page cache needs offset, length and memory aligned to this, on any device.
constexpr std::size_t kAlignment = 4096;
// Below this the cache costs no more, and helps readers that come soon.
constexpr std::size_t kPastCacheLeast = 256 << 10;
constexpr std::size_t kMostPerCall = 1u << 30;

struct AlignedPart {
  std::vector<iovec> vectors;
  std::size_t bytes = 0;
};
// The largest part at the beginning that may bypass the page cache.
AlignedPart aligned_part(const std::vector<Buffer>& pieces) {
  constexpr std::size_t kMostPieces = 1024;  // in one call (IOV_MAX)
  AlignedPart out;
  for (const Buffer& piece : pieces) {
    if (reinterpret_cast<std::uintptr_t>(piece.data()) % kAlignment != 0) break;
    const std::size_t whole = piece.size() / kAlignment * kAlignment;
    if (whole != 0) out.vectors.push_back({const_cast<std::byte*>(piece.data()), whole});
    out.bytes += whole;
    if (whole != piece.size() || out.vectors.size() == kMostPieces) break;
  }
  return out;
}

class SharedUringFile final : public SharedFile {
 public:
  explicit SharedUringFile(UringFile::Opened file) : file_(std::move(file)) {}
  Task<Result<std::size_t>> read_at(Env& env, u64 offset, MutableByteSpan into) const override {
    return UringFile(ring_of(env), file_).read_at(offset, into);
  }

 private:
  const UringFile::Opened file_;
};
}  // namespace

SharedFilePtr UringFile::share() { return std::make_shared<SharedUringFile>(opened()); }

Task<Result<std::size_t>> UringFile::read_at(u64 offset, MutableByteSpan into) {
  state_->ring.count(into.size());
  return do_read(state_, offset, into);
}
Task<Result<void>> UringFile::write_at(u64 offset, std::vector<Buffer> pieces) {
  state_->ring.count(size_of_pieces(pieces));
  return write_plainly(state_, offset, std::move(pieces));
}
Task<Result<void>> UringFile::write_durably_at(u64 offset, std::vector<Buffer> pieces) {
  return write_durably(state_, offset, std::move(pieces));
}
Task<Result<void>> UringFile::flush() { return do_flush(state_); }
Task<Result<void>> UringFile::flush_and_drop_cache() { return do_flush_and_drop_cache(state_); }
Task<Result<void>> UringFile::allocate(u64 size) { return do_allocate(state_, 0, size); }
Task<Result<void>> UringFile::allocate_range(u64 offset, u64 length) {
  return do_allocate(state_, offset, length);
}
Task<Result<void>> UringFile::punch_hole(u64 offset, u64 length) {
  return do_punch_hole(state_, offset, length);
}
Task<Result<bool>> UringFile::is_at_its_path() { return do_is_at_its_path(state_); }
Task<Result<void>> UringFile::truncate(u64 size) { return do_truncate(state_, size); }
Task<Result<u64>> UringFile::size() { return do_size(state_); }
Task<Result<void>> UringFile::go_direct() { return do_go_direct(state_); }
Task<Result<void>> UringFile::discard(u64 offset, u64 length) { return do_discard(state_, offset, length); }

Task<Result<std::size_t>> UringFile::do_read(Shared state, u64 offset, MutableByteSpan into) {
  std::size_t done = 0;
  if (state->reads_past_cache && into.size() >= kPastCacheLeast)
    done = co_await read_past_cache(state, offset, into);
  while (done < into.size()) {
    const unsigned ask = static_cast<unsigned>(std::min(into.size() - done, kMostPerCall));
    const int got = co_await state->loop.submit([&](io_uring_sqe* sqe) {
      io_uring_prep_read(sqe, state->file->get(), into.data() + done, ask, offset + done);
    });
    if (got == -EINTR || got == -EAGAIN) continue;
    if (got < 0) co_return fail_errno(-got, "read " + state->path);
    if (got == 0) break;
    done += static_cast<std::size_t>(got);
  }
  co_return done;
}

// Spares new pages and a copy. Returns how many bytes at the beginning are read; 0 if this is not possible.
Task<Result<std::size_t>> UringFile::read_past_cache(Shared state, u64 offset, MutableByteSpan into) {
  if (offset % kAlignment != 0 || reinterpret_cast<std::uintptr_t>(into.data()) % kAlignment != 0)
    co_return std::size_t{0};
  const int opened = co_await reopen_direct(state, O_RDONLY);
  if (opened == -EINVAL) state->reads_past_cache = false;
  if (opened < 0) co_return std::size_t{0};
  const Descriptor direct(opened);  // not kept, because a server has thousands of files open
  const auto ask = static_cast<unsigned>(std::min(into.size(), kMostPerCall) / kAlignment * kAlignment);
  const int got = co_await state->loop.submit(
      [&](io_uring_sqe* sqe) { io_uring_prep_read(sqe, direct.get(), into.data(), ask, offset); });
  if (got == -EINVAL || got == -EINTR || got == -EAGAIN) co_return std::size_t{0};
  if (got < 0) co_return fail_errno(-got, "read " + state->path);
  co_return static_cast<std::size_t>(got);
}

Task<Result<void>> UringFile::write_plainly(Shared state, u64 offset, std::vector<Buffer> pieces) {
  const std::size_t begun = co_await write_past_cache(state, offset, pieces);
  co_return co_await do_write(std::move(state), offset, std::move(pieces), 0, begun).result();
}

// For large writes from aligned memory. To copy them into the page cache would cost more than everything else
// that a server does with them. Returns how many bytes at the beginning are written; 0 if this is not
// possible.
Task<Result<std::size_t>> UringFile::write_past_cache(Shared state, u64 offset, std::vector<Buffer> pieces) {
  AlignedPart part = aligned_part(pieces);
  if (offset % kAlignment != 0 || part.bytes < kPastCacheLeast) co_return std::size_t{0};
  if (!state->direct_tried) co_await open_direct(state);
  if (!state->direct) co_return std::size_t{0};
  const int put = co_await state->loop.submit([&](io_uring_sqe* sqe) {
    io_uring_prep_writev(sqe, state->direct.get(), part.vectors.data(),
                         static_cast<unsigned>(part.vectors.size()), offset);
  });
  // EINVAL: this file system has further requirements. The page cache takes the rest.
  if (put == -EINVAL || put == -EINTR || put == -EAGAIN) co_return std::size_t{0};
  if (put < 0) co_return fail_errno(-put, "write " + state->path);
  co_return static_cast<std::size_t>(put);
}

Task<Result<void>> UringFile::do_write(Shared state, u64 offset, std::vector<Buffer> pieces, int flags,
                                       std::size_t begun) {
  PendingPieces pending(pieces);
  pending.advance(begun);
  offset += begun;
  while (!pending.empty()) {
    const int put = co_await state->loop.submit([&](io_uring_sqe* sqe) {
      io_uring_prep_writev2(sqe, state->file->get(), pending.data(), pending.count(), offset, flags);
    });
    // If a durable write fails, the error may be that of its flush. After that nothing may be tried again.
    if (flags == 0 && (put == -EINTR || put == -EAGAIN)) continue;
    if (put < 0) co_return fail_errno(-put, "write " + state->path);
    if (put == 0) co_return fail(Errc::io_error, "write " + state->path + ": the device takes no bytes");
    pending.advance(static_cast<std::size_t>(put));
    offset += static_cast<u64>(put);
  }
  co_return Result<void>();
}

// With the page cache, a durable write needs a kernel thread, a copy and a write-back. For small writes that
// is more than the device itself needs (4 KiB into written blocks: 140 us, direct: 100 us).
Task<Result<void>> UringFile::write_durably(Shared state, u64 offset, std::vector<Buffer> pieces) {
  constexpr std::size_t kDirectMost = 256 << 10;  // above this the copy costs more than the rest
  std::size_t size = 0;
  for (const Buffer& piece : pieces) size += piece.size();
  const bool aligned = offset % kAlignment == 0 && size % kAlignment == 0;
  if (!aligned || size == 0 || size > kDirectMost)
    co_return co_await do_write(std::move(state), offset, std::move(pieces), RWF_DSYNC).result();
  if (!state->direct_tried) co_await open_direct(state);
  if (!state->direct)
    co_return co_await do_write(std::move(state), offset, std::move(pieces), RWF_DSYNC).result();

  const std::unique_ptr<void, decltype(&std::free)> whole(std::aligned_alloc(kAlignment, size), &std::free);
  std::byte* to = static_cast<std::byte*>(whole.get());
  for (const Buffer& piece : pieces) to = std::copy(piece.span().begin(), piece.span().end(), to);
  const int put = co_await state->loop.submit([&](io_uring_sqe* sqe) {
    io_uring_prep_write(sqe, state->direct.get(), whole.get(), static_cast<unsigned>(size), offset);
    sqe->rw_flags = RWF_DSYNC;
  });
  if (put < 0) co_return fail_errno(-put, "write " + state->path);
  if (static_cast<std::size_t>(put) != size)
    co_return fail(Errc::io_error, "write " + state->path + ": the device takes only a part");
  co_return Result<void>();
}

Task<int> UringFile::reopen_direct(Shared state, int access) {
  const std::string self = fmt::format("/proc/self/fd/{}", state->file->get());
  co_return co_await state->loop.submit([&](io_uring_sqe* sqe) {
    io_uring_prep_openat(sqe, AT_FDCWD, self.c_str(), access | O_DIRECT | O_CLOEXEC, 0);
  });
}

// Not every file system offers this. Without it, the page cache is used.
Task<void> UringFile::open_direct(Shared state) {
  const int got = co_await reopen_direct(state, O_WRONLY);
  if (state->direct_tried) {
    if (got >= 0) ::close(got);
    co_return;
  }
  state->direct_tried = true;
  if (got >= 0) state->direct = Descriptor(got);
}

Task<Result<void>> UringFile::do_flush(Shared state) {
  const int status = co_await state->loop.submit(
      [&](io_uring_sqe* sqe) { io_uring_prep_fsync(sqe, state->file->get(), IORING_FSYNC_DATASYNC); });
  // Do not try again even after EINTR: it is not known whether the pages count as clean now.
  if (status < 0) co_return fail_errno(-status, "flush " + state->path);
  co_return Result<void>();
}

Task<Result<void>> UringFile::do_flush_and_drop_cache(Shared state) {
  co_await do_flush(state);
  int error = 0;
  co_await state->offload.run(
      [&] { error = ::posix_fadvise(state->file->get(), 0, 0, POSIX_FADV_DONTNEED); });
  if (error != 0) co_return fail_errno(error, "drop the cached pages of " + state->path);
  co_return Result<void>();
}

Task<Result<void>> UringFile::do_allocate(Shared state, u64 offset, u64 length) {
  const int status = co_await state->loop.submit([&](io_uring_sqe* sqe) {
    io_uring_prep_fallocate(sqe, state->file->get(), 0, static_cast<off_t>(offset),
                            static_cast<off_t>(length));
  });
  if (status >= 0) co_return Result<void>();
  if (status != -EOPNOTSUPP) co_return fail_errno(-status, "reserve space in " + state->path);
  // This file system cannot reserve space. Set at least the size; then every write must flush metadata too.
  const u64 present = co_await do_size(state);
  if (present < offset + length) co_await do_truncate(state, offset + length);
  co_return Result<void>();
}

Task<Result<void>> UringFile::do_punch_hole(Shared state, u64 offset, u64 length) {
  int status = -EINTR;
  while (status == -EINTR)
    status = co_await state->loop.submit([&](io_uring_sqe* sqe) {
      io_uring_prep_fallocate(sqe, state->file->get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                              static_cast<off_t>(offset), static_cast<off_t>(length));
    });
  if (status == -EOPNOTSUPP || status == -ENOSYS)
    co_return fail(Errc::unsupported, "the file system of " + state->path + " cannot punch holes");
  if (status < 0) co_return fail_errno(-status, "punch a hole in " + state->path);
  co_return Result<void>();
}

Task<Result<bool>> UringFile::do_is_at_its_path(Shared state) {
  struct stat own{}, named{};
  int error = 0;
  // A file is still in its pinned directory if that was moved or covered. Only the directory itself has left.
  PathAt at = pinned_at(state->path);
  if (at.path == "." || at.path == "./") at = {AT_FDCWD, state->path};
  co_await state->offload.run([&] {
    if (::fstatat(at.directory, at.path.c_str(), &named, 0) < 0 || ::fstat(state->file->get(), &own) < 0)
      error = errno;
  });
  if (error == ENOENT || error == ENOTDIR) co_return false;
  if (error != 0) co_return fail_errno(error, "look at " + state->path);
  co_return own.st_dev == named.st_dev&& own.st_ino == named.st_ino;
}

Task<Result<void>> UringFile::do_truncate(Shared state, u64 size) {
  int error = 0;
  co_await state->offload.run([&] {
    if (::ftruncate(state->file->get(), static_cast<off_t>(size)) < 0) error = errno;
  });
  if (error != 0) co_return fail_errno(error, "truncate " + state->path);
  co_return Result<void>();
}

Task<Result<u64>> UringFile::do_size(Shared state) {
  struct stat about{};
  // This reads what the kernel has in memory for an open file, so it does not block.
  if (::fstat(state->file->get(), &about) < 0) co_return fail_errno(errno, "get the size of " + state->path);
  if (!S_ISBLK(about.st_mode)) co_return static_cast<u64>(about.st_size);
  const off_t end = ::lseek(state->file->get(), 0, SEEK_END);
  if (end < 0) co_return fail_errno(errno, "get the size of " + state->path);
  co_return static_cast<u64>(end);
}

// Replaces the descriptor itself by a direct one, so that nothing uses the cache any more.
Task<Result<void>> UringFile::do_go_direct(Shared state) {
  const int got = co_await reopen_direct(state, O_RDWR);
  if (got == -EINVAL) co_return Result<void>();  // a file system that cannot do it, such as tmpfs
  if (got < 0) co_return fail_errno(-got, "open " + state->path);
  state->file = std::make_shared<const Descriptor>(got);
  state->reads_past_cache = false;
  state->direct_tried = true;
  co_return Result<void>();
}

// A regular file keeps its space, because somebody has preallocated it.
Task<Result<void>> UringFile::do_discard(Shared state, u64 offset, u64 length) {
  struct stat about{};
  if (::fstat(state->file->get(), &about) < 0) co_return fail_errno(errno, "look at " + state->path);
  if (!S_ISBLK(about.st_mode)) co_return fail(Errc::unsupported, state->path + " is no device");
  int error = 0;
  co_await state->offload.run([&] {
    u64 range[2] = {offset, length};
    if (::ioctl(state->file->get(), BLKDISCARD, range) < 0) error = errno;
  });
  if (error == EOPNOTSUPP) co_return fail(Errc::unsupported, state->path + " takes no discards");
  if (error != 0) co_return fail_errno(error, "discard in " + state->path);
  co_return Result<void>();
}

}  // namespace claudefs::runtime::detail
