// What one client knows of where content is: layouts (RFC 8881, chapter 12). They are advice and no promise:
// leases of the cluster keep all gateways right with each other, whoever writes where.
#pragma once

#include <map>
#include <set>

#include "access/nfs/v4/all_opens.h"
#include "access/nfs/v4/data_servers.h"

namespace claudefs::access::nfs::v4 {

class Layouts {
 public:
  struct Held {
    Stateid id;
    Buffer handle;               // of the file
    std::set<DeviceId> servers;  // that the client was sent to
  };
  // nullptr: the client has no layout of the file.
  Held* find(const AllOpens::File& file);
  // nullptr: it has too many, and reads and writes without.
  Held* add(const AllOpens::File& file, Held held);
  void remove(const AllOpens::File& file) { held_.erase(file); }
  // Files that the client may be using at a gateway that is gone, or for which it must have no layout.
  std::vector<AllOpens::File> to_recall(const DataServers& there,
                                        const std::function<bool(const AllOpens::File&)>& is_forbidden) const;
  void remove_all(const client::FileSystem* files);  // nullptr: of all volumes

  // The client could not use a data server for this file.
  void avoid(const AllOpens::File& file, const DeviceId& server, Status why, runtime::Instant now);
  bool is_avoided(const AllOpens::File& file, runtime::Instant now) const;
  bool is_avoided(const DeviceId& server, runtime::Instant now) const;
  // Call it every second. If a server that the client could not reach stays alive, its network is at fault,
  // and each further server would cost another timeout. Returns that server, and suspends pNFS.
  const meta::Gateway* suspend_if_unreachable(const DataServers& there, runtime::Instant now);
  bool is_suspended(runtime::Instant now) const { return now < suspended_until_; }

 private:
  std::map<DeviceId, runtime::Instant> unreachable_;  // since then
  runtime::Instant suspended_until_{};
  std::map<AllOpens::File, Held> held_;
  std::map<DeviceId, runtime::Instant> avoided_servers_;      // until then
  std::map<AllOpens::File, runtime::Instant> avoided_files_;  // the same
};

}  // namespace claudefs::access::nfs::v4
