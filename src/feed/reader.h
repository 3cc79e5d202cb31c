// Merges the shards' events into one sequence with paths: docs/architecture/changes.md.
#pragma once

#include <deque>

#include "feed/path_resolver.h"

namespace claudefs::feed {

inline constexpr std::array kKindNames{"created", "linked",     "removed",   "renamed",   "exchanged",
                                       "written", "attributes", "open-read", "open-write"};

struct Change {
  meta::FeedEvent event;
  meta::Time time;
  // From the volume's root, without a leading slash. Only damaged metadata leaves them unknown.
  std::optional<std::string> path, old_path;
  Cursor next;
};

// After an error, make a new one.
class Reader {
 public:
  Reader(const Source& source, Cursor from, u32 page_events = 512)
      : source_(source), from_(from), page_events_(page_events), paths_(source) {}

  // Lets next() go on to all that is committed now.
  // Errors of both: stale, if unread changes have expired; not_configured.
  Task<Result<void>> refresh();
  Task<Result<std::vector<Change>>> next();  // none at the end

 private:
  struct Shard {
    std::deque<meta::FeedCommit> commits;
    meta::Hlc through{};
  };
  Task<Result<std::vector<meta::FeedCommit>>> next_commits();
  Task<Result<void>> resolve(meta::FeedEvent event, meta::Hlc at, std::vector<Change>* changes);

  const Source& source_;
  Cursor from_;
  u32 page_events_;
  PathResolver paths_;
  std::vector<Shard> shards_;
  meta::Hlc merged_{from_.at.value - 1}, end_{};
};

}  // namespace claudefs::feed
