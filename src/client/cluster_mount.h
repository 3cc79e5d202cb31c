// A complete client of a cluster, without an access protocol: RPC client, router and file system. Mounts,
// gateways and the simulator use it.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "client/file_system.h"
#include "cluster/links.h"
#include "net/rpc.h"

namespace claudefs::client {

class ClusterMount {
 public:
  struct Settings {
    net::Identity identity;
    std::vector<std::string> seeds;  // addresses of nodes
    runtime::Duration connect_within{60'000'000'000};
    data::ChunkIo::Options chunks;
    Options files;
    cluster::RouterOptions routing;
    // How long an operation waits for a cluster that does not answer, once the client has started.
    runtime::Duration patience{60'000'000'000};
    net::Birth session_birth = net::Birth::none;  // of the cluster that opened it
  };
  ClusterMount(runtime::Env& env, Settings settings);
  ~ClusterMount();
  ClusterMount(const ClusterMount&) = delete;
  ClusterMount& operator=(const ClusterMount&) = delete;

  // Finds the cluster and opens a session. Errors: wrong_cluster, wrong_version, access_denied, unavailable
  // (no node answered in time), those of FileSystem::start. After an error, call start() again, or stop() and
  // destroy this.
  runtime::Task<Result<void>> start();
  // Writes back what is dirty, for a minute at most. Errors: the first write-back that failed.
  runtime::Task<Result<void>> stop();
  void set_patience(runtime::Duration patience);  // also for operations that wait now
  // See net::Client::renew. Also for connections after a later start().
  Result<void> renew(const net::Credentials& enrolled);

  FileSystem& files() { return *files_; }  // after start()
  const FileSystem& files() const { return *files_; }
  const net::Client& rpc() const { return *rpc_; }  // after start()
  net::Client& rpc() { return *rpc_; }
  cluster::Router& router() { return *router_; }  // after start()
  SessionId session() const { return session_; }  // the current one
  // After start(). Null with fewer than three reactors.
  const std::shared_ptr<cluster::Links>& links() const { return links_; }
  net::Stats rpc_stats() const;                                  // of all reactors
  const data::ChunkIo* chunks() const { return chunks_.get(); }  // nullptr before the session is open

 private:
  runtime::Task<Result<void>> find_cluster();
  void disconnect();

  // In the order of construction; destroyed in reverse.
  runtime::Env& env_;
  Settings settings_;
  net::MethodTable pushes_;  // methods that nodes may call on this client
  std::unique_ptr<net::Client> rpc_;
  std::unique_ptr<cluster::Router> router_;
  std::shared_ptr<cluster::Links> links_;
  SessionId session_{};
  std::shared_ptr<data::ChunkIo> chunks_;
  std::unique_ptr<FileSystem> files_;
};

}  // namespace claudefs::client
