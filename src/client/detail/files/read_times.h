// Access times need not be exact: a read notes its time here, this client shows it at once, and the servers
// are told now and then.
#pragma once

#include "base/id_table.h"
#include "client/detail/session/session.h"

namespace claudefs::client {

class OpenFiles;

class ReadTimes {
 public:
  ReadTimes(Common common, ClusterSession& session, LeaseCache& leases)
      : common_(common), session_(session), leases_(leases) {}
  bool is_due(const Inode& inode) const;  // a read now would change the access time
  void note(const Inode& inode);          // it is read now
  void forget(InodeId inode) { noted_.erase(inode); }
  Inode shown(Inode inode) const;  // with the access time that is known here
  Task<void> tell_now_and_then(OpenFiles* files);
  Task<void> tell(OpenFiles* files);

 private:
  void note_open_files(const OpenFiles& files, HandleId last);

  Common common_;
  ClusterSession& session_;
  LeaseCache& leases_;
  IdTable<InodeId, meta::Time> noted_{common_.row_observer()};  // the servers are not told yet
};

}  // namespace claudefs::client
