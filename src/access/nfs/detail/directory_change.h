// Tells whether a request was the only change of a directory. Then its client can keep its cached names.
#pragma once

#include <map>
#include <optional>

#include "client/file_system.h"

namespace claudefs::access::nfs::detail {

// Every request that changes names holds one for each directory, from before the change until its reply.
class DirectoryChange {
 public:
  struct Count {
    u64 running = 0, begun = 0;
  };
  using Running = std::map<std::pair<client::FileSystem*, InodeId>, Count>;

  DirectoryChange(Running& running, client::FileSystem& files, InodeId directory);
  ~DirectoryChange();
  DirectoryChange(const DirectoryChange&) = delete;
  DirectoryChange& operator=(const DirectoryChange&) = delete;

  runtime::Task<void> begin();
  struct Outcome {
    std::optional<client::Inode> before;  // only if nobody else has changed the directory in between
    std::optional<client::Inode> after;
  };
  runtime::Task<Outcome> finish() const;

 private:
  u64 leases_lost() const;

  Running& running_;
  client::FileSystem& files_;
  const InodeId directory_;
  const Running::iterator count_;
  std::optional<client::Inode> before_;
  u64 leases_lost_ = 0;
};

}  // namespace claudefs::access::nfs::detail
