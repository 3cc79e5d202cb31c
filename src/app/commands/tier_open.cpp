// `claudefs tier open`: mounts the files as they were, read-only, beside the cluster or without it.
// docs/tier.md
#include <sys/mount.h>
#include <unistd.h>

#include <filesystem>

#include <fmt/format.h>

#include "app/cli.h"
#include "app/mount/mount_daemon.h"
#include "app/process/daemonizer.h"
#include "app/process/log_output.h"
#include "app/process/process.h"
#include "app/server/copy_server.h"
#include "app/server/restore.h"
#include "base/log.h"
#include "base/progress_line.h"
#include "manage/core/cluster_access.h"
#include "manage/core/copy_list.h"
#include "manage/reports/text.h"

namespace claudefs::app {
namespace {

struct OpenFlags {
  std::string mount_point;
  std::string copy;
  std::string file = kClusterFile;
  std::string key_file;
  std::string volume = "default";
  std::string directory = "/var/tmp";
  std::string log_file;
  StoreFlags store;
  bool foreground = false;
};

MountDaemonOptions mount_options(const OpenFlags& options, const cluster::ClusterSpec& spec) {
  MountDaemonOptions out;
  out.spec = spec;
  out.seeds = addresses_of(spec);
  out.volume = options.volume;
  out.mount.mount_point = options.mount_point;
  out.mount.source = fmt::format("{}/{}", out.seeds.front(), options.volume);
  out.mount.flags = MS_RDONLY;
  out.metrics.address = "off";
  out.recovers = false;  // the server ends with this process, so a successor would wait for ever
  out.access_times = client::AccessTimes::none;
  return out;
}

runtime::Task<Result<void>> show(runtime::Reactor& reactor, CopyServer& server, const OpenFlags& options,
                                 ProgressLine& line, std::function<bool(meta::Hlc)> on_mounted) {
  const node::RestoreReport report = co_await server.start();
  line.end();
  if (report.damaged_backups != 0)
    fmt::print(stderr, "Newer backups that were skipped because they lack objects: {}.\n",
               report.damaged_backups);
  if (report.unmarked)
    fmt::print(stderr, "Warning: this backup may lack content, and the search for it failed: {}\n",
               report.unmarked->to_string());
  if (report.lost_segments != 0)
    fmt::print(
        stderr,
        "Warning: at least {} of all volumes' content is not in this backup, and cannot be read. That is "
        "expected of volumes with tier=off or tier=tiered.\n",
        format_size(report.lost_bytes));
  if (report.complete_at != meta::Hlc{})
    fmt::print(stderr, "This backup is incomplete. For the newest complete one, give --copy {}.\n",
               copy_time(report.complete_at));
  MountDaemonOptions mount = mount_options(options, server.spec());
  mount.on_mounted = [on_mounted, at = report.at] { return on_mounted(at); };
  co_return co_await serve_mount(reactor, std::move(mount)).result();
}

runtime::Task<Result<void>> serve(runtime::Reactor& reactor, CopyServer::Parts parts,
                                  const OpenFlags& options, std::function<bool(meta::Hlc)> on_mounted) {
  ProgressLine line(::isatty(2) != 0, monotonic_seconds);
  parts.progress = [&line](const char* what, u64 done, u64 total) { line.show(what, done, total); };
  CopyServer server(std::move(parts));
  const Result<void> outcome = co_await show(reactor, server, options, line, on_mounted).result();
  line.end();
  co_await server.stop();
  co_return outcome;
}

Result<std::string> make_private_directory(const std::string& above) {
  std::string out = absolute_path(above) + "/claudefs-copy-XXXXXX";
  if (::mkdtemp(out.data()) == nullptr) return fail_errno(errno, "make a directory in " + above);
  return out;
}

Result<void> run_open(OpenFlags options) {
  options.mount_point = absolute_path(options.mount_point);
  if (!options.log_file.empty()) options.log_file = absolute_path(options.log_file);
  std::optional<meta::Hlc> until;
  if (!options.copy.empty()) {
    TRY_ASSIGN(until, parse_copy_time(options.copy));
  }
  TRY_ASSIGN(const StoreAccess access, find_access(options.store));
  TRY_ASSIGN(const cluster::ClusterSpec spec, find_backup_cluster(options.file, options.key_file, access));
  TRY(access::fuse::check_mount_point({.mount_point = options.mount_point, .flags = MS_RDONLY}));
  TRY_ASSIGN(const std::string directory, make_private_directory(options.directory));
  Daemonizer background = Daemonizer::foreground();
  if (!options.foreground) {
    TRY_ASSIGN(background, Daemonizer::detach());
  }
  // Whoever waits at the terminal sees how it gets on. After that the log has its place.
  Result<void> outcome = prepare_process("", "error");
  const auto on_mounted = [&](meta::Hlc at) {
    fmt::print(stderr, "The files as they were at {} are at {}, until you unmount it.\n", copy_time(at),
               options.mount_point);
    if (!options.foreground && options.log_file.empty()) use_system_log();
    if (const Result<void> opened = open_log(options.log_file, "info"); !opened)
      fmt::print(stderr, "There is no log: {}\n", opened.error().text);
    return background.ready();
  };
  if (outcome)
    outcome = run_on_reactor([&](runtime::Reactor& reactor) {
      CopyServer::Parts parts{reactor.env(), spec, directory + "/data", access, until, {}};
      return serve(reactor, std::move(parts), options, on_mounted);
    });
  std::error_code ignored;
  std::filesystem::remove_all(directory, ignored);
  if (!outcome) background.failed(outcome.error().text);
  return outcome;
}

}  // namespace

void add_tier_open(Cli& cli) {
  CLI::App* group = cli.root.add_subcommand("tier", "the object store that takes cold data");
  group->require_subcommand(1);
  const auto options = std::make_shared<OpenFlags>();
  CLI::App* command =
      group->add_subcommand("open", "mount a metadata backup read-only, with or without the cluster");
  command->final_callback([&cli, options] { cli.run = [options] { return run_open(*options); }; });
  command->add_option("mountpoint", options->mount_point, "an empty directory")->required();
  command->add_option("--copy", options->copy,
                      "the newest backup up to this time, such as 2026-12-21T16:40; without it the newest");
  add_option(command, "cluster", options->file, "the cluster's file")->capture_default_str();
  command->add_option("--volume", options->volume, "which volume")->capture_default_str();
  command
      ->add_option("--directory", options->directory,
                   "scratch space for the metadata, which is as large as on a node")
      ->capture_default_str();
  command->add_option("--log-file", options->log_file, "append the log to this file");
  command->add_flag("--foreground", options->foreground, "do not go to the background");
  add_option(command, "key-file", options->key_file,
             "its first line is the passphrase, which then replaces the cluster's file");
  add_store_options(command, options->store);
}

}  // namespace claudefs::app
