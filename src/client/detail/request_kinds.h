// What a client must know of the requests that it may answer by itself.
#pragma once

#include "meta/steps.h"

namespace claudefs::client {

bool is_query(u16 kind);  // one that HeldInodes can answer
bool is_of_locks(u16 kind);
bool is_of_xattrs(u16 kind);
bool changes_names(u16 kind);
bool is_unlock(u16 kind, const Buffer& body);
bool sets_only_attributes(u16 kind, const Buffer& body);  // and needs no extents for that
bool empties_file(u16 kind, const Buffer& body);
bool removes_list(u16 kind, const Buffer& body);  // an access control list
bool leaves_whiteout(u16 kind, const Buffer& body);
// The inode that such a change has removed, if nobody has it open; else 0.
InodeId removed_by(u16 kind, const Buffer& body, const Buffer& reply);

}  // namespace claudefs::client
