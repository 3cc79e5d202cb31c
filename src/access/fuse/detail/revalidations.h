// Takes names back from the kernel while a request holds their directory's lock, which an invalidation needs:
// docs/architecture/locks.md#locked-directories.
#pragma once

#include <list>
#include <memory>
#include <optional>

#include "access/fuse/detail/request.h"
#include "access/fuse/kernel/dentry_table.h"
#include "access/fuse/kernel/revoked_names.h"
#include "access/fuse/session.h"

namespace claudefs::access::fuse::detail {

class Revalidations {
 public:
  Revalidations(const SessionOptions& options, const DirectoryPlaces& places, const DentryTable& dentries)
      : options_(options), places_(places), dentries_(dentries) {}

  // Walks to some more of the names. `holder` is an unanswered request that has their directory's lock, and
  // the kernel must not have that directory's attributes. Returns false if walks cannot end the wait.
  bool start_walks(RevokedNames& names, const fuse_in_header& holder, InodeId root);
  // Notes the names whose walks have ended as gone. Returns false if a walk has failed.
  bool collect_walks(RevokedNames& names);
  void end_walks(const RevokedNames& names);

  // Call this for each request. True: answer it with ESTALE.
  bool restarts_walk(const Request& request);
  // If `thread` walks to a name, returns the header of the request that holds the lock.
  std::optional<fuse_in_header> program_of(u32 thread) const;

 private:
  struct Walk {
    const RevokedNames* of = nullptr;
    Place place;
    fuse_in_header program{};
    std::unique_ptr<MountCaller> walker;
    bool is_restarted = false, has_looked_up = false;
  };

  const SessionOptions& options_;
  const DirectoryPlaces& places_;
  const DentryTable& dentries_;
  std::list<Walk> walks_;
};

}  // namespace claudefs::access::fuse::detail
