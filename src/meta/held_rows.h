// The rows of inodes and names that one client holds alone. It runs the shards' own operations on them, so
// that its answers are theirs: docs/architecture/held-directories.md.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "base/ordered_key.h"
#include "meta/allowance.h"
#include "meta/claims.h"
#include "meta/get_files.h"
#include "meta/lease_operations.h"
#include "meta/packed_entries.h"
#include "meta/steps.h"

namespace claudefs::meta {

class HeldRows {
 public:
  void set_shard_count(u16 count) { shard_count_ = count; }  // of the cluster; call it before the first put

  // What the shards have said.
  void set_level(u32 level) { level_ = level; }
  void put_inode(const Inode& inode);
  void put_entry(InodeId directory, const Dentry& entry, u64 cookie);
  void put_entry(InodeId directory, const Dentry& entry);
  void put_range(const ReadFragments::Reply& range);  // of a split directory, or of a fragment
  void put_lists(InodeId inode, const AccessLists& lists);
  void put_locks(InodeId inode, std::vector<FileLock> locks);
  void remove_entry(InodeId directory, std::string_view name);
  std::optional<Dentry> find_entry(InodeId directory, std::string_view name) const;
  // The next files that a listing shows after this name, that lie in the shard of its file, and that are not
  // known.
  std::vector<InodeId> unknown_files_after(InodeId directory, std::string_view name, std::size_t most,
                                           const std::function<bool(InodeId)>& is_known) const;
  // The same in the order of the inodes' ids. It may miss new entries, and name files that have left.
  std::vector<InodeId> unknown_files_after(InodeId directory, InodeId file, std::size_t most,
                                           const std::function<bool(InodeId)>& is_known);
  std::optional<Inode> find_inode(InodeId inode) const;
  std::vector<FileLock> find_locks(InodeId inode) const;
  void forget(InodeId inode);  // with its entries, extents and extended attributes
  // Puts one extent without content over the whole file. That is enough for a step to count the bytes of a
  // file without holes. It must be forgotten after the step.
  void sketch_extents(InodeId file);
  void forget_extents(InodeId file);
  void clear();

  // Runs a step, and keeps what it changes. After an error nothing has changed. cross_device: it also changes
  // what is in another shard, which only some steps can, and only with `spanning` (see run_step).
  // quota_exceeded: `pays` refuses what the step costs. It is asked once for each inode that costs more.
  struct Cost {
    Payers payers;
    QuotaUse more;
    bool others_paid = false;  // before; `more` is all that the inode costs
  };
  using Pays = std::function<bool(const Cost&)>;
  Result<Buffer> run(ShardId shard, SessionId session, const Step& step, const Pays& pays = nullptr,
                     Step* spanning = nullptr);
  Result<Buffer> query(ShardId shard, u16 kind, const Buffer& body) const;
  // The inodes that a request reads or changes. Nothing: it is not about inodes, or cannot be read.
  std::optional<Claims> claims(ShardId shard, u16 kind, const Buffer& body) const;

  std::size_t bytes() const { return bytes_; }  // without the entries of directories
  std::size_t entry_bytes() const { return entries_.bytes(); }

 private:
  class Reader;
  class Change;
  using Rows = KeyMap<std::string>;
  // Returns what the row was before.
  std::optional<std::string> set(std::string_view key, std::optional<std::string> value);
  void remove_all(const std::string& prefix);

  u16 shard_count_ = 0;
  u32 level_ = 2;
  Rows rows_;
  PackedEntries entries_;
  struct SortedFiles {
    std::vector<InodeId> ids;
    std::size_t misses = 0;  // files that were asked for since the sorting, and are not among them
  };
  std::map<InodeId, SortedFiles> sorted_;  // by directory
  std::size_t bytes_ = 0;
  Hlc clock_{1};
};

}  // namespace claudefs::meta
