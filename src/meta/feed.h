// Requests of the change feed: docs/architecture/changes.md. Kinds are on the wire: never renumber.
#pragma once

#include "meta/feed_event.h"
#include "meta/levels.h"
#include "meta/operations.h"

namespace claudefs::meta {

inline constexpr u64 kDefaultFeedSeconds = 86'400;
inline constexpr u64 kMaxFeedSeconds = 366 * kDefaultFeedSeconds;
inline constexpr std::size_t kMaxConsumers = 64;  // of a volume
// A volume has the policy index=on if its feed has this consumer: docs/architecture/search.md.
inline constexpr const char* kIndexConsumer = "claudefs.index";

// The next change to read.
struct FeedCursor {
  Hlc at{};
  u32 index = 0;  // among the changes with that stamp
  static FeedCursor after(Hlc stamp) { return {Hlc{stamp.value + 1}, 0}; }
  auto operator<=>(const FeedCursor&) const = default;
  static auto fields(auto& self) { return field_list(self.at, self.index); }
};

struct FeedLag {
  u64 pending = 0;
  Hlc oldest{};      // of the pending events
  bool gap = false;  // unread events have expired
  void add(const FeedLag& other) {
    if (other.pending != 0 && (pending == 0 || other.oldest < oldest)) oldest = other.oldest;
    pending += other.pending;
    gap |= other.gap;
  }
  bool operator==(const FeedLag&) const = default;
  static auto fields(auto& self) { return field_list(self.pending, self.oldest, self.gap); }
};

struct FeedConsumer {
  FeedCursor cursor;
  std::string error;  // why it makes no progress, by its own account
  FeedLag lag;        // as last measured
  static auto fields(auto& self) { return field_list(self.cursor, self.error, self.lag); }
};

struct Feed {
  VolumeId volume{};
  u64 retention_seconds = 0;
  Hlc start{};  // every later change is recorded; 0: not all shards record yet
  std::map<std::string, FeedConsumer> consumers;
  static auto fields(auto& self) {
    return field_list(self.volume, self.retention_seconds, self.start, self.consumers);
  }
};

// --- to shard 0 ---

struct SetFeed {  // not_permitted: off while there are consumers, or a cache volume
  static constexpr u16 kKind = 0x0090;
  using Reply = Nothing;
  VolumeId volume{};
  u64 retention_seconds = 0;  // 0: off
  static auto fields(auto& self) { return field_list(self.volume, self.retention_seconds); }
};
struct StartFeed {  // only the first counts
  static constexpr u16 kKind = 0x0091;
  using Reply = Feed;
  VolumeId volume{};
  Hlc start{};
  static auto fields(auto& self) { return field_list(self.volume, self.start); }
};
struct ListFeeds {  // query
  static constexpr u16 kKind = 0x0092;
  struct Reply {
    std::vector<Feed> feeds;
    static auto fields(auto& self) { return field_list(self.feeds); }
  };
  static auto fields(auto&) { return field_list(); }
};
struct UpdateConsumer {  // not_found, unless the action is `reset`
  static constexpr u16 kKind = 0x0093;
  using Reply = Nothing;
  enum class Action : u8 { reset, advance, note_lag, remove };
  VolumeId volume{};
  std::string name;
  Action action = Action::advance;
  FeedConsumer state;
  static auto fields(auto& self) { return field_list(self.volume, self.name, self.action, self.state); }
};

// --- to any shard. not_configured: the feed is off; stale: what is asked for has expired ---

struct FeedStatus {  // query
  static constexpr u16 kKind = 0x0094;
  struct Reply {
    Hlc newest{};   // event
    Hlc trimmed{};  // reading works after this
    FeedLag lag;
    static auto fields(auto& self) { return field_list(self.newest, self.trimmed, self.lag); }
  };
  VolumeId volume{};
  Hlc from{};  // the lag is measured from here
  static auto fields(auto& self) { return field_list(self.volume, self.from); }
};
struct FeedCommit {
  Hlc at{};
  u64 number = 0;  // of earlier events in this shard
  std::vector<FeedEvent> events;
  static auto fields(auto& self) { return field_list(self.at, self.number, self.events); }
};
// Also makes sure that nothing more happens in the shard at or before `through`.
struct ReadFeed {
  static constexpr u16 kKind = 0x0095;
  struct Reply {
    std::vector<FeedCommit> commits;
    Hlc through{};  // how far they are complete
    static auto fields(auto& self) { return field_list(self.commits, self.through); }
  };
  VolumeId volume{};
  Hlc after{}, through{};
  u32 max_events = 0;
  static auto fields(auto& self) {
    return field_list(self.volume, self.after, self.through, self.max_events);
  }
};
struct FindPastNames {  // query: the names that were in this shard just before a stamp
  static constexpr u16 kKind = 0x0096;
  struct Reply {
    u32 done = 0;  // of `inodes`; none while the shard still indexes the volume's names
    std::map<InodeId, std::vector<EntryName>> names;
    static auto fields(auto& self) { return field_list(self.done, self.names); }
  };
  VolumeId volume{};
  Hlc before{};
  std::vector<InodeId> inodes;
  static auto fields(auto& self) { return field_list(self.volume, self.before, self.inodes); }
};

// --- from leaders ---

struct TellFeed : SetFeed {
  static constexpr u16 kKind = 0x0097;
};
struct TrimFeed {  // like any command, it also advances the shard's clock
  static constexpr u16 kKind = 0x0098;
  using Reply = Nothing;
  VolumeId volume{};
  u32 max_rows = 0;
  static auto fields(auto& self) { return field_list(self.volume, self.max_rows); }
};

}  // namespace claudefs::meta
