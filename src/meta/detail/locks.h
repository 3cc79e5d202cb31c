// Keys that prepared transactions hold: docs/formats/metadata.md, table lock.
#pragma once

#include <string>

#include "meta/shard_machine.h"

namespace claudefs::meta {

std::string inode_lock(InodeId inode);
std::string dentry_lock(InodeId parent, std::string_view name);
std::string promised_entries_lock(InodeId directory);  // shared by all its HoldEntry parts
std::string rename_lock();

// False: no transaction holds anything in this shard, as is mostly the case.
bool has_locks(const ReadContext& context);
// Errc::busy if another transaction holds `object` exclusively or, with `alone`, holds it at all.
Result<void> check_free(const ReadContext& context, std::string_view object, bool alone);
// The same for inodes that are held exclusively.
Result<void> check_unlocked(const ReadContext& context, const std::vector<InodeId>& inodes);

void take_lock(ApplyContext& context, const std::string& object, TxnId txn, bool exclusive);
void release_lock(ApplyContext& context, const std::string& object, TxnId txn);

}  // namespace claudefs::meta
