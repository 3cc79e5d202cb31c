// The state of a mount's process, and what its parts share: mount_daemon.cpp, mount_commands.cpp and
// mount_successor.cpp.
#pragma once

#include "admin/activity.h"
#include "app/mount/mount_daemon.h"
#include "app/mount/mount_failover.h"
#include "app/mount/mount_tracer.h"
#include "app/mount/passthrough_directory.h"
#include "client/cluster_mount.h"
#include "data/disk_cache.h"
#include "manage/local/mount_socket.h"

namespace claudefs::app {

struct Mount;
MetricsPage::Parts metrics_parts(Mount& mount);

// Members are in the order of their construction.
struct Mount {
  runtime::Reactor& reactor;
  MountDaemonOptions options;
  std::shared_ptr<MountRecovery> recovery =
      options.recovery ? options.recovery : MountRecovery::create(options.recovers);
  MountTracer tracer{reactor.env()};
  std::unique_ptr<data::DiskCache> disk_cache;
  std::unique_ptr<objects::SignedGets> signed_gets;
  std::unique_ptr<client::ClusterMount> client;
  std::unique_ptr<client::ClusterMount> standby;  // with --failover; a move swaps it with `client`
  std::optional<SiteMonitor> sites;
  admin::ActivityMeter activity;
  std::optional<PassthroughDirectory> passthrough;
  std::unique_ptr<access::fuse::FuseSession> session;
  access::fuse::FailoverSession* failover = nullptr;  // `session`, with --failover
  MetricsPage metrics{metrics_parts(*this)};
  // The kernel's number of the file system that this process serves; empty before and after that. The kernel
  // reuses the number for the next mount as soon as this one is gone.
  std::string device;
  int fuse = -1;           // another descriptor of the same /dev/fuse
  int stop_signal = 0;     // that this process has handled
  bool abandoned = false;  // by `umount --force`: writes that cannot be committed are dropped
  std::unique_ptr<MountSocket> socket;
  std::unique_ptr<MountSocket> successor_socket;  // see successor_socket_name()
  std::vector<int> waiting_commands;              // its connections
  runtime::Promised<Result<void>> started{reactor.env().executor()};
  runtime::Scope background{reactor.env().executor()};
  std::optional<runtime::Scope> activity_reports;
  runtime::Scope unmounting{
      reactor.env().executor()};  // the loop must go on until it has ended: see detach()
  runtime::Scope unmount_requests{reactor.env().executor()};
};

// Once all writes are durable or abandoned, operations of an ending mount wait only this long.
constexpr runtime::Duration kLastPatience = std::chrono::seconds(10);

client::ClusterMount::Settings settings_of(const Mount& mount);
client::ClusterMount::Settings standby_settings_of(const Mount& mount);
void set_mount_patience(Mount& mount, runtime::Duration patience);
MountRecovery::Status recovery_status(const Mount& mount);
// Commits the options for a successor, with the addresses that the first site's nodes have now. Those that
// the mount began with may all have been replaced.
void save_options(Mount& mount);

// False as soon as the kernel has unmounted it. The next mount may then have the same number.
bool is_mounted(const Mount& mount);

// Includes the changes that wait for a site which the mount has left.
runtime::Task<Result<void>> sync_mount(Mount& mount);
// The next unmount reports it.
void keep_unreported(Mount& mount, const Result<void>& synced);

}  // namespace claudefs::app
