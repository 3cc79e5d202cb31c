#include "meta/feed/log.h"

#include "meta/detail/volumes.h"
#include "meta/history/recorder.h"
#include "meta/hlc.h"
#include "meta/operation_table.h"

namespace claudefs::meta {
namespace feed {
namespace {

constexpr u64 kMaxStoredEvents = 4'000'000;  // of a volume in a shard

std::string head_key(VolumeId volume) { return key_of(Section::head, volume).take(); }

// Decides what has expired.
struct Retention {
  Retention(const ReadContext& state, VolumeId of, Hlc now)
      : volume(of), head(state.load<Head>(head_key(of)).value_or(Head{})) {
    if (is_deleted(state, volume)) head.retention_seconds = 0;
    // An eighth longer, so that a reader who begins with the oldest change is not overtaken at once.
    horizon = head.retention_seconds == 0
                  ? Hlc{~u64{0}}
                  : std::max(head.began, hlc_before(now, head.retention_seconds * 1125));
  }
  std::vector<history::KeyValue> oldest(const ReadContext& state, Section section, std::size_t max) const {
    const Hlc from = section == Section::commit ? head.events_trimmed : head.names_trimmed;
    return history::read_rows(state, key_of(section, volume).take(), max,
                              key_of(section, volume).be64(from.value).take());
  }
  bool has_expired(Section section, const history::KeyValue& row) const {
    if (stamp_of(row) <= horizon) return true;
    if (section == Section::name_expiry)
      return head.names > 3 * kMaxStoredEvents;  // a rename has up to three
    return head.events - history::decode_row<FeedCommit>(row.value).number > kMaxStoredEvents;
  }
  static Hlc stamp_of(const history::KeyValue& row) { return Hlc{number_in(row.key, 10)}; }

  VolumeId volume;
  Head head;
  Hlc horizon;
};

Result<Nothing> apply_trim(ApplyContext& context, const TrimFeed& op) {
  if (op.max_rows == 0) return Nothing{};
  Retention retention(context, op.volume, context.hlc());
  Head& head = retention.head;
  std::size_t removed = 0;
  for (const history::KeyValue& row : retention.oldest(context, Section::commit, op.max_rows / 16 + 1)) {
    if (!retention.has_expired(Section::commit, row)) break;
    if (!CFS_MUTANT(feed_hides_gap)) head.events_trimmed = Retention::stamp_of(row);
    context.remove(row.key);
    ++removed;
  }
  for (const history::KeyValue& row : retention.oldest(context, Section::name_expiry, op.max_rows)) {
    if (!retention.has_expired(Section::name_expiry, row)) break;
    head.names_trimmed = Retention::stamp_of(row);
    --head.names;
    context.remove(row.key.substr(18));
    context.remove(row.key);
    ++removed;
  }
  head.retention_seconds == 0 && removed == 0 ? context.remove(head_key(op.volume))
                                              : context.store(head_key(op.volume), head);
  return Nothing{};
}

Result<Nothing> apply_tell(ApplyContext& context, const TellFeed& op) {
  Head head = context.load<Head>(head_key(op.volume)).value_or(Head{});
  if (head.retention_seconds == 0) head.began = context.hlc();
  head.retention_seconds = op.retention_seconds;
  context.store(head_key(op.volume), head);
  history::track_volume(context, op.volume);
  return Nothing{};
}

}  // namespace

Result<Head> active_head(const ReadContext& state, VolumeId volume) {
  const std::optional<Head> head = state.load<Head>(head_key(volume));
  if (head && head->retention_seconds != 0) return *head;
  return fail(Errc::not_configured);
}

void append_events(ApplyContext& context, Hlc at, std::vector<FeedEvent> events) {
  std::map<VolumeId, std::vector<FeedEvent>> by_volume;
  for (FeedEvent& event : events) by_volume[event.volume].push_back(std::move(event));
  for (auto& [volume, its] : by_volume) {
    Result<Head> head = active_head(context, volume);
    if (!head) continue;
    const FeedCommit commit{at, head->events, std::move(its)};
    head->events += commit.events.size();
    head->newest = at;
    context.store(key_of(Section::commit, volume).be64(at.value).take(), commit);
    context.store(head_key(volume), *head);
  }
}

void save_past_names(ApplyContext& context, VolumeId volume, Hlc committed,
                     const std::vector<PastName>& names) {
  if (names.empty() || CFS_MUTANT(feed_uses_present_names)) return;
  Head head = active_head(context, volume).value();
  for (const PastName& past : names) {
    std::string key =
        key_of(Section::past_name).be64(past.inode.value).be64(committed.value).text(past.row).take();
    if (context.get(key)) continue;  // an earlier step of the same commit has changed the row
    context.put(key_of(Section::name_expiry, volume).be64(context.hlc().value).text(key).take(), {});
    context.store(std::move(key), past.name);
    ++head.names;
  }
  context.store(head_key(volume), head);
}

bool needs_trim(const ReadContext& state, VolumeId volume, Hlc now) {
  const Retention retention(state, volume, now);
  for (const Section section : {Section::commit, Section::name_expiry})
    for (const history::KeyValue& row : retention.oldest(state, section, 1))
      if (retention.has_expired(section, row)) return true;
  return retention.head.retention_seconds == 0;
}

}  // namespace feed

void register_feed_log(OperationTable& table) {
  table.command<TellFeed>(feed::apply_tell, claims_nothing);
  table.command<TrimFeed>(feed::apply_trim, claims_nothing);
}

}  // namespace claudefs::meta
