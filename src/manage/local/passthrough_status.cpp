#include "manage/local/passthrough_status.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include <fmt/format.h>

#include "base/hex.h"
#include "base/log.h"
#include "manage/local/process.h"

namespace claudefs::manage {
namespace {

constexpr const char* kPassthroughStates = "/run/claudefs-passthrough/";

bool has_write_lock(const std::string& path) {
  const int file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return false;
  struct flock lock{.l_type = F_RDLCK};
  const bool locked = ::fcntl(file, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
  ::close(file);
  return locked;
}

}  // namespace

PassthroughStatus::~PassthroughStatus() {
  if (file_ < 0) return;
  // After a handover, the name is the new process's.
  if (struct stat about{}; ::fstat(file_, &about) == 0 && about.st_nlink != 0)
    ::unlink((kPassthroughStates + mount_.device).c_str());
  ::close(file_);
}

void PassthroughStatus::publish(const Result<void>& state) {
  const std::string text =
      fmt::format("{} {} {}: {}", hex_text(mount_.cluster), state ? 1 : 0, mount_.mount_point,
                  state ? "the kernel reads cached files directly" : state.error().text);
  if (std::exchange(text_, text) == text) return;
  if (state)
    log::info("mount", "passthrough is on");
  else if (state.error().code == Errc::busy)  // as in every handover
    log::info("mount", "passthrough is off until its directory is free",
              {log::kv("why", state.error().text)});
  else
    log::warn("mount", "passthrough is off, so reads go through this process",
              {log::kv("why", state.error().text)});
  if (::mkdir(kPassthroughStates, 0755) == 0) ::chmod(kPassthroughStates, 0755);
  const std::string path = kPassthroughStates + mount_.device;
  if (file_ >= 0) ::close(file_);
  ::unlink(path.c_str());
  file_ = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  const struct flock lock{.l_type = F_WRLCK};
  if (file_ >= 0 && ::write(file_, text.data(), text.size()) > 0 && ::fcntl(file_, F_OFD_SETLK, &lock) == 0)
    ::fchmod(file_, 0644);
}

admin::Feature PassthroughStatus::read(const net::ClusterId& cluster) {
  admin::Feature out{.name = "fuse_passthrough"};
  const std::string prefix = hex_text(cluster) + " ";
  std::error_code error;
  for (std::filesystem::directory_iterator at(kPassthroughStates, error), end; at != end;
       at.increment(error)) {
    const std::string text = read_file(at->path()).value_or("");
    if (!text.starts_with(prefix) || text.size() < prefix.size() + 2 || !has_write_lock(at->path())) continue;
    out.on |= text[prefix.size()] == '1';
    out.why += (out.why.empty() ? "" : "; ") + text.substr(prefix.size() + 2);
  }
  if (out.why.empty()) out.why = "no mount on this machine was made by root with --passthrough-dir";
  return out;
}

}  // namespace claudefs::manage
