#include "host.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <fstream>
#include <sstream>
#include <thread>

#include "names.h"

namespace claudefs::csi {
namespace {

std::vector<char*> pointers_to(std::vector<std::string>& texts) {
  std::vector<char*> out;
  for (std::string& text : texts) out.push_back(text.data());
  out.push_back(nullptr);
  return out;
}

std::string search_path() {
  const char* const path = std::getenv("PATH");
  return path != nullptr ? path : "/usr/bin:/bin";
}

[[noreturn]] void fail_in_child(std::string_view what, std::string_view path) {
  for (const std::string_view text : {what, path}) (void)!::write(2, text.data(), text.size());
  ::_exit(127);
}

// As /proc/self/mountinfo writes it.
std::string escaped_path(const std::string& path) {
  std::string out;
  for (const char c : path) {
    char octal[5];
    std::snprintf(octal, sizeof octal, "\\%03o", static_cast<unsigned char>(c));
    out += c == ' ' || c == '\t' || c == '\n' || c == '\\' ? octal : std::string(1, c);
  }
  return out;
}

}  // namespace

std::string read_file(const fs::path& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

std::string read_line(const fs::path& path) {
  const std::string text = read_file(path);
  return text.substr(0, text.find_first_of("\r\n"));
}

void replace_file(const fs::path& path, const std::string& content) {
  const std::string next = path.string() + ".new";
  const Descriptor file(::open(next.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600),
                        "create " + next);
  for (std::size_t at = 0; at < content.size();)
    at += checked(::write(file.fd, content.data() + at, content.size() - at), "write " + next);
  checked(::fsync(file.fd), "write " + next);
  fs::rename(next, path);
  const Descriptor parent(::open(path.parent_path().c_str(), O_RDONLY | O_CLOEXEC), "open the state");
  checked(::fsync(parent.fd), "write " + next);
}

pid_t start(const Command& command, int output) {
  Command copy = command;
  copy.variables.push_back("PATH=" + search_path());
  for (fs::path& cgroup : copy.cgroups) cgroup /= "cgroup.procs";
  const std::vector<char*> words = pointers_to(copy.words), variables = pointers_to(copy.variables);
  const pid_t parent = ::getpid();
  const auto child = static_cast<pid_t>(checked(::_Fork(), "start " + command.words[0]));
  if (child != 0) return child;
  // Other threads may have held locks, so only system calls are safe here.
  if (!command.must_finish && (::prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || ::getppid() != parent))
    ::_exit(127);
  ::setsid();
  ::dup2(::open("/dev/null", O_RDONLY), 0);
  ::dup2(output, 1);
  ::dup2(output, 2);
  for (const fs::path& file : copy.cgroups)
    if (::write(::open(file.c_str(), O_WRONLY), "0", 1) != 1) fail_in_child("cannot write ", file.native());
  ::closefrom(3);
  sigset_t none;
  ::sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
  ::execve(words[0], words.data(), variables.data());
  fail_in_child("cannot run ", words[0]);
}

Outcome run(const Command& command, Deadline deadline) {
  // Not a pipe, because a mount process keeps its standard error.
  const Descriptor output(::memfd_create("output", MFD_CLOEXEC), "memfd_create");
  const pid_t child = start(command, output.fd);
  const Descriptor process(::syscall(SYS_pidfd_open, child, 0), "pidfd_open");
  pollfd end{.fd = process.fd, .events = POLLIN};
  const auto wait = [&end](Clock::duration time) {
    return ::poll(&end, 1, static_cast<int>(std::max<long>(time / std::chrono::milliseconds(1), 0))) > 0;
  };
  bool has_ended = false;
  while (!has_ended && Clock::now() < deadline) has_ended = wait(deadline - Clock::now());
  Outcome out;
  if (int status = 0; has_ended && ::waitpid(child, &status, 0) == child) {
    out.status = WIFEXITED(status) ? WEXITSTATUS(status) : 255;
  } else {
    // A process that waits for a mount may outlast even SIGKILL.
    if (!command.must_finish && ::kill(child, SIGKILL) == 0) wait(std::chrono::milliseconds(200));
    std::thread([child] { ::waitpid(child, nullptr, 0); }).detach();
  }
  out.output = read_file("/proc/self/fd/" + std::to_string(output.fd));
  out.output.erase(out.output.find_last_not_of('\n') + 1);
  return out;
}

std::string must_run(const Command& command, Deadline deadline) {
  const Outcome done = run(command, deadline);
  require(done.status.has_value(), "`" + command.words[1] + "` has not ended in time: see `claudefs status`",
          Code::DEADLINE_EXCEEDED);
  require(done.status == 0, done.output, Code::UNAVAILABLE);
  return done.output;
}

fs::path find_program(const std::string& name) {
  if (name.find('/') != name.npos && ::access(name.c_str(), X_OK) == 0) return fs::absolute(name);
  std::istringstream directories(fs::read_symlink("/proc/self/exe").parent_path().string() + ":" +
                                 search_path());
  for (std::string directory; std::getline(directories, directory, ':');)
    if (const fs::path path = fs::absolute(directory + "/" + name); ::access(path.c_str(), X_OK) == 0)
      return path;
  throw Failure(Code::NOT_FOUND, "cannot find " + name + ": install it, or give its path with --claudefs");
}

std::vector<fs::path> make_cgroups(const fs::path& root) {
  std::vector<fs::path> all;
  if (fs::exists(root / "cgroup.procs"))
    all.push_back(root);
  else
    for (const fs::directory_entry& entry : fs::directory_iterator(root))
      if (!entry.is_symlink() && fs::exists(entry.path() / "cgroup.procs")) all.push_back(entry.path());
  require(!all.empty(), "--cgroups: " + root.string() + " is no cgroup file system");
  for (fs::path& cgroup : all) {
    fs::create_directory(cgroup /= "claudefs-csi");
    for (const char* file : {"cpuset.cpus", "cpuset.mems"})  // version 1 admits no process without them
      if (fs::exists(cgroup / "tasks") && read_file(cgroup / file) == "\n")
        std::ofstream(cgroup / file) << read_file(cgroup.parent_path() / file);
  }
  return all;
}

std::uint64_t memory_limit(std::vector<fs::path> cgroups) {
  if (cgroups.empty()) cgroups = {"/sys/fs/cgroup", "/sys/fs/cgroup/memory"};
  std::uint64_t limit = UINT64_MAX;
  for (fs::path& cgroup : cgroups)
    for (; fs::exists(cgroup / "cgroup.procs"); cgroup = cgroup.parent_path())
      for (const char* file : {"memory.max", "memory.limit_in_bytes"})
        limit = std::min(limit, parse_count(read_line(cgroup / file)).value_or(UINT64_MAX));
  return limit;
}

std::vector<Mounted> mounts_at(const std::string& path) {
  const std::string wanted = escaped_path(path), table = read_file("/proc/self/mountinfo");
  require(!table.empty(), "cannot read /proc/self/mountinfo", Code::INTERNAL);
  std::vector<Mounted> found;
  std::istringstream lines(table);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream fields(line);
    std::string skipped, point;
    Mounted mount;
    fields >> skipped >> skipped >> mount.device >> skipped >> point;
    if (point != wanted) continue;
    std::istringstream(line.substr(line.find(" - ") + 3)) >> mount.type;
    found.push_back(mount);
  }
  return found;
}

}  // namespace claudefs::csi
