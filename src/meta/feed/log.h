// A shard's part of the change feeds. Rows: docs/formats/changes.md.
#pragma once

#include "meta/feed.h"
#include "meta/history/rows.h"

namespace claudefs::meta::feed {

// The byte after Table::feed. Stored: never renumber.
enum class Section : char { head = 'h', commit = 'e', past_name = 'n', name_expiry = 'x', catalog = 'V' };

inline Key key_of(Section section) {
  Key key(Table::feed);
  key.text(std::string(1, static_cast<char>(section)));
  return key;
}
inline Key key_of(Section section, VolumeId volume) { return key_of(section).be64(volume.value); }

struct Head {
  u64 retention_seconds = 0;  // 0: off, and the rows are being removed
  Hlc began{}, newest{};
  Hlc events_trimmed{}, names_trimmed{};  // the stamps of the last rows that were removed
  u64 events = 0;                         // ever
  u64 names = 0;                          // stored now
  static auto fields(auto& self) {
    return field_list(self.retention_seconds, self.began, self.newest, self.events_trimmed,
                      self.names_trimmed, self.events, self.names);
  }
};
Result<Head> active_head(const ReadContext& state, VolumeId volume);  // not_configured

// Ignores events of volumes that have no feed.
void append_events(ApplyContext& context, Hlc at, std::vector<FeedEvent> events);

// What an entry's row was to an inode before it changed.
struct PastName {
  InodeId inode{};
  std::string row;
  EntryName name;  // empty: it was none of its names
};
void save_past_names(ApplyContext& context, VolumeId volume, Hlc committed,
                     const std::vector<PastName>& names);

bool needs_trim(const ReadContext& state, VolumeId volume, Hlc now);

}  // namespace claudefs::meta::feed
