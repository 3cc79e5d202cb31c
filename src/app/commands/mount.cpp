// `claudefs mount`: also behind `mount -t claudefs` and /etc/fstab (as mount.claudefs).
#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <unistd.h>

#include <charconv>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>

#include <fmt/format.h>

#include "app/cli.h"
#include "app/mount/container_init.h"
#include "app/mount/mount_budgets.h"
#include "app/mount/mount_daemon.h"
#include "app/mount/mount_options.h"
#include "app/mount/mount_paths.h"
#include "app/mount/passthrough_directory.h"
#include "app/mount/upgrade.h"
#include "app/process/daemonizer.h"
#include "app/process/log_output.h"
#include "app/process/process.h"
#include "app/process/transport.h"
#include "app/server/server_budgets.h"
#include "base/log.h"
#include "manage/core/cluster_access.h"
#include "manage/local/mount_socket.h"
#include "manage/reports/text.h"
#include "manage/volume_policy.h"
#include "meta/rights.h"
#include "wire/codec.h"

namespace claudefs::app {
namespace {

constexpr u64 kMemoryLeast = 64_KiB;

struct MountFlags {
  std::string source;
  std::string mount_point;
  std::vector<std::string> mount_options;  // -o a,b=c
  std::string cluster = kClusterFile;
  MetricsOptions metrics{.address = "127.0.0.1:9821"};
  std::string cache, dirty;  // empty: by the hardware
  std::string cache_directory;
  std::string cache_size;
  std::string passthrough_directory;
  std::string passthrough_size;
  bool close_to_open = false;
  std::string failover;
  std::string failover_after;
  NetworkFlags network{.shares_cores = true};
  std::string log_file;
  trace::ExportOptions tracing;
  std::string log_level = "info";
  std::string pid_file;
  unsigned timeout_seconds = 30;
  double attribute_seconds = 0;
  bool foreground = false;
  bool waits_for_users = false;
  bool replace = false;
  bool recover = false;  // then `source` is the supervisor's process ID
  bool take_over = false;
  bool squash_root = false;
  bool keep_removed = true;
  // Flags that mount(8) passes to its helpers.
  bool read_only = false;
  bool fake = false;
  bool sloppy = false;
  bool verbose = false;
  std::string mount_namespace;
  std::string type;
};

// `flags` are the mount flags to start from.
Result<MountSettings> settings_of(const MountFlags& options, unsigned long flags = 0) {
  MountSettings out;
  out.flags = flags;
  out.squash_root = options.squash_root;
  out.keep_removed = options.keep_removed;
  if (options.read_only) out.flags |= MS_RDONLY;
  for (const std::string& list : options.mount_options)
    for (const std::string& text : split_mount_options(list)) {
      const Result<void> known = apply_mount_option(out, text);
      if (!known && !options.sloppy) return fail(known.error());
    }
  return out;
}

void take_over_metrics(const MetricsOptions& settings, MetricsOptions& options) {
  if (!settings.address.empty()) options.address = settings.address;
  if (!settings.certificate.empty()) options.certificate = settings.certificate;
  if (!settings.key.empty()) options.key = settings.key;
  if (!settings.token_file.empty()) options.token_file = settings.token_file;
  options.tls |= settings.tls;
  // The process goes to another directory.
  for (std::string* file : {&options.certificate, &options.key, &options.token_file})
    if (!file->empty()) *file = absolute_path(*file);
}

// An -o option that has a flag of its own acts like that flag.
Result<void> take_over(const MountSettings& settings, MountFlags& options) {
  if (!settings.cluster.empty()) options.cluster = settings.cluster;
  if (settings.failover == "")
    return fail(Errc::invalid_argument, "-o failover: give the other site's cluster file, as failover=FILE");
  options.failover = settings.failover.value_or(options.failover);
  options.failover_after = settings.failover_after.value_or(options.failover_after);
  if (!settings.cache.empty()) options.cache = settings.cache;
  if (!settings.dirty.empty()) options.dirty = settings.dirty;
  for (const auto& [name, value] : settings.transport) options.network.transport[name] = value;
  TRY(parse_transport(options.network));
  if (settings.reactors && (!CLI::detail::lexical_cast(*settings.reactors, options.network.reactors) ||
                            options.network.reactors == 0 || options.network.reactors > kMaxReactors))
    return fail(Errc::invalid_argument,
                fmt::format("-o reactors={}: give a number from 1 to {}", *settings.reactors, kMaxReactors));
  if (settings.cpus == "" || settings.numa_nodes == "")
    return fail(Errc::invalid_argument, "-o cpus and -o numa-nodes: give a list, as cpus=0-3,8");
  runtime::Pinning& pinning = options.network.pinning;
  pinning = {settings.cpus.value_or(pinning.cpus), settings.numa_nodes.value_or(pinning.numa_nodes)};
  TRY(runtime::CpuPlan::make(runtime::probe_cpu_topology(), pinning));
  if (!settings.cache_directory.empty()) options.cache_directory = settings.cache_directory;
  if (!settings.cache_size.empty()) options.cache_size = settings.cache_size;
  if (settings.passthrough_directory == "")
    return fail(Errc::invalid_argument,
                "-o passthrough-dir: give a directory, as passthrough-dir=/nvme/claudefs");
  options.passthrough_directory = settings.passthrough_directory.value_or(options.passthrough_directory);
  options.passthrough_size = settings.passthrough_size.value_or(options.passthrough_size);
  options.close_to_open |= settings.close_to_open;
  options.waits_for_users |= settings.waits_for_users;
  options.network.kernel_tls |= settings.kernel_tls;
  if (!settings.log_file.empty()) options.log_file = settings.log_file;
  take_over_metrics(settings.metrics, options.metrics);
  if (!settings.otlp_endpoint.empty()) options.tracing.endpoint = settings.otlp_endpoint;
  if (!settings.trace_sample.empty() &&
      !CLI::detail::lexical_cast(settings.trace_sample, options.tracing.one_in))
    options.tracing.one_in = 0;
  TRY(options.tracing.check());
  if (settings.attribute_seconds.empty()) return {};
  char* end = nullptr;
  options.attribute_seconds = std::strtod(settings.attribute_seconds.c_str(), &end);
  if (*end == '\0' && options.attribute_seconds >= 0 && options.attribute_seconds <= 3600) return {};
  return fail(Errc::invalid_argument,
              fmt::format("-o attr_timeout={}: give seconds from 0 to 3600", settings.attribute_seconds));
}

client::AccessTimes access_times_of(unsigned long flags) {
  if ((flags & MS_STRICTATIME) != 0) return client::AccessTimes::strict;
  return (flags & MS_NOATIME) != 0 ? client::AccessTimes::none : client::AccessTimes::relative;
}

// Nothing: the volume's policy decides.
Result<std::optional<client::NameSync>> names_of(const MountSettings& settings) {
  const std::optional<client::NameSync> names = name_sync_of(settings.names);
  if (!settings.names.empty() && !names)
    return fail(Errc::invalid_argument, fmt::format("-o names={}: give sync or fast", settings.names));
  if ((settings.flags & (MS_SYNCHRONOUS | MS_DIRSYNC)) != 0) return client::NameSync::sync;
  return names;
}

// Nothing: the volume's policy decides.
Result<std::optional<meta::PageCachePolicy>> page_cache_option(const MountSettings& settings) {
  if (!settings.page_cache) return std::nullopt;
  if (const auto policy = page_cache_named(*settings.page_cache)) return policy;
  return fail(Errc::invalid_argument,
              fmt::format("-o page_cache={}: give readers, mappings or all", *settings.page_cache));
}

Result<access::fuse::Uring> uring_of(const MountSettings& settings) {
  if (settings.uring.empty() || settings.uring == "auto") return access::fuse::Uring::automatic;
  if (settings.uring == "on") return access::fuse::Uring::on;
  if (settings.uring == "off") return access::fuse::Uring::off;
  return fail(Errc::invalid_argument, fmt::format("-o uring={}: give auto, on or off", settings.uring));
}

Result<access::fuse::MountOptions> kernel_options(const MountFlags& options, const MountSettings& settings) {
  access::fuse::MountOptions out;
  out.mount_point = absolute_path(options.mount_point);
  out.source = settings.shown_source.empty() ? options.source : settings.shown_source;
  out.flags = settings.flags;
  out.allow_other = !settings.only_owner;
  out.insist_on_others = settings.allow_others;
  out.allow_not_empty = settings.nonempty;
  out.security = settings.security;
  out.read_bytes_max = settings.read_bytes_max;
  if (options.mount_namespace.empty()) return out;
  out.mount_namespace = ::open(options.mount_namespace.c_str(), O_RDONLY | O_CLOEXEC);
  if (out.mount_namespace < 0) return fail_errno(errno, "-N " + options.mount_namespace);
  return out;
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

Result<void> add_failover(const MountFlags& options, const MountSettings& settings, MountDaemonOptions& out) {
  const std::string& after = options.failover_after;
  if (options.failover.empty() && after.empty()) return {};
  if (options.failover.empty())
    return fail(Errc::invalid_argument, "--failover-after needs --failover: the other site's cluster file");
  if (settings.kernel_writeback)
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
  TRY_ASSIGN(failover.spec, load_cluster_file(options.failover));
  if (failover.spec.id == out.spec.id)
    return fail(Errc::invalid_argument,
                fmt::format("--failover {} is the same cluster: give the other site's cluster file",
                            options.failover));
  out.failover_file = failover.cluster_file = absolute_path(options.failover);
  out.saved_failover_spec = cluster::format_spec(failover.spec);
  return keep_to_rights(failover.spec, out);
}

std::vector<std::string> with_addresses_of(const cluster::ClusterSpec& spec, std::vector<std::string> seeds) {
  for (const std::string& address : addresses_of(spec))
    if (std::ranges::count(seeds, address) == 0) seeds.push_back(address);
  return seeds;
}

Result<MountDaemonOptions> daemon_options(const MountFlags& options, const MountSettings& settings) {
  MountDaemonOptions out;
  TRY_ASSIGN(const MountSource source, parse_mount_source(options.source));
  TRY_ASSIGN(out.spec, load_cluster_file(options.cluster));
  out.cluster_file = absolute_path(options.cluster);
  out.seeds = with_addresses_of(out.spec, {source.address});
  out.volume = source.volume;
  const MountBudget budget = mount_budget(probe_hardware());
  const auto memory = [](std::string_view option, const std::string& text, u64 otherwise) -> Result<u64> {
    return text.empty() ? otherwise : parse_memory(option, text, kMemoryLeast);
  };
  TRY_ASSIGN(out.cache_bytes, memory("--cache", options.cache, budget.cache_bytes));
  TRY_ASSIGN(out.dirty_bytes, memory("--dirty", options.dirty, budget.dirty_bytes));
  out.metrics = options.metrics;
  out.tracing = options.tracing;
  out.connect_within = std::chrono::seconds(options.timeout_seconds);
  TRY_ASSIGN(out.mount, kernel_options(options, settings));
  out.squash_root = settings.squash_root;
  TRY(keep_to_rights(out.spec, out));
  TRY(add_failover(options, settings, out));
  out.valid_ns = static_cast<u64>(options.attribute_seconds * 1e9);
  out.saved_spec = cluster::format_spec(out.spec);
  out.network = options.network;
  if (!options.log_file.empty()) out.log_file = absolute_path(options.log_file);
  if (!options.pid_file.empty()) out.pid_file = absolute_path(options.pid_file);
  out.log_level = options.log_level;
  out.logs_to_standard_error = options.foreground && options.log_file.empty();
  out.waits_for_users = options.waits_for_users;
  out.session.kernel_writeback = settings.kernel_writeback;
  // The kernel then sends most requests without a uid, so its own permission check must be sufficient.
  out.session.allow_idmap =
      settings.idmap && !out.squash_root && !out.session.speaks_for && options.attribute_seconds == 0;
  out.keep_removed = settings.keep_removed;
  out.access_times = access_times_of(settings.flags);
  TRY_ASSIGN(out.names, names_of(settings));
  TRY_ASSIGN(out.page_cache, page_cache_option(settings));
  TRY_ASSIGN(out.session.uring, uring_of(settings));
  if (!settings.recovery.empty() && settings.recovery != "on" && settings.recovery != "off")
    return fail(Errc::invalid_argument, fmt::format("-o recovery={}: give on or off", settings.recovery));
  out.recovers = settings.recovery != "off";
  return out;
}

Result<CacheDirectory> disk_cache_of(const MountFlags& options) {
  u64 bytes = 0;
  if (!options.cache_size.empty()) {
    TRY_ASSIGN(bytes, parse_capacity("--cache-size", options.cache_size, kDiskCacheLeast));
  }
  if (options.cache_directory.empty() && bytes != 0)
    return fail(Errc::invalid_argument, "--cache-size needs --cache-dir: the directory of the cache");
  if (options.cache_directory.empty()) return CacheDirectory{};
  const std::string directory = absolute_path(options.cache_directory);
  if (leads_into(options.mount_point, directory))
    return fail(Errc::invalid_argument,
                "--cache-dir lies in the mount itself: give a directory of this machine's disk");
  return options.fake ? CacheDirectory{} : prepare_cache_directory(directory, bytes);
}

Result<PassthroughSettings> passthrough_of(const MountFlags& options, const MountSettings& settings) {
  if (options.passthrough_directory.empty()) {
    if (!options.passthrough_size.empty())
      return fail(Errc::invalid_argument,
                  "--passthrough-size needs --passthrough-dir: the directory of the cache");
    if (options.close_to_open)
      std::fputs("warning: close-to-open changes nothing without --passthrough-dir\n", stderr);
    return PassthroughSettings{};
  }
  if (settings.kernel_writeback || !options.failover.empty())
    return fail(Errc::invalid_argument,
                "--passthrough-dir excludes --failover and -o kernel_writeback: remove one of them");
  PassthroughSettings out{absolute_path(options.passthrough_directory), 0, options.close_to_open};
  if (leads_into(options.mount_point, out.directory))
    return fail(Errc::invalid_argument,
                "--passthrough-dir lies in the mount itself: give a directory of this machine's disk");
  if (!options.passthrough_size.empty()) {
    TRY_ASSIGN(out.max_bytes, parse_capacity("--passthrough-size", options.passthrough_size, 1_MiB));
  }
  if (out.max_bytes == 0) out.max_bytes = kDiskCacheUsual;
  return out;
}

// mount(8) lists all options that apply from now on; `claudefs mount` lists only the changes.
Result<void> remount(const MountFlags& options, MountSettings settings, bool for_mount8) {
  const std::string where = absolute_path(options.mount_point);
  TRY_ASSIGN(const access::fuse::Mounted now, access::fuse::find_mount(where));
  if (!for_mount8) {
    TRY_ASSIGN(settings, settings_of(options, now.flags));
  }
  return access::fuse::remount(where, settings.flags);
}

std::string fallback_warnings(const runtime::UnusedPaths& unused) {
  std::string out;
  if (unused.rdma_requested && !unused.rdma.empty())
    out += fmt::format("warning: RDMA is off, using TCP: {}\n", unused.rdma);
  if (!unused.kernel_tls.empty()) out += fmt::format("warning: kernel TLS is off: {}\n", unused.kernel_tls);
  return out;
}

// Linux 6.15 and later can abort a connection when one of its requests has waited so many seconds.
void warn_of_request_timeout() {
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

// The file may have a renewed certificate, but it may also be gone, or be another cluster's by now.
Result<cluster::ClusterSpec> current_spec(const std::string& file, const std::string& saved,
                                          bool is_suspect) {
  TRY_ASSIGN(cluster::ClusterSpec spec, cluster::parse_spec(saved));
  std::error_code unknown;
  if ((is_suspect && !spec.enrolled) || !std::filesystem::is_regular_file(file, unknown)) return spec;
  Result<cluster::ClusterSpec> now = load_cluster_file(file);
  return now && now->id == spec.id && (now->enrolled == nullptr) == (spec.enrolled == nullptr) ? *now : spec;
}

// This process continues a mount from its records, after a crash or for an upgrade.
Result<void> succeed(const MountFlags& given, TakenMount taken, Daemonizer& background) {
  const pid_t supervisor = std::atoi(given.source.c_str());
  TRY_ASSIGN(const auto recovery, MountRecovery::succeed(taken.held, supervisor, given.mount_point));
  TRY_ASSIGN(MountDaemonOptions daemon, wire::decode<MountDaemonOptions>(recovery->saved_options()));
  daemon.recovery = recovery;
  recovery->set_mount_point(daemon.mount.mount_point);  // the command may have named a bind mount
  daemon.confirm_upgrade = std::move(taken.confirm);
  const auto outside = [&](const std::string& path) {
    return leads_into(given.mount_point, path) || leads_into(daemon.mount.mount_point, path) ? "" : path;
  };
  const bool is_suspect = recovery->life().has_upgrade_failed.exchange(false);
  TRY_ASSIGN(daemon.spec, current_spec(outside(daemon.cluster_file), daemon.saved_spec, is_suspect));
  daemon.saved_spec = cluster::format_spec(daemon.spec);
  if (!daemon.failover_file.empty()) {
    daemon.failover.emplace().cluster_file = daemon.failover_file;
    TRY_ASSIGN(daemon.failover->spec,
               current_spec(outside(daemon.failover_file), daemon.saved_failover_spec, false));
  }
  daemon.seeds = with_addresses_of(daemon.spec, daemon.seeds);
  daemon.connect_within = std::chrono::seconds(20);
  daemon.mount.mount_namespace = taken.held[kHeldNamespace];
  daemon.session.uring = access::fuse::Uring::off;
  if (daemon.disk_cache.bytes != 0)
    daemon.disk_cache = prepare_cache_directory(daemon.disk_cache.path, daemon.disk_cache.bytes);
  TRY(keep_to_rights(daemon.spec, daemon));
  daemon.waits_for_users |= given.waits_for_users;
  daemon.network.kernel_tls |= given.network.kernel_tls;
  daemon.network.transport = given.network.transport;
  if (given.network.reactors != 0) daemon.network.reactors = given.network.reactors;
  if (const runtime::Pinning& pinning = given.network.pinning; !(pinning.cpus + pinning.numa_nodes).empty()) {
    daemon.network.pinning = pinning;
    std::array<cpu_set_t, 8> all;  // the supervisor has only the CPUs of the old pinning
    std::memset(all.data(), 0xff, sizeof all);
    (void)::sched_setaffinity(0, sizeof all, all.data());
  }
  if (given.foreground) daemon.logs_to_standard_error = daemon.log_file.empty();
  if (daemon.logs_to_standard_error) {
    if (!given.foreground) ::dup2(taken.held[kHeldStandardError], STDERR_FILENO);
    recovery->held()[kHeldStandardError] = STDERR_FILENO;
  }
  const std::string log_file = outside(daemon.log_file);
  return serve(std::move(daemon), log_file, background, given.foreground || given.recover);
}

// What `--replace` tells the new process, which is the same executable.
struct ReplaceOrder {
  access::fuse::Mounted mounted;
  MountFlags flags;
  static auto fields(auto& self) {
    auto& network = self.flags.network;
    return field_list(self.mounted.device, self.mounted.owner, self.flags.mount_point,
                      self.flags.timeout_seconds, self.flags.waits_for_users, network.kernel_tls,
                      network.reactors, network.transport, network.pinning.cpus, network.pinning.numa_nodes);
  }
};

// `--recover` or `--take-over`.
Result<void> run_launched(const MountFlags& given) {
  const HeldDescriptors held = HeldDescriptors::inherited();
  const Result<Buffer> body = given.take_over ? receive_message(kHeldLink) : Buffer();
  if (!body || held[kHeldProgram] < 0)
    return fail(Errc::invalid_argument, "--recover and --take-over are for a mount's own supervisor");
  begin_launched();
  Daemonizer background = Daemonizer::foreground();
  if (given.recover) return succeed(given, {held, nullptr}, background);
  TRY_ASSIGN(const ReplaceOrder order, wire::decode<ReplaceOrder>(*body));
  ::close(kHeldProgram);
  background = Daemonizer::reporting_to(::fcntl(kHeldLink, F_DUPFD_CLOEXEC, kHeldCount));
  for (const int number : {kHeldLink, kHeldStandardError}) ::dup2(STDOUT_FILENO, number);  // /dev/null
  const Result<TakenMount> taken = ask_for_mount(order.mounted, order.flags.timeout_seconds);
  const Result<void> outcome = taken ? succeed(order.flags, *taken, background) : fail(taken.error());
  if (!outcome) background.failed(outcome.error().text);
  return outcome;
}

// While the mount pauses, even closing one of its files would wait.
Result<void> replace_in_foreground(const ReplaceOrder& order) {
  ::closefrom(STDERR_FILENO + 1);
  const int program = ::open("/proc/self/exe", O_PATH | O_CLOEXEC);
  for (const int descriptor : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO, program})
    if (lies_in_mount(descriptor, order.mounted))
      return fail(Errc::invalid_argument,
                  "this command's executable, input or output lies in the mount itself: omit --foreground");
  ::close(program);
  Daemonizer none = Daemonizer::foreground();
  TRY_ASSIGN(TakenMount taken, ask_for_mount(order.mounted, order.flags.timeout_seconds));
  return succeed(order.flags, std::move(taken), none);
}

Result<void> replace(MountFlags options) {
  const std::string where = absolute_path(options.mount_point.empty() ? options.source : options.mount_point);
  TRY_ASSIGN(const access::fuse::Mounted now, access::fuse::find_mount(where));
  options.source.clear();
  options.mount_point = where;
  // The mount names a log, a pid file and a cache, which this process would write with its own rights.
  if (now.owner != ::geteuid())
    return fail(Errc::not_permitted,
                fmt::format("{0} was mounted by uid {1}, and only that user can replace its process: run "
                            "`sudo -u '#{1}' claudefs mount --replace {0}`",
                            printable_path(where), now.owner));
  TRY(parse_transport(options.network));
  if (options.foreground) return replace_in_foreground({now, std::move(options)});
  TRY_ASSIGN(const int new_process,
             request_upgrade(now, where, options.timeout_seconds, wire::encode(ReplaceOrder{now, options})));
  Daemonizer::wait_and_end(new_process);
}

Result<void> run(MountFlags options, bool for_mount8) {
  if (options.recover || options.take_over) return run_launched(options);
  if (options.replace && !options.failover.empty())
    return fail(Errc::invalid_argument, "--replace cannot add --failover: unmount, and mount again");
  if (options.replace && (!options.passthrough_directory.empty() || options.close_to_open))
    std::fputs("warning: --replace keeps the mount's passthrough settings\n", stderr);
  if (options.foreground) TRY(fork_if_init());
  if (options.replace) return replace(std::move(options));
  if (options.mount_point.empty())
    return fail(Errc::invalid_argument,
                fmt::format("where is {} to be mounted? Give a directory", options.source));
  TRY_ASSIGN(const MountSettings settings, settings_of(options));
  if (settings.remount) return options.fake ? Result<void>() : remount(options, settings, for_mount8);
  for (const std::string& warning : settings.warnings) std::fprintf(stderr, "warning: %s\n", warning.c_str());
  TRY(take_over(settings, options));
  TRY_ASSIGN(MountDaemonOptions daemon, daemon_options(options, settings));
  TRY_ASSIGN(daemon.passthrough, passthrough_of(options, settings));
  TRY_ASSIGN(daemon.disk_cache, disk_cache_of(options));
  if (leads_into(options.mount_point, options.pid_file))
    return fail(Errc::invalid_argument,
                "--pid-file lies in the mount itself: give a file outside of it, as in /run");
  if (options.fake) return {};
  TRY(access::fuse::check_mount_point(daemon.mount));  // check this before waiting for the cluster
  warn_of_request_timeout();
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
  CLI::App* command = add_command(cli, "mount", "mount a cluster's files at a directory",
                                  [options, &cli] { return run(*options, cli.for_mount8); });
  command->add_option("source", options->source, "HOST:PORT of any node, or HOST:PORT/VOLUME")->required();
  command->add_option("mountpoint", options->mount_point, "an empty directory");
  command->add_flag(
      "--replace", options->replace,
      "with a mounted directory instead of HOST:PORT: this release serves it from now on; programs go on");
  command->add_flag("--recover", options->recover, "for the mount's supervisor")->group("");
  command->add_flag("--take-over", options->take_over, "for the mount's supervisor")->group("");
  command
      ->add_option("-o", options->mount_options,
                   "options as in fstab: ro, nosuid, nonempty, cluster=FILE, metrics=ADDRESS, ...")
      ->allow_extra_args(false);
  add_option(command, "cluster", options->cluster, "the cluster's file")->capture_default_str();
  add_option(command, "failover", options->failover,
             "the cluster file of a second site, to which the mount moves if its site is lost");
  add_option(command, "failover-after", options->failover_after,
             "seconds without an answer before it moves; 30 by default");
  add_option(command, "timeout", options->timeout_seconds,
             "seconds to wait for the cluster before giving up; 0: try once")
      ->check(CLI::Range(0, 31'536'000))
      ->capture_default_str();
  add_option(command, "metrics", options->metrics.address,
             "HOST:PORT of the Prometheus page, or off; another port when taken")
      ->capture_default_str();
  add_metrics_access(command, options->metrics);
  add_option(command, "otlp-endpoint", options->tracing.endpoint,
             "send traces to this OpenTelemetry collector, such as http://collector:4318");
  add_option(command, "trace-sample", options->tracing.one_in, "trace one operation in so many")
      ->capture_default_str();
  add_option(command, "cache", options->cache,
             "memory for content that was read or just written (default: by memory and cores)");
  add_network_options(command, options->network);
  add_option(command, "dirty", options->dirty,
             "memory for writes not yet committed (default: by memory and cores)");
  add_option(command, "cache-dir", options->cache_directory,
             "keep content that was read in this directory, for the next time");
  add_option(command, "cache-size", options->cache_size, "how much that may take; 100GiB by default");
  add_option(command, "passthrough-dir", options->passthrough_directory,
             "keep unencrypted copies of snapshot and immutable files here, which the kernel reads directly");
  add_option(command, "passthrough-size", options->passthrough_size,
             "how much those may take; 100GiB by default");
  command->add_flag("--close-to-open", options->close_to_open,
                    "use passthrough for all files: a reader may see changes only at its next open");
  add_option(command, "attribute-cache", options->attribute_seconds,
             "seconds the kernel may trust names and attributes without a lease: how old they may be")
      ->check(CLI::Range(0.0, 3600.0))
      ->capture_default_str();
  add_option(command, "log-file", options->log_file,
             "append the log to this file, and not to the system log");
  add_option(command, "log-level", options->log_level, "debug, info, warn or error")
      ->check(CLI::IsMember({"debug", "info", "warn", "error"}))
      ->capture_default_str();
  add_option(command, "pid-file", options->pid_file, "write the process id here");
  command->add_flag("--foreground", options->foreground, "do not go to the background");
  command->add_flag("--wait-for-users", options->waits_for_users,
                    "after SIGTERM, serve until no program uses the mount, instead of for 10 s");
  command->add_flag("--root-squash", options->squash_root, "map root to the anonymous user (65534)");
  command->add_flag_callback(
      "--no-trash", [options] { options->keep_removed = false; }, "files removed here bypass the trash");
  add_helper_flags(command, *options);
}

}  // namespace claudefs::app
