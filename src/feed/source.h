// A volume's change feed: its switch, its cursors and its consumers. docs/changes.md
#pragma once

#include "cluster/shard_call.h"
#include "meta/feed.h"
#include "meta/volumes.h"

namespace claudefs::feed {

using Cursor = meta::FeedCursor;
using runtime::Task;

std::string format_cursor(VolumeId volume, Cursor cursor);
Result<Cursor> parse_cursor(VolumeId volume, std::string_view text);

// Must outlive its calls. Errors: not_configured, if the feed is off.
struct Source {
  // 0 switches the feed off. Otherwise this returns when every further change is recorded.
  Task<Result<void>> set_retention(u64 seconds) const;
  Task<Result<meta::Feed>> describe() const;
  Task<Result<Cursor>> oldest() const;
  Task<Result<Cursor>> now() const;                                 // after all that is committed
  Task<Result<meta::FeedStatus::Reply>> status(Cursor from) const;  // of all shards together
  Task<Result<void>> update_consumer(std::string name, meta::UpdateConsumer::Action action,
                                     meta::FeedConsumer state = {}) const;

  runtime::Env& env;
  cluster::Router& router;
  meta::Volume volume;
};

}  // namespace claudefs::feed
