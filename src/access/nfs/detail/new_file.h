// Makes regular files as CREATE of NFS 3 and OPEN of NFS 4 ask for them.
#pragma once

#include "access/nfs/detail/context.h"
#include "access/nfs/detail/verifier.h"

namespace claudefs::access::nfs::detail {

struct NewFile {
  enum class How : u8 {
    unchecked,  // a file that is there is taken as it is; the caller sets its size when all checks have
                // passed
    guarded,    // nothing may be there
    exclusive,  // only a file that the same call has made: it came twice, and its first answer was lost
  };
  std::string name;
  How how = How::unchecked;
  client::AttributeChange attributes;
  Verifier verifier{};  // of an exclusive one
  u16 umask = 0;        // as in client::NewNode
};
struct FileMade {
  client::Inode inode;
  bool is_new = false;
};
// Errors: exists; those of the cluster.
Task<Result<FileMade>> make_file(Context& context, Target directory, NewFile file);

}  // namespace claudefs::access::nfs::detail
