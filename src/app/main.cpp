// claudefs: one executable whose subcommand selects the role. It is also installed as `cfs` and
// `mount.claudefs`.

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <string_view>
#include <vector>

#include "app/cli.h"
#include "app/mount/supervisor.h"
#include "app/process/arguments.h"
#include "app/process/daemonizer.h"
#include "app/process/large_blocks.h"
#include "app/process/signals.h"
#include "app/version.h"
#include "base/heap.h"
#include "search/service.h"

namespace claudefs::app {

namespace {
constexpr int kMountFailed = 32;  // defined by mount(8), which passes on the exit status of its helper

// mount(8) calls `mount.claudefs SOURCE DIRECTORY [-sfnv] [-N NAMESPACE] [-o OPTIONS] [-t TYPE]`. If that
// program is not installed, mount.fuse3 calls `claudefs SOURCE DIRECTORY -o OPTIONS` for the type
// fuse.claudefs.
bool is_mount_helper(const std::vector<std::string>& arguments, const char* called) {
  const char* base = std::strrchr(called, '/');
  if (std::string_view(base != nullptr ? base + 1 : called).starts_with("mount.")) return true;
  return arguments.size() >= 2 && arguments[0][0] != '-' && arguments[0].find(':') != std::string::npos;
}
}  // namespace
}  // namespace claudefs::app

// Read by jemalloc. We allocate and free megabyte buffers all the time. To map and fault each one anew would
// cost more than to copy its data; to keep all memory that was ever used would take it from the machine's
// other programs. So unused pages are returned after some seconds, also those of the largest buffers.
extern "C" const char* malloc_conf =
    "background_thread:true,max_background_threads:2,narenas:2,"
    "dirty_decay_ms:5000,muzzy_decay_ms:0,oversize_threshold:0";

int main(int argc, char** argv) {
  using namespace claudefs::app;
  if (argc == 3 && std::string_view(argv[1]) == claudefs::search::kWorkerArgument)
    return claudefs::search::run_worker(argv[2]);
  if (argc == 2 && std::string_view(argv[0]) == kSupervisorName) return run_supervisor(std::atoi(argv[1]));
  claudefs::keep_large_extents();
  prepare_large_blocks();
  ignore_other_signals();
  CLI::App root("ClaudeFS: a distributed POSIX file system", "claudefs");
  root.set_version_flag("--version,-V", version_text());
  root.require_subcommand(1);
  root.fallthrough(false);
  root.footer(
      "Start here: `claudefs playground up` makes a three-node cluster on this machine and mounts it.\n"
      "`claudefs COMMAND --help` tells more.");
  std::vector<std::string> arguments(argv + 1, argv + argc);
  Cli cli{root, {}, 0, is_mount_helper(arguments, argv[0])};
  add_playground(cli);
  add_setup(cli);
  add_enroll(cli);
  add_server(cli);
  add_mount(cli);
  add_umount(cli);
  add_web(cli);
  add_nfs(cli);
  add_s3(cli);
  add_smb(cli);
  add_address(cli);
  add_conduit(cli);
  add_sync(cli);
  add_trace(cli);
  add_bench(cli);
  add_repair(cli);
  add_tier_open(cli);
  add_completion(cli);
  accept_units(root);
  add_operations(cli);
  read_environment_only_when_chosen(root);

  // umount(8) calls `umount.fuse.claudefs DIRECTORY [-flnrv] [-N NAMESPACE] [-t TYPE]`.
  const std::string_view called = argv[0];
  if (called.substr(called.rfind('/') + 1).starts_with("umount."))
    arguments.insert(arguments.begin(), "umount");
  if (cli.for_mount8) {
    arguments.insert(arguments.begin(), "mount");
    set_failure_status(kMountFailed);
    end_with_parent();
  }
  if (!arguments.empty() && (arguments[0] == "help" || arguments[0] == "version")) {
    arguments.push_back("--" + arguments[0]);
    arguments.erase(arguments.begin());
  }
  mark_empty_values(root, arguments);
  try {
    root.parse(std::vector(arguments.rbegin(), arguments.rend()));  // CLI11 wants them in reverse order
  } catch (const CLI::Success& asked) {
    return root.exit(asked);
  } catch (const CLI::ParseError& error) {
    std::fprintf(stderr, "claudefs: %s\n", explain_parse_error(root, arguments, error).c_str());
    return cli.for_mount8 ? 1 : 2;
  }
  if (const claudefs::Result<void> given = check_no_empty_values(root, cli.may_be_empty); !given) {
    std::fprintf(stderr, "claudefs: %s\n", given.error().text.c_str());
    return 2;
  }
  if (!cli.run) return 2;
  if (const claudefs::Result<void> done = cli.run(); !done) {
    std::fprintf(stderr, "claudefs: %s\n", done.error().text.c_str());
    return cli.for_mount8 ? kMountFailed : 1;
  }
  return cli.exit_code;
}
