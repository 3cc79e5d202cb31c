// What a client must know of the requests that it may answer by itself.
#pragma once

#include "meta/steps.h"

namespace claudefs::client {

bool is_query(u16 kind);  // one that HeldInodes can answer
bool is_of_locks(u16 kind);
bool is_of_xattrs(u16 kind);
bool changes_names(u16 kind);
bool is_unlock(u16 kind, const Buffer& body);
bool sets_only_attributes(u16 kind, const Buffer& body);  // or an access control list
bool empties_file(u16 kind, const Buffer& body);
// True if such a commit or change of attributes depends on the extents of a file of this size.
bool needs_extents(u16 kind, const Buffer& body, u64 size);
bool only_writes(u16 kind, const Buffer& body);  // a commit that punches no hole
// True if the inode and its access control lists are not enough for this request about extended attributes.
bool needs_other_xattrs(u16 kind, const Buffer& body);
bool leaves_whiteout(u16 kind, const Buffer& body);
std::optional<InodeId> exchanges_into(u16 kind, const Buffer& body);  // the directory of the new name
// The inode that such a change has removed, if nobody has it open; else 0.
InodeId removed_by(u16 kind, const Buffer& body, const Buffer& reply);
// The entries that an unlink, rmdir or rename changes: directory and name.
std::vector<std::pair<InodeId, std::string>> names_changed_by(u16 kind, const Buffer& body);
// The directory and the name that the request gives to an inode.
std::optional<std::pair<InodeId, std::string>> new_name_of(u16 kind, const Buffer& body);

}  // namespace claudefs::client
