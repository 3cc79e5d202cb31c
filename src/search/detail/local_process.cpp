#include <spawn.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <filesystem>

#include "bootstrap/host.h"
#include "runtime/pinned_directories.h"
#include "search/detail/job.h"
#include "search/service.h"

namespace claudefs::search {
namespace {

constexpr u64 kWorkerMemory = 3_GiB;
constexpr rlimit kQueryFileSize{4_GiB, 4_GiB};

template <class T>
Result<T> read_record(const std::string& path) {
  TRY_ASSIGN(const std::string bytes, bootstrap::read_file(path));
  return wire::decode<T>(as_bytes(bytes));
}

// Not durable.
Result<void> write_scratch(const std::string& path, const Buffer& bytes) {
  std::FILE* const file = std::fopen(path.c_str(), "we");
  if (file == nullptr) return fail_errno(errno, path);
  const bool written = std::fwrite(bytes.data(), 1, bytes.size(), file) == bytes.size();
  if (std::fclose(file) != 0 || !written) return fail_errno(errno, path);
  return {};
}

// DuckDB's own limit does not cover every allocation. This one is relative, as sanitizers reserve terabytes.
void limit_memory() {
  const std::string pages = bootstrap::read_file("/proc/self/statm").value_or("0");
  const u64 bytes =
      std::strtoull(pages.c_str(), nullptr, 10) * static_cast<u64>(::getpagesize()) + kWorkerMemory;
  const rlimit limit{bytes, bytes};
  ::setrlimit(RLIMIT_DATA, &limit);
}

// Linux also sends the signal when only the thread ends that started this process.
void end_with_node() {
  static const pid_t node = ::getppid();
  struct sigaction action{};
  action.sa_handler = [](int) {
    if (::getppid() != node) ::_exit(1);
  };
  action.sa_flags = SA_RESTART;
  ::sigaction(SIGUSR1, &action, nullptr);
  ::sigaddset(&action.sa_mask, SIGUSR1);
  ::sigprocmask(SIG_UNBLOCK, &action.sa_mask, nullptr);
  ::prctl(PR_SET_PDEATHSIG, SIGUSR1);
}

struct WorkerProcess {
  pid_t pid = 0;
  int status = 0;

  Result<void> start(const std::string& directory, const Job& job) {
    TRY(write_scratch(directory + "/job", wire::encode(job)));
    const char* const arguments[] = {"claudefs", kWorkerArgument, directory.c_str(), nullptr};
    char* const environment[] = {nullptr};  // the node's may hold keys
    const int error =
        ::posix_spawn(&pid, "/proc/self/exe", nullptr, nullptr, const_cast<char**>(arguments), environment);
    if (error != 0) return fail_errno(error, "start the index worker");
    return {};
  }
  bool has_ended() {
    if (::waitpid(pid, &status, WNOHANG) != 0) pid = 0;
    return pid == 0;
  }
  ~WorkerProcess() {
    if (pid <= 0) return;
    ::kill(pid, SIGKILL);
    ::waitpid(pid, nullptr, 0);
  }
};

Result<JobOutcome> perform_job(const std::string& directory) try {
  TRY_ASSIGN(const Job job, read_record<Job>(directory + "/job"));
  JobOutcome outcome;
  if (job.update) {
    TRY_ASSIGN(outcome.manifest, apply_update(directory, job));
  } else {
    ::setrlimit(RLIMIT_FSIZE, &kQueryFileSize);
    TRY_ASSIGN(outcome.columns, execute_query(directory, job));
  }
  return outcome;
} catch (const std::filesystem::filesystem_error& error) {
  return fail(Errc::io_error, error.what());
}

}  // namespace

int run_worker(const std::string& job_directory) {
  end_with_node();
  ::syscall(SYS_close_range, 3, ~0U, 0);
  std::signal(SIGXFSZ, SIG_IGN);
  (void)write_scratch("/proc/self/oom_score_adj", Buffer::copy_of(as_bytes(std::string_view("1000"))));
  limit_memory();
  Result<JobOutcome> outcome = perform_job(job_directory);
  if (!outcome) outcome = JobOutcome{outcome.error().code, outcome.error().text};
  return write_scratch(job_directory + "/outcome", wire::encode(*outcome)) ? 0 : 1;
}

Task<Result<JobOutcome>> run_job(runtime::Env& env, std::string directory, Job job,
                                 runtime::Instant deadline) {
  using namespace std::chrono_literals;
  WorkerProcess worker;
  Result<void> started;
  co_await env.offload().run([&] { started = worker.start(directory, job); });
  co_await started;
  while (!worker.has_ended()) {
    if (env.now() > deadline)
      co_return fail(Errc::timed_out, "the query has reached its time limit; narrow it");
    co_await env.executor().sleep(5ms);
  }
  Result<JobOutcome> outcome;
  co_await env.offload().run([&] { outcome = read_record<JobOutcome>(directory + "/outcome"); });
  if (!outcome)
    co_return fail(Errc::io_error,
                   fmt::format("the index worker ended with wait status {}; it may lack memory or disk space",
                               worker.status));
  if (outcome->code != Errc::ok) co_return fail(outcome->code, outcome->error);
  co_return outcome;
}

Task<Result<void>> make_private_directory(runtime::Env& env, std::string path) {
  int error = 0;
  co_await env.offload().run(
      [&] { error = ::mkdir(runtime::pinned_path(path).c_str(), 0700) == 0 ? 0 : errno; });
  if (error != 0 && error != EEXIST) co_return fail_errno(error, path);
  co_return Result<void>();
}

Task<void> remove_tree(runtime::Env& env, std::string path) {
  std::error_code ignored;  // the next sweep tries again
  co_await env.offload().run([&] { std::filesystem::remove_all(runtime::pinned_path(path), ignored); });
}

Task<Result<Manifest>> load_manifest(runtime::Env& env, std::string index) {
  Result<Manifest> manifest;
  co_await env.offload().run([&] { manifest = read_record<Manifest>(index + "/current/_manifest"); });
  co_return manifest;
}

}  // namespace claudefs::search
