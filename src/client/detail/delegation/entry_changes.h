// Tells from a request and the servers' answer what has become of the entries of directories.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "client/detail/session/operation.h"

namespace claudefs::client {

struct EntryChange {
  InodeId directory{};
  meta::Dentry now;  // without an inode: the name is gone
};
// An entry before the change: without an inode if there was none; nothing if that is not known.
using EntryBefore = std::function<std::optional<meta::Dentry>(InodeId directory, const std::string& name)>;

// Of each directory this returns all changes, or none if they cannot be told.
std::vector<EntryChange> entries_changed_by(const Operation& op, const Buffer& reply,
                                            const EntryBefore& before);

}  // namespace claudefs::client
