// A cluster on this machine to try things out: real server processes, real sockets on loopback, a real mount.
//
// Its directory contains playground.json (the options), cluster.toml, node-N/{data,fast,log,pid}, and
// client.{log,pid}.
#pragma once

#include <sys/types.h>

#include <map>
#include <optional>
#include <string>

#include "app/process/process.h"
#include "base/ids.h"
#include "base/result.h"
#include "cluster/spec.h"
#include "manage/core/cluster_access.h"

namespace claudefs::app {

struct PlaygroundOptions {
  unsigned nodes = 3;
  std::string directory;          // absolute
  std::string mount;              // absolute; "" for no mount
  u64 size_bytes = 0;             // per node
  u64 fast_bytes = 0;             // size of the fast device of each node; 0: there is none
  unsigned trash_hours = 24;      // used only at creation, when it is written to the cluster file
  u16 shards = kDefaultShards;    // likewise
  unsigned reduce_minutes = 60;   // of its servers
  std::optional<int> first_port;  // used only at creation; none: the directory's name decides
};

class Playground {
 public:
  // Errors: not_found if the directory contains no playground.
  static Result<Playground> open(const std::string& directory);
  // Opens the playground or creates it. Errors: invalid_argument if the directory contains something else.
  static Result<Playground> open_or_create(const PlaygroundOptions& options);

  // Sets the directory at which up() mounts from now on; "" for no mount. Errors: busy if the old mount is in
  // use.
  Result<void> mount_at(const std::string& directory);
  // Starts the nodes that do not run, mounts if needed, and waits until the cluster answers. Returns true if
  // there was anything to do.
  Result<bool> up();
  Result<void> kill_node(unsigned node);
  Result<void> start_node(unsigned node);
  // Waits until the node accepts connections. Errors: unavailable, with the end of its log, if the node ended
  // instead.
  Result<void> wait_for_node(unsigned node) const;
  // Stops nothing if the mount's writes cannot be committed.
  Result<void> down();
  Result<void> destroy();

  const PlaygroundOptions& options() const { return options_; }
  const cluster::ClusterSpec& spec() const { return spec_; }
  std::string summary() const;

 private:
  Result<void> check_node(unsigned node) const;
  Result<void> check_runs(unsigned node) const;
  int port_of(unsigned node) const;
  std::string node_path(unsigned node, const char* name) const;
  std::string client_path(const char* name) const;
  std::optional<pid_t> node_process(unsigned node) const;
  std::optional<pid_t> client_process() const;
  bool node_runs(unsigned node) const;
  bool mounted() const;
  Result<void> mount();
  void stop_client(std::optional<pid_t> client) const;
  Result<void> stop_processes();
  Result<void> wait_until_serving();

  PlaygroundOptions options_;
  cluster::ClusterSpec spec_;
  bool is_new_ = false;                 // this process has made it
  std::map<unsigned, pid_t> children_;  // the nodes that this process has started
};

std::string default_playground_mount();

}  // namespace claudefs::app
