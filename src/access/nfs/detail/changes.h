// Changes of attributes, with the rights that clients of every version expect.
#pragma once

#include "access/nfs/detail/context.h"

namespace claudefs::access::nfs::detail {

// For the target's caller. Who owns a file may change its size whatever its mode: ftruncate() comes like
// this, too.
Task<Result<client::Inode>> change_attributes(Context& context, Target target,
                                              client::AttributeChange change);
// Gives a new inode what its creation could not give it.
Task<Result<client::Inode>> complete(Context& context, Target directory, client::Inode made,
                                     client::AttributeChange change);
// Call this before the caller changes a file's content in any way. The capability goes, and so do the set-id
// bits, unless the caller is root.
Task<Result<void>> drop_privileges(Target target);

}  // namespace claudefs::access::nfs::detail
