// The rows of events, silences, channels and samples. Leaders decide what is an event, so that replicas of
// different releases store the same.
#include <algorithm>

#include "base/mutant.h"
#include "events/detail/rows.h"
#include "events/usage.h"
#include "meta/ops/propose_if_known.h"

namespace claudefs::events {
using meta::ApplyContext;
using meta::ReadContext;
namespace {

constexpr char kEventsTable = 0x52, kSamplesTable = 0x53;
constexpr u64 kPageEvents = 250;
constexpr std::size_t kBatchEvents = 100;
constexpr std::size_t kMaxLabelBytes = 256;

std::string row_key(char letter) { return {kEventsTable, letter}; }
std::string numbered(std::string key, u64 number) {
  for (int shift = 56; shift >= 0; shift -= 8) key.push_back(static_cast<char>(number >> shift));
  return key;
}
std::string event_key(u64 id) { return numbered(row_key('e'), id); }
std::string channel_key(Channel channel) { return row_key('c') + static_cast<char>(channel); }
std::string series_key(Series series) { return {kSamplesTable, static_cast<char>(series)}; }

Result<EventsHead> load_head(const ReadContext& state) {
  if (state.shard() != kEventsShard) return fail(Errc::invalid_argument, "events are in shard 0");
  return state.load<EventsHead>(row_key('h')).value_or(EventsHead());
}

// For queries; the leader checks the level of commands before it proposes them.
Result<EventsHead> read_head(const ReadContext& state) {
  if (meta::level_of(state) < meta::kEventsLevel) return fail(Errc::unsupported, meta::kNeedsLevel);
  return load_head(state);
}

std::vector<Silence> load_silences(const ReadContext& state) {
  return state.load<SilencesRow>(row_key('s')).value_or(SilencesRow()).silences;
}

Result<EventState> read_event_state(const ReadContext& state, const ReadEventState&) {
  TRY_ASSIGN(const EventsHead head, read_head(state));
  return EventState{head, state.load<Topology>(row_key('t')).value_or(Topology()),
                    state.load<AlertsRow>(row_key('a')).value_or(AlertsRow()).alerts, load_silences(state)};
}

Result<EventsHead> apply_record_events(ApplyContext& context, const RecordEvents& op) {
  TRY_ASSIGN(EventsHead head, load_head(context));
  if (op.version != head.version && !CFS_MUTANT(events_recorded_twice))
    return fail(Errc::conflict, "other events were recorded meanwhile");
  ++head.version;
  for (Event event : op.events) {
    event.id = head.next++;
    event.time = op.time;
    event.topic.text.resize(std::min(event.topic.text.size(), kMaxTextBytes));
    if (event.is_sent()) head.last_to_send = event.id;
    context.store(event_key(event.id), event);
  }
  for (; head.next - head.first > kKeptEvents; ++head.first) context.remove(event_key(head.first));
  if (op.topology) context.store(row_key('t'), *op.topology);
  if (op.alerts) context.store(row_key('a'), AlertsRow{*op.alerts});
  if (op.confirms_topology) head.last_seen = op.time;
  context.store(row_key('h'), head);
  return head;
}

Result<EventsHead> apply_add_test_event(ApplyContext& context, const AddTestEvent&) {
  TRY_ASSIGN(const EventsHead head, load_head(context));
  const Event event{.topic = {"test", Severity::critical, "this is a test; nothing is wrong"}};
  return apply_record_events(context, {head.version, context.now().seconds, {event}});
}

Result<ReadEvents::Reply> read_event_page(const ReadContext& state, const ReadEvents& op) {
  TRY_ASSIGN(const EventsHead head, read_head(state));
  ReadEvents::Reply reply;
  for (u64 end = std::min(op.end, head.next); end > head.first && reply.events.size() < kPageEvents; --end)
    if (std::optional<Event> event = state.load<Event>(event_key(end - 1)))
      reply.events.push_back(std::move(*event));
  return reply;
}

Result<Silence> apply_add_silence(ApplyContext& context, const AddSilence& op) {
  TRY(load_head(context));
  if (op.seconds == 0 || op.seconds > kMaxSilenceSeconds)
    return fail(Errc::invalid_argument, "a silence lasts from one second to 90 days");
  if (std::max({op.silence.kind.size(), op.silence.reason.size(), op.silence.user.size()}) > kMaxLabelBytes)
    return fail(Errc::invalid_argument, "a silence's kind and reason have at most 256 bytes each");
  const i64 now = context.now().seconds;
  SilencesRow row{load_silences(context)};
  std::erase_if(row.silences,
                [&](const Silence& each) { return each.until <= now || each.id == op.silence.id; });
  if (row.silences.size() >= kMaxSilences)
    return fail(Errc::conflict, "there are 100 silences already: end some with `claudefs alert unsilence`");
  row.silences.emplace_back(op.silence).until = now + static_cast<i64>(op.seconds);
  context.store(row_key('s'), row);
  return row.silences.back();
}

Result<RemoveSilence::Reply> apply_remove_silence(ApplyContext& context, const RemoveSilence& op) {
  TRY(load_head(context));
  SilencesRow row{load_silences(context)};
  std::erase_if(row.silences, [&op](const Silence& each) { return each.id == op.id; });
  context.store(row_key('s'), row);
  return {};
}

Result<ReadChannel::Reply> read_channel(const ReadContext& state, const ReadChannel& op) {
  TRY_ASSIGN(const EventsHead head, read_head(state));
  const ChannelState channel = state.load<ChannelState>(channel_key(op.channel)).value_or(ChannelState());
  return ReadChannel::Reply{channel, head.last_to_send >= channel.next, load_silences(state)};
}

// Continues the channel's batch if it has one, and otherwise takes the next events.
UpdateChannel::Reply take_batch(const ApplyContext& context, const EventsHead& head, ChannelState& channel) {
  const u64 end = channel.batch_end > channel.next ? channel.batch_end : head.next;
  UpdateChannel::Reply reply{{}, channel.next};
  while (reply.batch_end < end && reply.batch.size() < kBatchEvents) {
    std::optional<Event> event = context.load<Event>(event_key(reply.batch_end++));
    if (event && event->is_sent() && event->time > context.now().seconds - kRetrySeconds)
      reply.batch.push_back(std::move(*event));
  }
  channel.batch_end = reply.batch_end;
  if (reply.batch.empty()) channel.next = reply.batch_end;
  return reply;
}

Result<UpdateChannel::Reply> apply_update_channel(ApplyContext& context, const UpdateChannel& op) {
  TRY_ASSIGN(const EventsHead head, load_head(context));
  const i64 now = context.now().seconds;
  ChannelState channel =
      context.load<ChannelState>(channel_key(op.channel)).value_or(ChannelState{head.next});
  channel.next = std::max({channel.next, head.first, std::min(op.sent_below, head.next)});
  std::erase_if(channel.senders, [now](const auto& sender) { return sender.second < now - kSenderSeconds; });
  channel.senders[op.node] = now;
  UpdateChannel::Reply reply;
  if (channel.holder == op.node || channel.held_until <= now || CFS_MUTANT(events_sent_without_claim)) {
    if (op.claims) reply = take_batch(context, head, channel);
    channel.holder = op.node;
    channel.held_until = reply.batch.empty() ? 0 : now + kClaimSeconds;
  }
  context.store(channel_key(op.channel), channel);
  return reply;
}

// Each series is a ring: a step overwrites the one that is a whole period older.
Result<AddSample::Reply> apply_add_sample(ApplyContext& context, const AddSample& op) {
  constexpr std::size_t kMaxFigures = 64;
  TRY(load_head(context));
  const Sample& sample = op.sample;
  if (sample.time <= 0 || sample.values.size() > kMaxFigures)
    return fail(Errc::invalid_argument, "a sample needs a time, and has at most 64 figures");
  for (const Series series : {Series::minutes, Series::hours}) {
    const i64 step = sample.time / step_of(series);
    const std::string key = numbered(series_key(series), static_cast<u64>(step % slots_of(series)));
    SampleRow row = context.load<SampleRow>(key).value_or(SampleRow());
    if (row.last / step_of(series) != step || row.sums.size() != sample.values.size())
      row = {0, 0, std::vector<u64>(sample.values.size())};
    else if (series == Series::minutes)
      return {};
    row.last = sample.time;
    ++row.count;
    for (std::size_t i = 0; i < row.sums.size(); ++i) row.sums[i] += sample.values[i];
    context.store(key, row);
  }
  return {};
}

Result<ReadSamples::Reply> read_samples(const ReadContext& state, const ReadSamples& op) {
  TRY(read_head(state));
  ReadSamples::Reply reply;
  const std::string prefix = series_key(op.series);
  state.scan(prefix, prefix, [&](std::string_view, std::string_view value) {
    Result<SampleRow> row = wire::decode<SampleRow>(as_bytes(value));
    if (!row || row->count == 0 || row->last < op.from || row->last > op.to) return true;
    for (u64& sum : row->sums) sum /= row->count;
    reply.samples.push_back({row->last - row->last % step_of(op.series), std::move(row->sums)});
    return true;
  });
  std::ranges::sort(reply.samples, {}, &Sample::time);
  return reply;
}

template <class Op>
void add_gated_command(meta::OperationTable& table, meta::OperationTable::Apply<Op> apply) {
  table.command<Op>(apply, meta::claims_nothing,
                    {.procedure = meta::propose_if_known<Op, meta::kEventsLevel>});
}

}  // namespace

void register_events(meta::OperationTable& table) {
  add_gated_command<RecordEvents>(table, apply_record_events);
  add_gated_command<AddTestEvent>(table, apply_add_test_event);
  add_gated_command<AddSilence>(table, apply_add_silence);
  add_gated_command<RemoveSilence>(table, apply_remove_silence);
  add_gated_command<UpdateChannel>(table, apply_update_channel);
  add_gated_command<AddSample>(table, apply_add_sample);
  table.query<ReadEventState>(read_event_state);
  table.query<ReadEvents>(read_event_page);
  table.query<ReadChannel>(read_channel);
  table.query<ReadSamples>(read_samples);
  register_usage_history(table);
}

}  // namespace claudefs::events
