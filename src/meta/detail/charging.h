// Charges what is in a directory already when the directory gets its first quota:
// docs/architecture/quotas.md.
//
// Each shard has a list of inodes that must be charged to a directory with a quota, and works it off in small
// steps. A directory is charged before its entries, so inodes that are made in it or moved into it meanwhile
// are charged like the directory.
#pragma once

#include "meta/commands.h"
#include "meta/detail/records.h"

namespace claudefs::meta {

// Puts an inode on the list. Its directory is charged to `directory`, so the inode and everything in it must
// be charged to it too. Does nothing if that is so already, or if a nearer directory has a quota.
void charge_to(ApplyContext& context, InodeId inode, InodeId directory);
// After a rename that is a step. One of its directories may have got its first quota since the client
// answered. `payer` is that of the directory in which the inode is now.
void charge_moved(ApplyContext& context, InodeId inode, InodeId payer);
// Charges up to `most` entries and inodes of the list.
void charge_some(ApplyContext& context, u32 most);
// Charges a directory, and puts its entries on the list.
void begin_charging(ApplyContext& context, const Inode& inode, InodeId directory);
// True if entries of the directory may not be charged like the directory yet.
bool is_being_charged(const ReadContext& context, InodeId directory);
// True if the inode is on the list.
bool waits_for_charge(const ReadContext& context, InodeId inode);

// Counts a message that is part of this work, so that the end of the work can be recognized.
void note_received(ApplyContext& context);
void tell_within(ApplyContext& context, const QuotaSubject& subject, InodeId within);

ChargingRecord load_charging(const ReadContext& context);

// Tells the home of a removed quota directory. Every later count waits until it has heard.
void tell_removed(ApplyContext& context, const Inode& directory);

}  // namespace claudefs::meta
