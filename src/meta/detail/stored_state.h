// One shard's rows in the node's store.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "meta/detail/change_log.h"
#include "meta/detail/written_keys.h"
#include "meta/shard_machine.h"
#include "store/kv.h"

namespace claudefs::meta {

std::string shard_prefix(ShardId shard);

// Ends the process, because a replica that cannot read or write its state must not answer.
[[noreturn]] void state_unusable(ShardId shard, const Error& error);

// Thrown to Machine::try_cached(), through code that neither suspends nor changes anything.
struct ColdRead {};
[[noreturn]] void read_failed(ShardId shard, const Error& error);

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
  // Every write of the shard's rows must go through here.
  Result<void> write(const store::KvBatch& batch);
  WrittenKeys& written() { return written_; }
  void set_extent_listener(std::function<void(InodeId)> listener) { extent_listener_ = std::move(listener); }

 private:
  void note_changed_extents(const store::KvBatch& batch) const;

  store::Kv& kv_;
  ShardId shard_;
  u16 shard_count_;
  std::string prefix_;
  WrittenKeys written_;
  std::function<void(InodeId)> extent_listener_;
  ChangeLog change_log_{kv_, shard_};
};

}  // namespace claudefs::meta
