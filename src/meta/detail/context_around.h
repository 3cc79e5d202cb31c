// A shard's state as one part of a command sees it: all as the command has it, but for what a subclass says.
#pragma once

#include "meta/context.h"

namespace claudefs::meta {

class ContextAround : public ApplyContext {
 public:
  explicit ContextAround(ApplyContext& inner) : inner_(inner) {}
  std::optional<std::string> get(std::string_view key) const override { return inner_.get(key); }
  void scan(std::string_view prefix, std::string_view first,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    inner_.scan(prefix, first, visit);
  }
  ShardId shard() const override { return inner_.shard(); }
  u16 shard_count() const override { return inner_.shard_count(); }
  bool is_answered() const override { return inner_.is_answered(); }
  void put(std::string key, std::string value) override { inner_.put(std::move(key), std::move(value)); }
  void remove(std::string key) override { inner_.remove(std::move(key)); }
  Hlc hlc() const override { return inner_.hlc(); }
  Hlc tick() override { return inner_.tick(); }
  Time now() const override { return inner_.now(); }
  const cluster::RequestId& request() const override { return inner_.request(); }
  void emit(ShardId to, u16 kind, Buffer body) override { inner_.emit(to, kind, std::move(body)); }
  bool lacks(const QuotaSubject& subject, const QuotaUse& need) override {
    return inner_.lacks(subject, need);
  }
  bool uses_allowance() const override { return inner_.uses_allowance(); }
  bool is_awaited() const override { return inner_.is_awaited(); }
  bool keeps_accounts() const override { return inner_.keeps_accounts(); }
  InodeId given_inode() const override { return inner_.given_inode(); }
  void note_new_directory(InodeId directory) override { inner_.note_new_directory(directory); }
  void note_renamed(InodeId inode) override { inner_.note_renamed(inode); }
  u64 next(std::string_view counter) override { return inner_.next(counter); }
  std::vector<FeedEvent>* events() const override { return inner_.events(); }

 private:
  ApplyContext& inner_;
};

}  // namespace claudefs::meta
