#include "bootstrap/host.h"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <filesystem>

#include <fmt/format.h>

namespace claudefs::bootstrap {
namespace {

bool write_all(int fd, std::string_view content) {
  while (!content.empty()) {
    const ssize_t n = ::write(fd, content.data(), content.size());
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return false;
    content.remove_prefix(static_cast<std::size_t>(n));
  }
  return true;
}

}  // namespace

std::string host_name() {
  std::array<char, 256> name{};
  return ::gethostname(name.data(), name.size() - 1) == 0 ? name.data() : "unknown";
}

std::string parent_of(const std::string& path) {
  const std::string parent = std::filesystem::path(path).parent_path().string();
  return parent.empty() ? "." : parent;
}

Result<void> sync_directory(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  // A user may have write access without read access; then the directory cannot be synced.
  if (fd < 0 && errno == EACCES) return {};
  if (fd < 0) return fail_errno(errno, "open " + path);
  const bool good = ::fsync(fd) == 0;
  const int error = errno;
  ::close(fd);
  // Some file systems do not support this call for directories, and do not need it.
  if (!good && error != EINVAL) return fail_errno(error, "sync " + path);
  return {};
}

Result<std::string> read_file(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return fail_errno(errno, "read " + path);
  std::string out;
  char chunk[4096];
  ssize_t n;
  while ((n = ::read(fd, chunk, sizeof chunk)) > 0) out.append(chunk, static_cast<std::size_t>(n));
  const int error = errno;
  ::close(fd);
  if (n < 0) return fail_errno(error, "read " + path);
  return out;
}

Result<void> write_file(const std::string& path, const std::string& content, unsigned mode) {
  const std::string aside = fmt::format("{}.new.{}", path, ::getpid());
  const int fd = ::open(aside.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
  if (fd < 0) return fail_errno(errno, "write " + path);
  bool good = write_all(fd, content) && ::fsync(fd) == 0;
  int error = errno;
  ::close(fd);
  if (good && ::rename(aside.c_str(), path.c_str()) != 0) {
    good = false;
    error = errno;
  }
  if (good) return sync_directory(parent_of(path));
  ::unlink(aside.c_str());
  return fail_errno(error, "write " + path);
}

}  // namespace claudefs::bootstrap
