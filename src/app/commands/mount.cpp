// `claudefs mount`: also behind `mount -t claudefs` and /etc/fstab (as mount.claudefs).
#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <unistd.h>

#include <charconv>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include <fmt/format.h>

#include "access/fuse/kernel_probe.h"
#include "app/cli.h"
#include "app/mount/container_init.h"
#include "app/mount/mount_options.h"
#include "app/mount/mount_paths.h"
#include "app/mount/passthrough_directory.h"
#include "app/mount/unmount_sync.h"
#include "app/mount/upgrade.h"
#include "app/process/daemonizer.h"
#include "app/process/log_output.h"
#include "app/process/process.h"
#include "app/server/server_budgets.h"
#include "base/log.h"
#include "bootstrap/mount_budgets.h"
#include "manage/core/cluster_access.h"
#include "manage/local/mount_socket.h"
#include "manage/reports/text.h"
#include "manage/volume_policy.h"
#include "meta/rights.h"
#include "wire/codec.h"

namespace claudefs::app {
namespace {

constexpr u64 kMemoryLeast = 64_KiB;

struct MountFlags : MountSettings {
  std::string source;                      // with --recover, the supervisor's process ID
  std::vector<std::string> mount_options;  // -o a,b=c
  unsigned timeout_seconds = 30;
  double attribute_cache = 0;
  bool foreground = false, replace = false, recover = false, take_over = false, detailed_status = false;
  // Flags that mount(8) passes to its helpers.
  bool read_only = false, fake = false, sloppy = false, verbose = false;
  std::string mount_namespace, type;
};

// `flags` are the mount flags to start from.
Result<void> apply_options(MountFlags& options, unsigned long flags) {
  options.daemon.mount.flags = flags | (options.read_only ? MS_RDONLY : 0);
  for (const std::string& list : options.mount_options)
    for (const std::string& text : split_mount_options(list)) {
      const Result<void> known = apply_mount_option(options, text);
      if (!known && !options.sloppy) return known;
    }
  return {};
}

// The numbers that -o has given in place of a flag.
Result<void> parse_numbers(MountFlags& options) {
  using CLI::detail::lexical_cast;
  if (unsigned& reactors = options.daemon.network.reactors;
      !options.reactors.empty() &&
      (!lexical_cast(options.reactors, reactors) || reactors == 0 || reactors > kMaxReactors))
    return fail(Errc::invalid_argument,
                fmt::format("-o reactors={}: give a number from 1 to {}", options.reactors, kMaxReactors));
  trace::ExportOptions& tracing = options.daemon.tracing;
  if (!options.trace_sample.empty() && !lexical_cast(options.trace_sample, tracing.one_in))
    tracing.one_in = 0;
  TRY(tracing.check());
  double& seconds = options.attribute_cache;
  if (options.attribute_seconds.empty() ||
      (lexical_cast(options.attribute_seconds, seconds) && seconds >= 0 && seconds <= 3600))
    return {};
  return fail(Errc::invalid_argument,
              fmt::format("-o attr_timeout={}: give seconds from 0 to 3600", options.attribute_seconds));
}

// The options that choose among names. Without `names` or `page_cache`, the volume's policy decides.
Result<void> parse_choices(const MountSettings& given, MountDaemonOptions& out) {
  using access::fuse::Uring;
  const auto check = [](bool is_known, const char* name, const std::string& text, const char* known) {
    return is_known || text.empty()
               ? Result<void>()
               : fail(Errc::invalid_argument, fmt::format("-o {}={}: give {}", name, text, known));
  };
  out.names = name_sync_of(given.names);
  TRY(check(out.names.has_value(), "names", given.names, "sync or fast"));
  if ((out.mount.flags & (MS_SYNCHRONOUS | MS_DIRSYNC)) != 0) out.names = client::NameSync::sync;
  if ((out.mount.flags & MS_NOATIME) != 0) out.access_times = client::AccessTimes::none;
  if ((out.mount.flags & MS_STRICTATIME) != 0) out.access_times = client::AccessTimes::strict;
  out.page_cache = page_cache_named(given.page_cache);
  TRY(check(out.page_cache.has_value(), "page_cache", given.page_cache, "readers, mappings or all"));
  out.session.uring = given.uring == "on" ? Uring::on : given.uring == "off" ? Uring::off : Uring::automatic;
  TRY(check(out.session.uring != Uring::automatic || given.uring == "auto", "uring", given.uring,
            "auto, on or off"));
  out.recovers = given.recovery != "off";
  return check(!out.recovers || given.recovery == "on", "recovery", given.recovery, "on or off");
}

// The servers hold an enrolled client to its rights. The kernel should know them too, so that programs get
// the errors that they expect.
Result<void> keep_to_rights(const cluster::ClusterSpec& spec, MountDaemonOptions& options) {
  if (!spec.enrolled) return {};
  TRY_ASSIGN(const net::CertificateFacts facts, net::read_certificate(spec.enrolled->certificate));
  TRY_ASSIGN(const meta::Rights rights, meta::parse_rights(facts.subject.rights));
  if (rights.read_only) options.mount.flags |= MS_RDONLY;
  options.squash_root |= rights.squash_root;
  if (!rights.uids.empty())
    options.session.speaks_for = [rights, other_site = options.session.speaks_for](u32 uid) {
      return rights.may_speak_for(uid) && (!other_site || other_site(uid));
    };
  return {};
}

Result<void> add_failover(const std::string& after, MountDaemonOptions& out) {
  if (out.failover_file.empty() && after.empty()) return {};
  if (out.failover_file.empty())
    return fail(Errc::invalid_argument, "--failover-after needs --failover: the other site's cluster file");
  if (out.session.kernel_writeback)
    return fail(Errc::invalid_argument,
                "--failover cannot track writes that the kernel buffers: remove -o kernel_writeback");
  FailoverOptions& failover = out.failover.emplace();
  if (!after.empty()) {
    const auto [end, error] =
        std::from_chars(after.data(), after.data() + after.size(), failover.after_seconds);
    if (error != std::errc() || *end != '\0' || failover.after_seconds < 3 || failover.after_seconds > 86'400)
      return fail(Errc::invalid_argument,
                  fmt::format("--failover-after {}: give seconds from 3 to 86400", after));
  }
  TRY_ASSIGN(failover.spec, load_cluster_file(out.failover_file));
  if (failover.spec.id == out.spec.id)
    return fail(Errc::invalid_argument,
                fmt::format("--failover {} is the same cluster: give the other site's cluster file",
                            out.failover_file));
  out.saved_failover_spec = cluster::format_spec(failover.spec);
  return keep_to_rights(failover.spec, out);
}

std::vector<std::string> with_addresses_of(const cluster::ClusterSpec& spec, std::vector<std::string> seeds) {
  for (const std::string& address : addresses_of(spec))
    if (std::ranges::count(seeds, address) == 0) seeds.push_back(address);
  return seeds;
}

Result<void> add_disk_cache(const MountFlags& options, MountDaemonOptions& out) {
  const std::string directory = std::exchange(out.disk_cache.path, {});
  u64 bytes = 0;
  if (!options.cache_size.empty()) {
    TRY_ASSIGN(bytes, parse_capacity("--cache-size", options.cache_size, kDiskCacheLeast));
  }
  if (directory.empty() && bytes != 0)
    return fail(Errc::invalid_argument, "--cache-size needs --cache-dir: the directory of the cache");
  if (leads_into(out.mount.mount_point, directory))
    return fail(Errc::invalid_argument,
                "--cache-dir lies in the mount itself: give a directory of this machine's disk");
  if (!directory.empty() && !options.fake) out.disk_cache = prepare_cache_directory(directory, bytes);
  return {};
}

Result<void> add_passthrough(const std::string& size, MountDaemonOptions& out) {
  PassthroughSettings& passthrough = out.passthrough;
  if (passthrough.directory.empty()) {
    if (!size.empty())
      return fail(Errc::invalid_argument,
                  "--passthrough-size needs --passthrough-dir: the directory of the cache");
    if (std::exchange(passthrough.close_to_open, false))
      std::fputs("warning: close-to-open changes nothing without --passthrough-dir\n", stderr);
    return {};
  }
  if (out.session.kernel_writeback || out.failover)
    return fail(Errc::invalid_argument,
                "--passthrough-dir excludes --failover and -o kernel_writeback: remove one of them");
  if (leads_into(out.mount.mount_point, passthrough.directory))
    return fail(Errc::invalid_argument,
                "--passthrough-dir lies in the mount itself: give a directory of this machine's disk");
  if (!size.empty()) {
    TRY_ASSIGN(passthrough.max_bytes, parse_capacity("--passthrough-size", size, 1_MiB));
  }
  if (passthrough.max_bytes == 0) passthrough.max_bytes = kDiskCacheUsual;
  return {};
}

// Checks what the flags and options have set, and adds what follows from them.
Result<MountDaemonOptions> daemon_options(MountFlags options) {
  MountDaemonOptions& out = options.daemon;
  TRY(parse_transport(out.network));
  TRY(parse_numbers(options));
  TRY(runtime::CpuPlan::make(runtime::probe_cpu_topology(), out.network.pinning));
  TRY_ASSIGN(const MountSource source, parse_mount_source(options.source));
  TRY_ASSIGN(out.spec, load_cluster_file(out.cluster_file));
  // The process goes to another directory.
  for (std::string* path : {&out.mount.mount_point, &out.cluster_file, &out.failover_file, &out.log_file,
                            &out.pid_file, &out.disk_cache.path, &out.passthrough.directory,
                            &out.metrics.certificate, &out.metrics.key, &out.metrics.token_file})
    if (!path->empty()) *path = absolute_path(*path);
  out.seeds = with_addresses_of(out.spec, {source.address});
  out.volume = source.volume;
  const bootstrap::MountBudget budget = bootstrap::mount_budget(bootstrap::probe_hardware());
  const auto memory = [](std::string_view option, const std::string& text, u64 otherwise) -> Result<u64> {
    return text.empty() ? otherwise : parse_memory(option, text, kMemoryLeast);
  };
  TRY_ASSIGN(out.cache_bytes, memory("--cache", options.cache, budget.cache_bytes));
  TRY_ASSIGN(out.dirty_bytes, memory("--dirty", options.dirty, budget.dirty_bytes));
  out.connect_within = std::chrono::seconds(options.timeout_seconds);
  if (out.mount.source.empty()) out.mount.source = options.source;
  out.mount.allow_other = !options.only_owner;
  if (!options.mount_namespace.empty() &&
      (out.mount.mount_namespace = ::open(options.mount_namespace.c_str(), O_RDONLY | O_CLOEXEC)) < 0)
    return fail_errno(errno, "-N " + options.mount_namespace);
  TRY(keep_to_rights(out.spec, out));
  TRY(add_failover(options.failover_after, out));
  out.valid_ns = static_cast<u64>(options.attribute_cache * 1e9);
  out.saved_spec = cluster::format_spec(out.spec);
  out.logs_to_standard_error = options.foreground && out.log_file.empty();
  // The kernel then sends most requests without a uid, so its own permission check must be sufficient.
  out.session.allow_idmap =
      !options.no_idmap && !out.squash_root && !out.session.speaks_for && options.attribute_cache == 0;
  out.keep_removed = !options.no_trash;
  TRY(parse_choices(options, out));
  TRY(add_passthrough(options.passthrough_size, out));
  TRY(add_disk_cache(options, out));
  if (leads_into(out.mount.mount_point, out.pid_file))
    return fail(Errc::invalid_argument,
                "--pid-file lies in the mount itself: give a file outside of it, as in /run");
  return out;
}

// mount(8) lists all options that apply from now on; `claudefs mount` lists only the changes.
Result<void> remount(MountFlags options, bool for_mount8) {
  const std::string where = absolute_path(options.daemon.mount.mount_point);
  TRY_ASSIGN(const access::fuse::Mounted now, access::fuse::find_mount(where));
  TRY(apply_options(options, for_mount8 ? 0 : now.flags));
  return access::fuse::remount(where, options.daemon.mount.flags);
}

std::string fallback_warnings(const runtime::UnusedPaths& unused) {
  std::string out;
  if (unused.rdma_requested && !unused.rdma.empty())
    out += fmt::format("warning: RDMA is off, using TCP: {}\n", unused.rdma);
  if (!unused.kernel_tls.empty()) out += fmt::format("warning: kernel TLS is off: {}\n", unused.kernel_tls);
  return out;
}

void warn_of_kernel() {
  if (!access::fuse::failed_store_raises_size().value_or(true))
    std::fputs("warning: on this kernel, reads of a file that another mount extends may be short\n", stderr);
  // Linux 6.15 and later can abort a connection when one of its requests has waited so many seconds.
  for (const char* name : {"default_request_timeout", "max_request_timeout"})
    if (const int seconds =
            std::atoi(read_file(fmt::format("/proc/sys/fs/fuse/{}", name)).value_or("").c_str()))
      fmt::print(stderr,
                 "warning: an outage or a wait for a lock ends the mount after {} s: set fs.fuse.{} to 0, "
                 "and mount again\n",
                 seconds, name);
}

Result<void> serve(MountDaemonOptions daemon, const std::string& log_file, Daemonizer& background,
                   bool foreground) {
  TRY_ASSIGN(daemon.network.defaults, parse_transport(daemon.network));
  if (!daemon.logs_to_standard_error && log_file.empty()) use_system_log();
  Result<void> outcome = prepare_process(log_file, daemon.log_level);
  if (!outcome && daemon.recovery) {  // pending changes matter more than the place of the log
    use_system_log();
    outcome = prepare_process("", daemon.log_level);
  }
  if (daemon.recovery && !runtime::CpuPlan::make(runtime::probe_cpu_topology(), daemon.network.pinning)) {
    log::warn("mount", "the mount's CPUs are gone, so it is no longer pinned");
    daemon.network.pinning = {};
  }
  const auto write_pid = [&] {
    if (!daemon.pid_file.empty()) (void)write_file(daemon.pid_file, std::to_string(::getpid()));
  };
  const bool has_mount = daemon.recovery && daemon.recovery->life().phase != MountPhase::starting;
  if (has_mount) write_pid();
  std::string warnings;
  bool was_mounted = false;
  daemon.on_mounted = [&] {
    was_mounted = true;
    if (!has_mount) write_pid();
    return background.ready(warnings) || daemon.recovery;
  };
  if (outcome)
    outcome = run_with_network(
        daemon.network, "a mount",
        [&](runtime::Reactor& reactor) {
          warnings = fallback_warnings(runtime::transport_of(reactor.env()).unused);
          return serve_mount(reactor, daemon);
        },
        {.device_queues = daemon.session.uring != access::fuse::Uring::off, .polls_briefly = true});
  if (!outcome) {
    outcome = fail(explained(outcome.error(), daemon.cluster_file));
    if (outcome.error().text.contains("; there are: "))
      outcome.error().text += fmt::format(". `claudefs volume create {}` makes it", daemon.volume);
    if (!was_mounted) log::error("mount", outcome.error().text);
    // The log has it before "ended", so main() must not append it. Standard output is /dev/null.
    if (was_mounted && !foreground) ::dup2(1, 2);
    background.failed(outcome.error().text);
  }
  return outcome;
}

// What `--replace` tells the new process, which is the same executable.
struct ReplaceOrder {
  access::fuse::Mounted mounted;
  MountFlags flags;
  static auto fields(auto& self) {
    return field_list(self.mounted.device, self.mounted.owner, self.flags.timeout_seconds, self.flags.daemon,
                      self.flags.daemon.network.transport, self.flags.detailed_status);
  }
};

// A path may lead into the mount, or into the bind mount that the command has named. Then this returns "".
std::string outside(const MountFlags& given, const MountDaemonOptions& daemon, const std::string& path) {
  return leads_into(given.daemon.mount.mount_point, path) || leads_into(daemon.mount.mount_point, path)
             ? ""
             : path;
}

// The file may have a renewed certificate, but it may also be gone, or be another cluster's by now.
Result<cluster::ClusterSpec> spec_after_crash(const std::string& file, const std::string& saved) {
  TRY_ASSIGN(cluster::ClusterSpec spec, cluster::parse_spec(saved));
  if (std::error_code unknown; !std::filesystem::is_regular_file(file, unknown)) return spec;
  Result<cluster::ClusterSpec> now = load_cluster_file(file);
  return now && now->id == spec.id && (now->enrolled == nullptr) == (spec.enrolled == nullptr) ? *now : spec;
}

// The saved options, with the cluster file as it is now, and with the flags of `--replace`.
Result<MountDaemonOptions> successor_options(const MountFlags& given, const Buffer& saved) {
  TRY_ASSIGN(MountDaemonOptions out, wire::decode<MountDaemonOptions>(saved));
  const std::string file = outside(given, out, out.cluster_file);
  TRY_ASSIGN(out.spec, given.recover || file.empty() ? spec_after_crash(file, out.saved_spec)
                                                     : load_cluster_file(file));
  out.saved_spec = cluster::format_spec(out.spec);
  if (!out.failover_file.empty()) {
    out.failover.emplace();
    TRY_ASSIGN(out.failover->spec,
               spec_after_crash(outside(given, out, out.failover_file), out.saved_failover_spec));
  }
  out.seeds = with_addresses_of(out.spec, out.seeds);
  out.connect_within = std::chrono::seconds(20);
  out.session.uring = access::fuse::Uring::off;
  TRY(keep_to_rights(out.spec, out));
  const NetworkFlags& network = given.daemon.network;
  out.waits_for_users |= given.daemon.waits_for_users;
  out.network.kernel_tls |= network.kernel_tls;
  out.network.transport = network.transport;
  if (network.reactors != 0) out.network.reactors = network.reactors;
  const auto plan = [&] {
    return runtime::CpuPlan::make(runtime::probe_cpu_topology(), out.network.pinning);
  };
  const bool pins_anew = !network.pinning.cpus.empty() || !network.pinning.numa_nodes.empty();
  if (pins_anew) out.network.pinning = network.pinning;
  if (pins_anew || !plan()) {  // the supervisor may have only the CPUs of another pinning
    std::array<cpu_set_t, 8> all;
    std::memset(all.data(), 0xff, sizeof all);
    (void)::sched_setaffinity(0, sizeof all, all.data());
  }
  if (!given.recover) TRY(plan());
  return out;
}

// This process continues a mount from its records, after a crash or for an upgrade.
Result<void> succeed(const MountFlags& given, TakenMount taken, Daemonizer& background) {
  TRY_ASSIGN(const auto recovery, MountRecovery::succeed(taken.held, std::atoi(given.source.c_str()),
                                                         given.daemon.mount.mount_point));
  TRY_ASSIGN(MountDaemonOptions daemon, successor_options(given, recovery->saved_options()));
  daemon.recovery = recovery;
  recovery->set_mount_point(daemon.mount.mount_point);  // the command may have named a bind mount
  daemon.confirm_upgrade = std::move(taken.confirm);
  daemon.mount.mount_namespace = taken.held[kHeldNamespace];
  if (daemon.disk_cache.bytes != 0)
    daemon.disk_cache = prepare_cache_directory(daemon.disk_cache.path, daemon.disk_cache.bytes);
  if (given.foreground) daemon.logs_to_standard_error = daemon.log_file.empty();
  if (daemon.logs_to_standard_error) {
    if (!given.foreground) ::dup2(taken.held[kHeldStandardError], STDERR_FILENO);
    recovery->held()[kHeldStandardError] = STDERR_FILENO;
  }
  const std::string log_file = outside(given, daemon, daemon.log_file);
  return serve(std::move(daemon), log_file, background, given.foreground || given.recover);
}

Result<void> upgrade(const ReplaceOrder& order, Daemonizer& background) {
  Result<TakenMount> taken = ask_for_mount(order.mounted, order.flags.timeout_seconds,
                                           std::bind_front(successor_options, order.flags));
  // Up to here, this process may have the only report of a loss, so its death counts as one.
  if (order.flags.detailed_status && (taken || taken.error().code != Errc::io_error))
    background.set_command_failure_status(1);
  if (!taken) return fail(taken.error());
  return succeed(order.flags, std::move(*taken), background);
}

// `--recover` or `--take-over`.
Result<void> run_launched(const MountFlags& given) {
  const HeldDescriptors held = HeldDescriptors::inherited();
  const Result<Buffer> body = given.take_over ? receive_message(kHeldLink) : Buffer();
  if (!body || held[kHeldProgram] < 0)
    return fail(Errc::invalid_argument, "--recover and --take-over are for a mount's own supervisor");
  begin_launched();
  Daemonizer background = Daemonizer::foreground();
  if (given.recover) {
    MountFlags own{.source = given.source, .recover = true};  // the environment must not override the records
    own.daemon.mount.mount_point = given.daemon.mount.mount_point;
    return succeed(own, {held, nullptr}, background);
  }
  TRY_ASSIGN(const ReplaceOrder order, wire::decode<ReplaceOrder>(*body));
  ::close(kHeldProgram);
  background = Daemonizer::reporting_to(::fcntl(kHeldLink, F_DUPFD_CLOEXEC, kHeldCount));
  for (const int number : {kHeldLink, kHeldStandardError}) ::dup2(STDOUT_FILENO, number);  // /dev/null
  const Result<void> outcome = upgrade(order, background);
  if (!outcome) background.failed(outcome.error().text);
  return outcome;
}

// While the mount pauses, even closing one of its files would wait.
Result<void> replace_in_foreground(const ReplaceOrder& order) {
  ::closefrom(STDERR_FILENO + 1);
  const int program = ::open("/proc/self/exe", O_PATH | O_CLOEXEC);
  for (const int descriptor : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO, program})
    if (lies_on(descriptor, order.mounted.device))
      return fail(Errc::invalid_argument,
                  "this command's executable, input or output lies in the mount itself: omit --foreground");
  ::close(program);
  Daemonizer none = Daemonizer::foreground();
  return upgrade(order, none);
}

Result<void> replace(MountFlags options) {
  MountDaemonOptions& given = options.daemon;
  if (!given.failover_file.empty())
    return fail(Errc::invalid_argument, "--replace cannot add --failover: unmount, and mount again");
  if (!given.passthrough.directory.empty() || given.passthrough.close_to_open)
    std::fputs("warning: --replace keeps the mount's passthrough settings\n", stderr);
  std::string& where = given.mount.mount_point;
  where = absolute_path(where.empty() ? options.source : where);
  options.source.clear();
  TRY_ASSIGN(const access::fuse::Mounted now, access::fuse::find_mount(where));
  // The mount names a log, a pid file and a cache, which this process would write with its own rights.
  if (now.owner != ::geteuid())
    return fail(Errc::not_permitted,
                fmt::format("{0} was mounted by uid {1}, and only that user can replace its process: run "
                            "`sudo -u '#{1}' claudefs mount --replace {0}`",
                            printable_path(where), now.owner));
  TRY(parse_transport(given.network));
  if (options.foreground) return replace_in_foreground({now, options});
  TRY_ASSIGN(const RequestedUpgrade requested,
             request_upgrade(now, where, options.timeout_seconds, wire::encode(ReplaceOrder{now, options})));
  if (options.detailed_status && requested.is_from_older_release) set_failure_status(kMayBeLost);
  Daemonizer::wait_and_end(requested.new_process);
}

Result<void> run(MountFlags options, bool for_mount8) {
  if (options.recover || options.take_over) return run_launched(options);
  const bool is_service = is_main_process_of_service();
  if (options.foreground && (is_service || ::getpid() == 1)) TRY(fork_below_init());
  if (options.replace) return replace(std::move(options));
  if (options.daemon.mount.mount_point.empty())
    return fail(Errc::invalid_argument,
                fmt::format("where is {} to be mounted? Give a directory", options.source));
  TRY(apply_options(options, 0));
  if (options.remount) return options.fake ? Result<void>() : remount(options, for_mount8);
  for (const std::string& warning : options.warnings) std::fprintf(stderr, "warning: %s\n", warning.c_str());
  TRY_ASSIGN(const MountDaemonOptions daemon, daemon_options(options));
  if (options.fake) return {};
  TRY(access::fuse::check_mount_point(daemon.mount));  // check this before waiting for the cluster
  warn_of_kernel();
  if (!daemon.disk_cache.warning.empty())
    std::fprintf(stderr, "warning: %s\n", daemon.disk_cache.warning.c_str());
  if (!daemon.passthrough.directory.empty())
    if (const Result<void> usable = PassthroughDirectory::check(daemon.passthrough.directory); !usable)
      fmt::print(stderr, "warning: passthrough is off: {}\n", usable.error().text);
  if (options.verbose) fmt::print("mounting {} at {}\n", options.source, daemon.mount.mount_point);
  Daemonizer background = Daemonizer::foreground();
  if (!options.foreground) {
    TRY_ASSIGN(background, Daemonizer::detach());
    (void)!::chdir("/");
    if (is_service) TRY(fork_below_init());
  }
  return serve(daemon, daemon.log_file, background, options.foreground);
}

// The flags that mount(8) gives to the helper of every file system.
void add_helper_flags(CLI::App* command, MountFlags& options) {
  command->add_flag("--read-only,-r", options.read_only, "as -o ro");
  command->add_flag("--fake,-f", options.fake, "check the options and the cluster's file, and mount nothing");
  command->add_flag("--sloppy,-s", options.sloppy, "ignore unknown options");
  command->add_flag("--verbose,-v", options.verbose, "say what is mounted where");
  command->add_flag("--no-mtab,-n")->description("taken for mount(8); there is no mtab to write");
  command->add_option("--namespace,-N", options.mount_namespace,
                      "mount in another mount namespace: a file such as /proc/PID/ns/mnt");
  command->add_option("--types,-t", options.type, "taken for mount(8): claudefs or fuse.claudefs")
      ->check(CLI::IsMember({"claudefs", "fuse.claudefs", "fuse"}));
}
}  // namespace

void add_mount(Cli& cli) {
  auto options = std::make_shared<MountFlags>();
  MountDaemonOptions& daemon = options->daemon;
  daemon.cluster_file = kClusterFile;
  daemon.metrics.address = "127.0.0.1:9821";
  daemon.log_level = "info";
  CLI::App* command = add_command(cli, "mount", "mount a cluster's files at a directory",
                                  [options, &cli] { return run(*options, cli.for_mount8); });
  command->add_option("source", options->source, "HOST:PORT of any node, or HOST:PORT/VOLUME")->required();
  command->add_option("mountpoint", daemon.mount.mount_point, "an empty directory");
  command->add_flag(
      "--replace", options->replace,
      "with a mounted directory instead of HOST:PORT: this release serves it from now on; programs go on");
  command->add_flag("--recover", options->recover, "for the mount's supervisor")->group("");
  command->add_flag("--take-over", options->take_over, "for the mount's supervisor")->group("");
  command
      ->add_option("-o", options->mount_options,
                   "options as in fstab: ro, nosuid, nonempty, cluster=FILE, metrics=ADDRESS, ...")
      ->allow_extra_args(false);
  add_option(command, "cluster", daemon.cluster_file, "the cluster's file")->capture_default_str();
  add_option(command, "failover", daemon.failover_file,
             "the cluster file of a second site, to which the mount moves if its site is lost");
  add_option(command, "failover-after", options->failover_after,
             "seconds without an answer before it moves; 30 by default");
  add_option(command, "timeout", options->timeout_seconds,
             "seconds to wait for the cluster before giving up; 0: try once")
      ->check(CLI::Range(0, 31'536'000))
      ->capture_default_str();
  add_option(command, "metrics", daemon.metrics.address,
             "HOST:PORT of the Prometheus page, or off; another port when taken")
      ->capture_default_str();
  add_metrics_access(command, daemon.metrics);
  add_option(command, "otlp-endpoint", daemon.tracing.endpoint,
             "send traces to this OpenTelemetry collector, such as http://collector:4318");
  add_option(command, "trace-sample", daemon.tracing.one_in, "trace one operation in so many")
      ->capture_default_str();
  add_option(command, "cache", options->cache,
             "memory for content that was read or just written (default: by memory and cores)");
  add_network_options(command, daemon.network);
  add_option(command, "dirty", options->dirty,
             "memory for writes not yet committed (default: by memory and cores)");
  add_option(command, "cache-dir", daemon.disk_cache.path,
             "keep content that was read in this directory, for the next time");
  add_option(command, "cache-size", options->cache_size, "how much that may take; 100GiB by default");
  add_option(command, "passthrough-dir", daemon.passthrough.directory,
             "keep unencrypted copies of snapshot and immutable files here, which the kernel reads directly");
  add_option(command, "passthrough-size", options->passthrough_size,
             "how much those may take; 100GiB by default");
  command->add_flag("--close-to-open", daemon.passthrough.close_to_open,
                    "use passthrough for all files: a reader may see changes only at its next open");
  add_option(command, "attribute-cache", options->attribute_cache,
             "seconds the kernel may trust names and attributes without a lease: how old they may be")
      ->check(CLI::Range(0.0, 3600.0))
      ->capture_default_str();
  add_option(command, "log-file", daemon.log_file, "append the log to this file, and not to the system log");
  add_option(command, "log-level", daemon.log_level, "debug, info, warn or error")
      ->check(CLI::IsMember({"debug", "info", "warn", "error"}))
      ->capture_default_str();
  add_option(command, "pid-file", daemon.pid_file, "write the process id here");
  command->add_flag("--foreground", options->foreground, "do not go to the background");
  command
      ->add_flag("--detailed-status", options->detailed_status,
                 "with --replace: exit with 3 if writes may be lost")
      ->needs("--replace")
      ->excludes("--foreground");
  command->add_flag("--wait-for-users", daemon.waits_for_users,
                    "after SIGTERM, serve until no program uses the mount, instead of for 10 s");
  command->add_flag("--root-squash", daemon.squash_root, "map root to the anonymous user (65534)");
  command->add_flag("--no-trash", options->no_trash, "files removed here bypass the trash");
  add_helper_flags(command, *options);
}

}  // namespace claudefs::app
