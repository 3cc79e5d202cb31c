// A volume's change feed: its switch, its cursors and its consumers. docs/changes.md
#pragma once

#include "cluster/shard_call.h"
#include "meta/feed.h"
#include "meta/volumes.h"

namespace claudefs::feed {

using Cursor = meta::FeedCursor;
template <class T>
using Task = runtime::Task<Result<T>>;

std::string format_cursor(VolumeId volume, Cursor cursor);
Result<Cursor> parse_cursor(VolumeId volume, std::string_view text);

// Must outlive its calls. Errors: not_configured, if the feed is off.
struct Source {
  // 0 switches the feed off. Otherwise this returns when every further change is recorded.
  Task<void> set_retention(u64 seconds) const;
  Task<meta::Feed> describe() const;
  Task<Cursor> oldest() const;
  Task<Cursor> now() const;                                 // after all that is committed
  Task<meta::FeedStatus::Reply> status(Cursor from) const;  // of all shards together
  Task<void> update_consumer(std::string name, meta::UpdateConsumer::Action action,
                             meta::FeedConsumer state = {}) const;

  runtime::Env& env;
  cluster::Router& router;
  meta::Volume volume;
};

}  // namespace claudefs::feed
