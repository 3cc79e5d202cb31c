// The operations of shard 0 on events, silences and samples: docs/formats/events.md. Below meta::kEventsLevel
// they fail with `unsupported`. Each may be repeated. Kinds are on the wire: never renumber.
#pragma once

#include <map>

#include "events/event.h"
#include "events/samples.h"
#include "meta/levels.h"

namespace claudefs::meta {
class OperationTable;
}

namespace claudefs::events {

inline constexpr ShardId kEventsShard{0};
inline constexpr u64 kKeptEvents = 10'000;
inline constexpr std::size_t kMaxTextBytes = 2048;
inline constexpr std::size_t kMaxSilences = 100;
inline constexpr u64 kMaxSilenceSeconds = u64{90} * 86'400;

void register_events(meta::OperationTable& table);

struct EventsHead {
  u64 version = 0;          // counts RecordEvents
  u64 first = 1, next = 1;  // the history has the events from `first` up to below `next`
  u64 last_to_send = 0;
  i64 last_seen = 0;  // when the topology was last confirmed
  static auto fields(auto& self) {
    return field_list(self.version, self.first, self.next, self.last_to_send, self.last_seen);
  }
};

struct ReadEventState {  // query
  static constexpr u16 kKind = 0x0300;
  struct Reply {
    EventsHead head;
    Topology topology;
    std::vector<RaisedAlert> alerts;
    std::vector<Silence> silences;  // some may have ended
    static auto fields(auto& self) {
      return field_list(self.head, self.topology, self.alerts, self.silences);
    }
  };
  static auto fields(auto&) { return field_list(); }
};
using EventState = ReadEventState::Reply;

struct RecordEvents {  // conflict: the state has another version
  static constexpr u16 kKind = 0x0301;
  using Reply = EventsHead;
  u64 version = 0;
  i64 time = 0;  // of the events
  std::vector<Event> events;
  std::optional<Topology> topology;
  std::optional<std::vector<RaisedAlert>> alerts;
  bool confirms_topology = false;
  static auto fields(auto& self) {
    return field_list(self.version, self.time, self.events, self.topology, self.alerts,
                      self.confirms_topology);
  }
};

struct ReadEvents {  // query: a page of the events before `end`, newest first
  static constexpr u16 kKind = 0x0302;
  struct Reply {
    std::vector<Event> events;
    static auto fields(auto& self) { return field_list(self.events); }
  };
  u64 end = UINT64_MAX;
  static auto fields(auto& self) { return field_list(self.end); }
};

struct AddSilence {  // the caller chooses the ID, and the shard sets `until`
  static constexpr u16 kKind = 0x0303;
  using Reply = Silence;
  Silence silence;
  u64 seconds = 0;
  static auto fields(auto& self) { return field_list(self.silence, self.seconds); }
};
struct RemoveSilence {
  static constexpr u16 kKind = 0x0304;
  struct Reply {
    static auto fields(auto&) { return field_list(); }
  };
  u32 id = 0;
  static auto fields(auto& self) { return field_list(self.id); }
};

struct AddTestEvent {  // which no silence covers; a repeated request adds another
  static constexpr u16 kKind = 0x0309;
  using Reply = EventsHead;
  static auto fields(auto&) { return field_list(); }
};

// Stored: never renumber.
enum class Channel : u8 { webhook = 0, command = 1 };
inline constexpr i64 kClaimSeconds = 60;
inline constexpr i64 kSenderSeconds =
    1800;  // a sender that has not updated its channel for so long is forgotten
inline constexpr i64 kRetrySeconds = 86'400;  // older events are not sent

struct ChannelState {
  u64 next = 0;       // earlier events are sent; 0: the channel is new
  u64 batch_end = 0;  // fixed until the batch is sent, so that a retry has the same content
  NodeId holder{};
  i64 held_until = 0;
  std::map<NodeId, i64> senders;  // the nodes that have this channel, and their last update
  static auto fields(auto& self) {
    return field_list(self.next, self.batch_end, self.holder, self.held_until, self.senders);
  }
};
struct ReadChannel {  // query
  static constexpr u16 kKind = 0x0305;
  struct Reply {
    ChannelState state;
    bool has_pending = false;
    std::vector<Silence> silences;
    static auto fields(auto& self) { return field_list(self.state, self.has_pending, self.silences); }
  };
  Channel channel = Channel::webhook;
  static auto fields(auto& self) { return field_list(self.channel); }
};
// Registers the node as a sender, and releases or renews its claim.
struct UpdateChannel {
  static constexpr u16 kKind = 0x0306;
  struct Reply {  // empty unless the node has the claim
    std::vector<Event> batch;
    u64 batch_end = 0;
    static auto fields(auto& self) { return field_list(self.batch, self.batch_end); }
  };
  Channel channel = Channel::webhook;
  NodeId node{};
  u64 sent_below = 0;
  bool claims = false;
  static auto fields(auto& self) { return field_list(self.channel, self.node, self.sent_below, self.claims); }
};

struct AddSample {  // to both series; a second one in the same minute is ignored
  static constexpr u16 kKind = 0x0307;
  using Reply = RemoveSilence::Reply;
  Sample sample;
  static auto fields(auto& self) { return field_list(self.sample); }
};
struct ReadSamples {  // query: the mean of each step that has samples, oldest first
  static constexpr u16 kKind = 0x0308;
  struct Reply {
    std::vector<Sample> samples;
    static auto fields(auto& self) { return field_list(self.samples); }
  };
  Series series = Series::minutes;
  i64 from = 0, to = 0;
  static auto fields(auto& self) { return field_list(self.series, self.from, self.to); }
};

}  // namespace claudefs::events
