// The process behind a mount: a client of the cluster and a FUSE session. It runs until it is unmounted or
// told to stop.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "access/fuse/mount.h"
#include "access/fuse/session.h"
#include "app/mount/cache_directory.h"
#include "app/mount/handover.h"
#include "app/mount/mount_recovery.h"
#include "client/file_system.h"
#include "cluster/spec.h"
#include "runtime/reactor.h"
#include "trace/exporter.h"

namespace claudefs::app {

struct FailoverOptions {
  cluster::ClusterSpec spec;
  std::string cluster_file;
  unsigned after_seconds = 30;
};

struct MountDaemonOptions {
  cluster::ClusterSpec spec;
  std::string cluster_file;
  std::vector<std::string> seeds;  // nodes to ask first
  std::string volume;
  std::optional<FailoverOptions> failover;
  access::fuse::MountOptions mount;
  access::fuse::SessionOptions session;
  MetricsOptions metrics;       // files with absolute paths
  u64 cache_bytes = 64u << 20;  // for file content
  u64 dirty_bytes = 64u << 20;
  unsigned reactors = 0;  // as given, for a handover
  runtime::Pinning pinning;
  runtime::TransportOptions transport;
  CacheDirectory disk_cache;  // for file content, too
  PassthroughSettings passthrough;
  bool kernel_tls = false;  // as given, for a handover
  runtime::Duration connect_within{30'000'000'000};
  bool squash_root = false;
  bool keep_removed = true;  // in the trash
  client::AccessTimes access_times = client::AccessTimes::relative;
  std::optional<client::NameSync> names;            // empty: what the volume says
  std::optional<meta::PageCachePolicy> page_cache;  // likewise
  trace::ExportOptions tracing;
  std::string log_file, log_level, pid_file;  // for a process that takes the mount over
  std::optional<TakenMount> taken;            // from another process, instead of a new mount
  bool recovers = true;
  bool waits_for_users = false;  // after SIGTERM
  bool logs_to_standard_error = false;
  // Set in the successor of a dead process. Then `taken` has no connection, and no device if the mount
  // cannot continue: it only commits the pending changes.
  std::shared_ptr<MountRecovery> recovery;
  // Returns false if the process that asked for the mount is gone, so the mount must go too.
  std::function<bool()> on_mounted;
};

// Errors: unavailable if the cluster does not serve within `connect_within`; cancelled if it was told to stop
// before it had mounted; and the errors of mounting.
runtime::Task<Result<void>> serve_mount(runtime::Reactor& reactor, MountDaemonOptions options);

}  // namespace claudefs::app
