// What is exported, as a gateway sees it, and which clients may use it.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "access/nfs/networks.h"
#include "client/file_system.h"
#include "client/operation_sample.h"
#include "meta/exports.h"
#include "meta/gateways.h"
#include "runtime/thread_lock.h"

namespace claudefs::access::nfs {

// Where a gateway gets its files from.
class Volumes {
 public:
  struct Cluster {
    cluster::Router* router = nullptr;  // nothing: there is none to tell of this machine's addresses
    std::string host;                   // what this machine is called there
  };
  virtual ~Volumes() = default;
  virtual runtime::Task<Result<meta::Exports>> exports() = 0;
  // The files of a volume, with names=sync. Errors: not_found; those of a mount.
  virtual runtime::Task<Result<client::FileSystem*>> open(std::string volume) = 0;
  // Called for each completed operation, with a client that open() has returned.
  virtual void record(const client::FileSystem&, const client::OperationSample&) {}
  virtual Cluster cluster() { return {}; }
  // Tells the cluster of a gateway, and returns all of them.
  virtual runtime::Task<Result<meta::Gateways>> meet(meta::MeetGateways) {
    co_return fail(Errc::unsupported);
  }
};

std::string path_of(const meta::Export& rule);  // as clients name it: "/volume/directory"

// An export whose directory was found.
struct Share {
  meta::Export rule;
  meta::Securities security;     // that clients may choose from, the best first
  std::vector<Network> clients;  // as the rule says
  client::FileSystem* files = nullptr;
  VolumeId volume{};
  client::Inode root;
  meta::ExportOptions options;
  std::shared_ptr<const Share> read_only_view;  // for options.read_only_networks
  bool is_for(const std::string& client) const;
  bool takes(meta::Security by) const;
  // Whom the cluster sees.
  client::Caller caller_of(bool known, client::Caller caller) const;
};
using SharePtr = std::shared_ptr<const Share>;

class Exports {
 public:
  explicit Exports(Volumes& volumes) : volumes_(volumes) {}
  // Learns what is exported now. Directories that are not there are left out, with a line in the log.
  runtime::Task<Result<void>> refresh();
  // Errors: not_found; access_denied, if it is not for this client; unavailable (the cluster does not
  // answer).
  struct Found {
    SharePtr share;
    std::string below;  // the rest of the path; empty: the path is that of the export
  };
  Result<Found> find(const std::string& path, const std::string& client) const;
  // Errors: stale, if it is exported no more; access_denied; unavailable.
  Result<SharePtr> find(VolumeId volume, InodeId root, const std::string& client) const;
  // The export that begins at a directory of another one, if it is for this client. Else `outer`.
  SharePtr at(const SharePtr& outer, InodeId directory, const std::string& client) const;
  const std::vector<SharePtr>& all() const { return shares_; }
  u64 version() const { return version_; }  // grows when they change

  // The outcome of the last refresh, for the copies on further reactors. These call follow() before each use.
  struct Published {
    runtime::ThreadLock lock;
    std::atomic<u64> turn = 0;
    std::vector<SharePtr> shares;
    bool complete = false;
  };
  const std::shared_ptr<Published>& published() const { return published_; }
  void follow(Published& main);

 private:
  runtime::Task<Result<SharePtr>> find_root(meta::Export rule, meta::Securities security,
                                            meta::ExportOptions options);

  Volumes& volumes_;
  std::vector<SharePtr> shares_;
  u64 version_ = 0;
  u64 begun_ = 0;                               // refreshes; several may run at once
  u64 shown_ = 0;                               // the one that shares_ are from
  bool complete_ = false;                       // false: there may be more than shares_
  std::map<std::string, std::string> missing_;  // by path: why it was left out last time
  std::shared_ptr<Published> published_ = std::make_shared<Published>();
};

}  // namespace claudefs::access::nfs
