// The state of one shard, as its operations see it. Keys have no shard prefix: docs/formats/metadata.md.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/shard_call.h"
#include "meta/feed_event.h"
#include "meta/quota.h"
#include "meta/types.h"

namespace claudefs::meta {

// Reads of one shard. Valid only during the call that it was passed to. An I/O error of the store ends the
// process with a clear message, because a replica that cannot read its state must not answer.
class ReadContext {
 public:
  virtual ~ReadContext() = default;
  virtual std::optional<std::string> get(std::string_view key) const = 0;
  // Visits keys in order from `first` on, while they begin with `prefix` and `visit` returns true.
  virtual void scan(std::string_view prefix, std::string_view first,
                    const std::function<bool(std::string_view key, std::string_view value)>& visit) const = 0;
  virtual ShardId shard() const = 0;
  virtual u16 shard_count() const = 0;
  // True for a step whose caller was already told that it succeeded (meta/steps.h). It must not fail for a
  // quota that was set since.
  virtual bool is_answered() const { return false; }

  template <class T>
  std::optional<T> load(std::string_view key) const;  // decoded; damage ends the process like an I/O error
};

// The execution of one command. Reads see the command's own writes. If it fails, all its writes are dropped.
class ApplyContext : public ReadContext {
 public:
  virtual void put(std::string key, std::string value) = 0;
  virtual void remove(std::string key) = 0;
  virtual Hlc hlc() const = 0;
  // The next stamp, which hlc() returns from now on. For a command of several changes.
  virtual Hlc tick() = 0;
  virtual const cluster::RequestId& request() const = 0;
  // Sends a command to another shard (or this one) when this command is applied. It arrives exactly once, and
  // in order per destination.
  virtual void emit(ShardId to, u16 kind, Buffer body) = 0;
  // The command needs `need` of a quota that the shard does not have. Returns true if the command must fail,
  // so that the shard can ask for it; false if the command must be executed all the same.
  virtual bool lacks(const QuotaSubject& subject, const QuotaUse& need) = 0;
  // The id of what this command makes, if a client has given it (meta/steps.h); else 0.
  virtual InodeId given_inode() const { return {}; }
  // True if the session has set aside quota for what this command makes (meta/allowance.h).
  virtual bool uses_allowance() const { return false; }
  // True if a program waits to hear whether there is room for what this command writes (meta/timed_write.h).
  virtual bool is_awaited() const { return false; }
  // False where a client runs a step: it keeps no sums of quotas and usage, and no references to chunks.
  virtual bool keeps_accounts() const { return true; }
  // 1, 2, 3, ... a counter of this shard.
  virtual u64 next(std::string_view counter) = 0;
  // Says that a directory was made, so that nobody searches for entries that it cannot have yet.
  virtual void note_new_directory(InodeId /*directory*/) {}
  // For paired volumes: the inode's row need not show that its name has changed.
  virtual void note_renamed(InodeId /*inode*/) {}
  // Where a command notes its changes for the change feed; nullptr if nobody wants them.
  virtual std::vector<FeedEvent>* events() const { return nullptr; }
  // Ignores files without a name.
  void note_change(EventKind kind, const Inode& inode, std::optional<u32> uid) const {
    if (events() != nullptr && inode.nlink != 0) events()->push_back(inode_event(kind, inode, uid));
  }

  virtual Time now() const;  // from hlc()

  template <class T>
  void store(std::string key, const T& value) {
    put(std::move(key), wire::encode_text(value));
  }
  template <class Op>
  void emit(ShardId to, const Op& op) {
    emit(to, Op::kKind, wire::encode(op));
  }
};

template <class T>
std::optional<T> ReadContext::load(std::string_view key) const {
  std::optional<T> value;
  if (const std::optional<std::string> bytes = get(key))
    CFS_CHECK(wire::decode_into(wire::Reader(as_bytes(*bytes)), value.emplace()).has_value());
  return value;
}

}  // namespace claudefs::meta
