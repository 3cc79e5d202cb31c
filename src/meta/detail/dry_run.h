// A shard's state in which a leader tries a client's steps out. What they write and send is thrown away.
#pragma once

#include <map>

#include "meta/context.h"

namespace claudefs::meta {

class DryRun final : public ApplyContext {
 public:
  DryRun(const ReadContext& state, Hlc now, SessionId session = {})
      : state_(state), now_(now), request_{session} {}

  std::optional<std::string> get(std::string_view key) const override;
  void scan(std::string_view prefix, std::string_view first,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override;
  void put(std::string key, std::string value) override { written_[std::move(key)] = std::move(value); }
  void remove(std::string key) override { written_[std::move(key)].reset(); }
  ShardId shard() const override { return state_.shard(); }
  u16 shard_count() const override { return state_.shard_count(); }
  bool is_answered() const override { return true; }
  Hlc hlc() const override { return now_; }
  Hlc tick() override { return ++now_; }
  const cluster::RequestId& request() const override { return request_; }
  void emit(ShardId, u16, Buffer) override {}
  bool lacks(const QuotaSubject&, const QuotaUse&) override { return false; }
  u64 next(std::string_view) override { return 0; }
  std::vector<FeedEvent>* events() const override { return events_; }
  void note_events_in(std::vector<FeedEvent>& events) { events_ = &events; }

 private:
  const ReadContext& state_;
  Hlc now_;
  std::vector<FeedEvent>* events_ = nullptr;
  cluster::RequestId request_;
  std::map<std::string, std::optional<std::string>, std::less<>> written_;  // nothing: removed
};

}  // namespace claudefs::meta
