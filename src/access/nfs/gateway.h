// Lets machines with nothing but a stock kernel use the cluster's files: an NFS server over the client
// library. docs/architecture/nfs.md
#pragma once

#include <memory>

#include "access/nfs/exports.h"
#include "access/nfs/rpc_server.h"

namespace claudefs::access::nfs {

struct GatewayStats {
  RpcServerStats rpc;
  u64 exports = 0;
  u64 open_files = 0;
  u64 read_bytes = 0;
  u64 written_bytes = 0;
  u64 gateways = 0;  // of the cluster, as far as they are known
  u64 layouts = 0;
  u64 layout_errors = 0;
  u64 delegations = 0;  // held now
  u64 delegations_recalled = 0;
  u64 reclaims_refused = 0;
  u64 loan_uses = 0, main_calls = 0;  // as in client::ProxyStats
};

class Gateway {
 public:
  // `env`, `volumes` and `kerberos` outlive it. `secret` is the same for all gateways of a cluster, and for
  // ever: the file handles that clients keep depend on it.
  static std::unique_ptr<Gateway> create(runtime::Env& env, Volumes& volumes, std::string_view secret,
                                         const runtime::Kerberos& kerberos);
  virtual ~Gateway() = default;
  // Lets clients of NFS 3 have their locks again after a restart. The file says who had some. Call it before
  // serve(). Errors: those of the disk.
  virtual runtime::Task<Result<void>> recover_locks(std::string file) = 0;
  // Serves NFS, MOUNT and what belongs to them here until stop().
  virtual void serve(std::unique_ptr<runtime::Listener> listener) = 0;
  // Tells here at which port that is.
  virtual void serve_ports(std::unique_ptr<runtime::Listener> listener,
                           std::unique_ptr<runtime::DatagramSocket> udp_or_null, u16 port) = 0;
  // Instead, where rpcbind runs. The entries outlive the process, so that clients retry during a restart.
  virtual runtime::Task<Result<void>> register_ports(runtime::Stream* rpcbind, u16 port, bool ipv6) = 0;
  // Lets clients of all gateways of the cluster read and write here, too, at this address.
  virtual void join(std::string address) = 0;
  // Writes back what clients have written. Call it before the destructor.
  virtual runtime::Task<void> stop() = 0;
  virtual GatewayStats stats() const = 0;
};

}  // namespace claudefs::access::nfs
