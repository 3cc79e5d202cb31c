// `claudefs trace COMMAND`: docs/top.md#trace-a-command.
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <set>

#include <fmt/format.h>

#include "app/cli.h"
#include "app/process/process.h"
#include "manage/local/mount_socket.h"
#include "manage/local/mounted_path.h"
#include "trace/format.h"

namespace claudefs::app {
namespace {

constexpr double kTraceLingerSeconds = 10;  // for commits that follow the command's end

struct TraceFlags {
  std::vector<std::string> command, mounts;
  std::string output;
  double min_ms = 0;
  bool json = false;
};

Result<std::set<std::string>> mounts_to_trace(const TraceFlags& flags) {
  std::vector<std::string> paths = flags.mounts;
  if (paths.empty()) {
    paths.emplace_back(".");
    for (const std::string& word : flags.command) paths.push_back(word.substr(word.find('=') + 1));
  }
  std::set<std::string> mounts;
  for (const std::string& path : paths) {
    if (const std::optional<std::string> found = find_mount_point(path).value_or(std::nullopt))
      mounts.insert(*found);
    else if (!flags.mounts.empty())
      return fail(Errc::invalid_argument, fmt::format("--mount {}: that is not in a ClaudeFS mount", path));
  }
  if (!mounts.empty()) return mounts;
  return fail(Errc::invalid_argument,
              "neither this directory nor an argument is in a ClaudeFS mount: add --mount DIRECTORY");
}

struct TracePrinter {
  const TraceFlags& flags;
  std::set<std::string> mounts;
  std::FILE* out;
  i64 origin_ns = std::chrono::system_clock::now().time_since_epoch() / std::chrono::nanoseconds(1);
  u64 operations = 0, dropped = 0, open = 0;

  Result<void> poll(TraceRequest request) {
    open = 0;
    for (const std::string& mount : mounts) {
      TRY_ASSIGN(MountAnswer answer, ask_behind_mount(mount, {.trace = request}));
      if (!answer.trace.supported)
        return fail(
            Errc::unsupported,
            fmt::format("an older release serves the mount: run `claudefs mount --replace {}`", mount));
      open += answer.trace.open;
      dropped += answer.trace.dropped;
      print(mount, std::move(answer.trace.traces));
    }
    return {};
  }

  void print(const std::string& mount, std::vector<runtime::TraceRecord> traces) {
    operations += traces.size();
    std::erase_if(traces, [this](const auto& each) {
      return each.spans.empty() || static_cast<double>(each.spans[0].duration_ns) < flags.min_ms * 1e6;
    });
    std::ranges::sort(traces, {}, &runtime::TraceRecord::start_unix_ns);
    if (!flags.json)
      for (const auto& each : traces) std::fputs(trace::format_tree(each, origin_ns).c_str(), out);
    else if (!traces.empty())
      std::fputs((trace::format_otlp(traces, bootstrap::host_name() + ":" + mount) + "\n").c_str(), out);
  }
};

Result<pid_t> start_traced(std::vector<std::string> command) {
  std::vector<char*> arguments;
  for (std::string& word : command) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  std::signal(SIGINT, SIG_IGN);  // Ctrl-C ends the command, and its last traces still appear
  sigset_t all;
  ::sigfillset(&all);
  posix_spawnattr_t attributes;
  ::posix_spawnattr_init(&attributes);
  ::posix_spawnattr_setsigdefault(&attributes, &all);
  ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF);
  pid_t pid = 0;
  const int error = ::posix_spawnp(&pid, arguments[0], nullptr, &attributes, arguments.data(), environ);
  ::posix_spawnattr_destroy(&attributes);
  if (error != 0) return fail_errno(error, "cannot run " + command[0]);
  return pid;
}

// Returns the command's exit status.
Result<int> follow_traced(TracePrinter& printer) {
  TRY_ASSIGN(const pid_t pid, start_traced(printer.flags.command));
  if (!printer.flags.json) std::fputs("  start ms    took ms  span\n", printer.out);
  int status = 0;
  Result<void> polled;
  for (; ::waitpid(pid, &status, polled ? WNOHANG : 0) == 0; sleep_seconds(0.1))
    polled = printer.poll(TraceRequest::poll);
  TRY(polled);
  for (const double deadline = monotonic_seconds() + kTraceLingerSeconds; monotonic_seconds() < deadline;
       sleep_seconds(0.05)) {
    TRY(printer.poll(TraceRequest::poll));
    if (printer.open == 0) break;
  }
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

Result<void> run_trace(Cli& cli, const TraceFlags& flags) {
  if (flags.command.empty() || flags.command[0].starts_with('-'))
    return fail(Errc::invalid_argument,
                "give the command to trace after the options; see `claudefs trace --help`");
  TracePrinter printer{flags, {}, stderr};
  TRY_ASSIGN(printer.mounts, mounts_to_trace(flags));
  if (!flags.output.empty()) printer.out = std::fopen(flags.output.c_str(), "we");
  if (printer.out == nullptr) return fail_errno(errno, flags.output);
  TRY(printer.poll(TraceRequest::poll));
  const Result<int> status = follow_traced(printer);
  TRY(printer.poll(TraceRequest::finish));
  TRY_ASSIGN(cli.exit_code, status);
  if (std::fflush(printer.out) != 0 || std::ferror(printer.out) != 0)
    return fail(Errc::io_error, "cannot write the traces");
  // fmt::print would throw if the reader of a pipe has gone.
  if (!flags.json) std::fputs(fmt::format("{} operations traced\n", printer.operations).c_str(), stderr);
  if (printer.dropped + printer.open != 0)
    std::fputs(fmt::format("claudefs: {} traces were dropped, and {} have not ended\n", printer.dropped,
                           printer.open)
                   .c_str(),
               stderr);
  return {};
}

}  // namespace

void add_trace(Cli& cli) {
  const auto flags = std::make_shared<TraceFlags>();
  CLI::App* command =
      cli.root.add_subcommand("trace", "run a command, and show where its file operations spend their time");
  command->final_callback([&cli, flags, command] {
    flags->command = command->remaining();
    if (!flags->command.empty() && flags->command[0] == "--") flags->command.erase(flags->command.begin());
    cli.run = [&cli, flags] { return run_trace(cli, *flags); };
  });
  command->prefix_command();
  command
      ->add_option("--mount", flags->mounts,
                   "trace this mount; default: those of this directory and the arguments")
      ->allow_extra_args(false);
  command->add_option("--min-ms", flags->min_ms, "show only operations that took at least this long");
  command->add_option("--output", flags->output, "write to this file instead of standard error");
  command->add_flag("--json", flags->json, "OTLP, one request per line");
  // This never matches, so the words stay unparsed. Without it, CLI11 would leave the subcommand at `--`.
  command->validate_positionals();
  command->add_option("command", "the command and its arguments")->check([](const std::string&) {
    return std::string("unparsed");
  });
}

}  // namespace claudefs::app
