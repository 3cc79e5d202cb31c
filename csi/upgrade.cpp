#include "upgrade.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

namespace claudefs::csi {
namespace {

constexpr const char* kMarker = "upgrading";

Descriptor open_directory(const fs::path& path) {
  return {::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC), "open " + path.string()};
}

}  // namespace

int run_upgrade(const std::vector<std::string>& words) {
  const Descriptor directory = open_directory(words.at(1));
  checked(::flock(directory.fd, LOCK_EX), "lock " + words[1]);
  const Descriptor marker(::openat(directory.fd, kMarker, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600),
                          "create " + words[1] + "/" + kMarker);
  Command command{.words = {words.at(2), "mount", "--replace", words.at(3), "--detailed-status"},
                  .must_finish = true};
  for (char** variable = environ; *variable != nullptr; ++variable) command.variables.emplace_back(*variable);
  int status = 0;
  checked(::waitpid(start(command, STDERR_FILENO), &status, 0), "waitpid");
  if (!WIFEXITED(status) || WEXITSTATUS(status) == kMayBeLostStatus) return kMayBeLostStatus;
  checked(::unlinkat(directory.fd, kMarker, 0), "remove " + words[1] + "/" + kMarker);
  return WEXITSTATUS(status);
}

bool collect_upgrade(const fs::path& path, const std::function<void()>& record_loss) {
  if (!fs::exists(path)) return true;
  const Descriptor directory = open_directory(path);
  if (::flock(directory.fd, LOCK_SH | LOCK_NB) != 0) {
    checked(errno == EWOULDBLOCK ? 0 : -1, "lock " + path.string());
    return false;
  }
  if (fs::exists(path / kMarker)) {
    record_loss();
    fs::remove(path / kMarker);
  }
  return true;
}

}  // namespace claudefs::csi
