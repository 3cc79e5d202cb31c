#include <sys/stat.h>

#include <algorithm>
#include <cerrno>

#include "migrate/detail/local_calls.h"

namespace claudefs::migrate {
namespace {

class LocalReader final : public Reader {
 public:
  LocalReader(runtime::Env& env, LocalFd file, meta::Inode listed)
      : env_(env), file_(std::move(file)), listed_(std::move(listed)), size_(listed_.size) {
    if (listed_.allocated_bytes >= size_) data_end_ = size_;
  }

  Task<Result<Piece>> read(u64 offset) override {
    if (offset >= size_) co_return Piece{size_, {}};
    co_return co_await blocking(env_, [this, offset] { return read_now(offset); });
  }

  Task<Result<bool>> close() override {
    if (file_.get() >= 0) co_await env_.offload().run([this] { close_now(); });
    co_return unchanged_;
  }

 private:
  // Where the next data begins. File systems that know no holes refuse the calls, or report none.
  Result<u64> find_data(u64 offset) {
    if (offset < data_end_) return offset;
    const off_t data = ::lseek(file_.get(), static_cast<off_t>(offset), SEEK_DATA);
    if (data < 0 && errno == ENXIO) return size_;
    if (data < 0 && errno != EINVAL && errno != ENOTSUP) return fail_errno(errno, "seek");
    const off_t hole = data < 0 ? -1 : ::lseek(file_.get(), data, SEEK_HOLE);
    data_end_ = hole <= data ? size_ : std::min(static_cast<u64>(hole), size_);
    return data < 0 ? offset : std::min(static_cast<u64>(data), size_);
  }

  Result<Piece> read_now(u64 offset) {
    TRY_ASSIGN(offset, find_data(offset));
    if (offset == size_) return Piece{size_, {}};
    Buffer data = Buffer::allocate(std::min(kPieceBytes, data_end_ - offset));
    const ssize_t got = ::pread(file_.get(), data.data(), data.size(), static_cast<off_t>(offset));
    TRY(check_call(got, "read"));
    if (got == 0) size_ = offset;
    if (offset + static_cast<u64>(got) == size_) close_now();  // saves small files a hop to this thread
    return Piece{offset, data.slice(0, static_cast<std::size_t>(got))};
  }

  void close_now() {
    struct stat now{};
    unchanged_ = ::fstat(file_.get(), &now) == 0 && static_cast<u64>(now.st_size) == listed_.size &&
                 size_ == listed_.size && now.st_mtim.tv_sec == listed_.modified.seconds &&
                 now.st_mtim.tv_nsec == listed_.modified.nanoseconds;
    ::close(file_.release());
  }

  runtime::Env& env_;
  LocalFd file_;
  const meta::Inode listed_;
  u64 size_;
  u64 data_end_ = 0;  // of the run of data that is being read
  bool unchanged_ = false;
};

class LocalWriter final : public Writer {
 public:
  LocalWriter(runtime::Env& env, LocalFd file, Entry entry)
      : env_(env), file_(std::move(file)), entry_(std::move(entry)) {}
  const Entry& entry() const override { return entry_; }

  Task<Result<void>> write(Piece piece) override {
    return blocking(env_, [this, piece = std::move(piece)]() -> Result<void> {
      for (u64 done = 0; done < piece.data.size();) {
        const ssize_t written = ::pwrite(file_.get(), piece.data.data() + done, piece.data.size() - done,
                                         static_cast<off_t>(piece.offset + done));
        TRY(check_call(written, "write"));
        done += static_cast<u64>(written);
      }
      return {};
    });
  }
  Task<Result<void>> truncate(u64 size) override {
    return blocking(env_, [this, size] {
      return check_call(::ftruncate(file_.get(), static_cast<off_t>(size)), "truncate");
    });
  }
  Task<Result<void>> sync() override {
    return blocking(env_, [this] { return check_call(::fsync(file_.get()), "fsync"); });
  }
  Task<Result<void>> close(bool) override {
    return blocking(env_, [this] { return check_call(::close(file_.release()), "close"); });
  }

 private:
  runtime::Env& env_;
  LocalFd file_;
  Entry entry_;
};

}  // namespace

std::unique_ptr<Reader> local_reader(runtime::Env& env, LocalFd file, meta::Inode listed) {
  return std::make_unique<LocalReader>(env, std::move(file), std::move(listed));
}

std::unique_ptr<Writer> local_writer(runtime::Env& env, LocalFd file, Entry entry) {
  return std::make_unique<LocalWriter>(env, std::move(file), std::move(entry));
}

}  // namespace claudefs::migrate
