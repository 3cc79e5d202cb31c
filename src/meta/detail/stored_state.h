// One shard's rows in the node's store.
#pragma once

#include <bitset>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "meta/detail/change_log.h"
#include "meta/detail/new_directories.h"
#include "meta/detail/number_gaps.h"
#include "meta/detail/written_keys.h"
#include "meta/shard_machine.h"
#include "store/kv.h"

namespace claudefs::meta {

std::string shard_prefix(ShardId shard);

// Ends the process, because a replica that cannot read or write its state must not answer.
[[noreturn]] void state_unusable(ShardId shard, const Error& error);

// The rows in the store.
class StoredState final : public ReadContext {
 public:
  StoredState(store::Kv& kv, ShardId shard, u16 shard_count);
  std::optional<std::string> get(std::string_view key) const override;
  void scan(std::string_view prefix, std::string_view first,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override;
  ShardId shard() const override { return shard_; }
  u16 shard_count() const override { return shard_count_; }
  const std::string& prefix() const { return prefix_; }
  std::unique_ptr<store::KvIterator> iterate() const { return kv_.iterate(); }
  // Call this before the write that makes the directory.
  void note_new_directory(InodeId directory) { new_directories_.add(directory); }
  // Every write of the shard's rows must go through here.
  Result<void> write(const store::KvBatch& batch);
  WrittenKeys& written() { return written_; }

 private:
  // True: the row does not exist. False: it may exist. To search the store for a row that is not there costs
  // more than all else that a command does, so what is known of such rows is kept in memory: 40 KiB a shard
  // at most, which is 10 MiB on a node with 256 shards, and the keys of transactions under way.
  bool lacks(std::string_view key) const;
  bool lacks_outcome(std::string_view key) const;
  bool lacks_transaction(std::string_view key) const;
  void find_gap(std::string_view key) const;
  u64* last_answered(SessionId session) const;  // null: not known
  void note(const store::KvBatch::Op& op);

  store::Kv& kv_;
  ShardId shard_;
  u16 shard_count_;
  std::string prefix_;
  // Tables that are known to be empty. Leaders look into their tables about every second, and most of these
  // are empty most of the time.
  mutable std::bitset<256> empty_;
  NewDirectories new_directories_;
  mutable NumberGaps gaps_;
  WrittenKeys written_;
  ChangeLog change_log_{kv_, shard_};
  struct Answered {
    SessionId session;
    u64 last;  // no outcome is stored for a request with a higher number, which every new request has
  };
  mutable std::vector<Answered> answered_;  // by session
  // All keys of the tables of transactions under way. These have few rows, and each transaction asks whether
  // it is there already. Nothing: they must be read from the store first.
  mutable std::optional<std::set<std::string, std::less<>>> transactions_;
};

}  // namespace claudefs::meta
