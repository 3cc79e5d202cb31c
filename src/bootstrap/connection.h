// A session with one volume, for a program that uses the client library without a mount. Like a mount, it
// renews its certificate, reads cold data from the object store, and reports its load to `claudefs top`.
#pragma once

#include <memory>
#include <string>

#include "admin/activity.h"
#include "bootstrap/cluster_file.h"
#include "client/cluster_mount.h"
#include "runtime/scope.h"

namespace claudefs::bootstrap {

struct ConnectOptions {
  std::string cluster_file = kClusterFile;
  std::string name;  // shown as HOST:NAME
  runtime::Duration connect_timeout = std::chrono::seconds(30);
  runtime::Duration timeout = std::chrono::seconds(120);  // of an operation, while the cluster is unavailable
  u64 cache_bytes = 64_MiB;
  u64 map_bytes = data::ChunkIo::Options().pieces_bytes;
  client::Options files;
};

// The effective user, group and supplementary groups of this process.
client::Caller process_caller();

class Connection {
 public:
  Connection(runtime::Env& env, ConnectOptions options) : env_(env), options_(std::move(options)) {}

  // Call stop() afterwards, also after an error.
  runtime::Task<Result<void>> start();
  // Makes all changes durable and ends the session.
  runtime::Task<Result<void>> stop();

  // After start():
  client::FileSystem& files() { return mount_->files(); }
  client::ClusterMount& mount() { return *mount_; }
  // This process as the servers see it: nobody, if the certificate does not cover its user.
  const client::Caller& caller() const { return caller_; }
  bool is_read_only() const { return read_only_; }
  void record(client::OperationClass operation, runtime::Instant began, u64 bytes = 0);

 private:
  Result<void> apply_rights(const net::Credentials& enrolled);
  client::ClusterMount::Settings settings_for(const cluster::ClusterSpec& spec) const;

  runtime::Env& env_;
  ConnectOptions options_;
  client::Caller caller_;
  bool read_only_ = false;
  bool started_ = false;
  admin::ActivityMeter activity_;
  std::unique_ptr<objects::SignedGets> signed_gets_;
  std::unique_ptr<client::ClusterMount> mount_;
  std::optional<runtime::Scope> background_;
};

}  // namespace claudefs::bootstrap
