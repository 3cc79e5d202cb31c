// The process behind a mount: a client of the cluster and a FUSE session. It runs until it is unmounted or
// told to stop.
#pragma once

#include "access/fuse/mount.h"
#include "access/fuse/session.h"
#include "app/mount/cache_directory.h"
#include "app/mount/mount_recovery.h"
#include "app/process/metrics_page.h"
#include "app/process/transport.h"
#include "client/file_system.h"
#include "cluster/spec.h"
#include "meta/page_cache_policy.h"
#include "net/birth.h"
#include "trace/exporter.h"

namespace claudefs::app {

struct FailoverOptions {
  cluster::ClusterSpec spec;
  unsigned after_seconds = 30;
};

struct PassthroughSettings {
  std::string directory;  // empty: no passthrough
  u64 max_bytes = 0;
  bool close_to_open = false;
  static auto fields(auto& self) { return field_list(self.directory, self.max_bytes, self.close_to_open); }
};

struct MountDaemonOptions {
  cluster::ClusterSpec spec;
  std::string cluster_file;
  std::vector<std::string> seeds;  // nodes to ask first
  std::string volume;
  std::optional<FailoverOptions> failover;
  access::fuse::MountOptions mount;
  access::fuse::SessionOptions session;
  u64 valid_ns = 0;             // SessionOptions::entry_valid
  MetricsOptions metrics;       // files with absolute paths
  u64 cache_bytes = 64u << 20;  // for file content
  u64 dirty_bytes = 64u << 20;
  NetworkFlags network{.shares_cores = true};
  CacheDirectory disk_cache;  // for file content, too
  PassthroughSettings passthrough;
  runtime::Duration connect_within{30'000'000'000};
  bool squash_root = false;
  bool keep_removed = true;  // in the trash
  client::AccessTimes access_times = client::AccessTimes::relative;
  std::optional<client::NameSync> names;            // empty: what the volume says
  std::optional<meta::PageCachePolicy> page_cache;  // likewise
  trace::ExportOptions tracing;
  std::string log_file, log_level, pid_file;
  bool logs_to_standard_error = false, recovers = true;
  bool waits_for_users = false;  // after SIGTERM
  // Returns false if the process that asked for the mount is gone, so the mount must go too.
  std::function<bool()> on_mounted;

  // Of a successor.
  std::shared_ptr<MountRecovery> recovery;
  // Empty after a crash. Call it once the cluster has answered: a late process is killed. It may block.
  std::function<Result<void>(MountLife&)> confirm_upgrade;
  std::string number;  // the kernel's number of the file system
  net::Birth birth = net::Birth::none;
  // The cluster files, for the case that they are gone by then. They hold secrets, as the process does.
  std::string saved_spec, saved_failover_spec, failover_file;

  static auto fields(auto& self) {  // RecordKind::mount: docs/formats/mount-state.md
    auto& network = self.network;
    return field_list(self.cluster_file, self.seeds, self.volume, self.mount.mount_point, self.number,
                      self.birth, self.saved_spec, self.saved_failover_spec, self.failover_file,
                      self.valid_ns, self.session.kernel_writeback, self.metrics, self.cache_bytes,
                      self.dirty_bytes, network.reactors, network.kernel_tls, network.defaults,
                      network.pinning.cpus, network.pinning.numa_nodes, self.disk_cache.path,
                      self.disk_cache.bytes, self.passthrough, self.squash_root, self.keep_removed,
                      self.access_times, self.names, self.page_cache, self.tracing, self.log_file,
                      self.log_level, self.pid_file, self.logs_to_standard_error, self.waits_for_users);
  }
};

// Errors: unavailable if the cluster does not serve within `connect_within`; cancelled if it was told to stop
// before it had mounted; and the errors of mounting.
runtime::Task<Result<void>> serve_mount(runtime::Reactor& reactor, MountDaemonOptions options);

}  // namespace claudefs::app
