#include "manage/audit/backlog.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <set>

#include "base/hex.h"
#include "bootstrap/host.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"
#include "web/route.h"

namespace claudefs::manage::audit {
namespace {

constexpr runtime::Duration kFlushInterval = std::chrono::seconds(5);

// Root runs the commands, and the server's user flushes their records.
Result<void> copy_owner(const std::string& from, const std::string& to) {
  if (::geteuid() != 0) return {};
  struct stat source{};
  if (::stat(from.c_str(), &source) != 0 || ::lchown(to.c_str(), source.st_uid, source.st_gid) != 0)
    return fail_errno(errno, "set the owner of " + to);
  return {};
}

struct LockedFiles {
  std::unique_ptr<DIR, int (*)(DIR*)> lock{nullptr, ::closedir};
  std::set<std::string> paths;
};

LockedFiles lock_backlog(const std::string& directory, const std::string& prefix) {
  LockedFiles files;
  // A record that cannot be removed would be sent again and again.
  if (::access(directory.c_str(), W_OK) != 0) return files;
  files.lock.reset(::opendir(directory.c_str()));
  if (!files.lock || ::flock(::dirfd(files.lock.get()), LOCK_EX | LOCK_NB) != 0) return files;
  while (const dirent* entry = ::readdir(files.lock.get()))
    if (const std::string name = entry->d_name; name.starts_with(prefix) && name.ends_with(".json"))
      files.paths.insert(directory + "/" + name);
  return files;
}

// The server's user may write the directory, and must not make root read another file through it.
nlohmann::json read_backlog_file(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
  if (fd < 0) return nullptr;
  std::string text(meta::kMaxAuditRecordBytes, '\0');
  struct stat file{};
  const bool is_regular = ::fstat(fd, &file) == 0 && S_ISREG(file.st_mode);
  const ssize_t length = is_regular ? ::read(fd, text.data(), text.size()) : 0;
  ::close(fd);
  if (length <= 0) return nullptr;
  text.resize(static_cast<std::size_t>(length));
  return web::parse_shallow(text);
}

}  // namespace

Backlog::Backlog(std::string cluster_file, const net::ClusterId& cluster)
    : cluster_file_(std::move(cluster_file)),
      directory_(cluster_file_ + ".audit"),
      prefix_(hex_text(cluster)) {}

Result<void> Backlog::add(nlohmann::json record) const {
  if (::mkdir(directory_.c_str(), 0700) == 0) {
    TRY(copy_owner(cluster_file_, directory_));
    TRY(bootstrap::sync_directory(bootstrap::parent_of(directory_)));
  } else if (errno != EEXIST) {
    return fail_errno(errno, "create " + directory_);
  }
  const std::chrono::nanoseconds now = std::chrono::system_clock::now().time_since_epoch();
  const std::string path = fmt::format("{}/{}-{:020}-{}.json", directory_, prefix_, now.count(), ::getpid());
  TRY(bootstrap::write_file(path, encode_record(std::move(record)), 0600));
  return copy_owner(directory_, path);
}

Task<Result<void>> Backlog::flush(runtime::Env& env, cluster::Router& router) const {
  const Log log{router, meta::kAdminLog};
  LockedFiles files;
  co_await env.offload().run([&] { files = lock_backlog(directory_, prefix_); });
  for (const std::string& path : files.paths) {
    nlohmann::json record;
    co_await env.offload().run([&] { record = read_backlog_file(path); });
    if (!record.is_object()) continue;  // stays for the administrator to see
    co_await log.append(std::move(record));
    co_await env.offload().run([&path] { ::unlink(path.c_str()); });
  }
  co_return Result<void>();
}

Task<Result<bool>> Backlog::submit(runtime::Env& env, cluster::Router& router, nlohmann::json record) const {
  const Log log{router, meta::kAdminLog};
  if (co_await flush(env, router).result() && co_await log.append(record).result()) co_return true;
  co_await add(std::move(record));
  co_return false;
}

Task<void> flush_periodically(Backlog backlog, runtime::Env* env, cluster::Router* router) {
  for (;;) {
    co_await runtime::sleep_until_round(env->executor(), kFlushInterval);
    runtime::report_outcome("audit_backlog", co_await backlog.flush(*env, *router).result());
  }
}

}  // namespace claudefs::manage::audit
