#include "feed/reader.h"

#include "cluster/ask_shards.h"
#include "meta/hlc.h"

namespace claudefs::feed {

Task<Result<void>> Reader::refresh() {
  const meta::FeedStatus::Reply status = co_await source_.status(Cursor::after(merged_));
  if (status.lag.gap) co_return fail(Errc::stale, "changes after this cursor are no longer kept");
  if (merged_.value > source_.router.seen_hlc())
    co_return fail(Errc::invalid_argument, "the cursor is in this cluster's future");
  shards_.resize(source_.router.shard_count(), {{}, merged_});
  end_ = status.newest;
  co_return Result<void>();
}

Task<Result<std::vector<meta::FeedCommit>>> Reader::next_commits() {
  std::map<ShardId, meta::ReadFeed> requests;
  for (u16 shard = 0; shard < shards_.size(); ++shard)
    if (shards_[shard].commits.empty() && shards_[shard].through < end_)
      requests[ShardId{shard}] = {source_.volume.id, shards_[shard].through, end_, page_events_};
  for (auto& [shard, reply] :
       co_await cluster::ask_shards(source_.env, source_.router, std::move(requests))) {
    std::ranges::move(reply.commits, std::back_inserter(shards_[shard.value].commits));
    shards_[shard.value].through = reply.through;
  }
  merged_ = std::ranges::min_element(shards_, {}, &Shard::through)->through;
  std::vector<meta::FeedCommit> commits;
  for (Shard& shard : shards_)
    for (; !shard.commits.empty() && shard.commits.front().at <= merged_; shard.commits.pop_front())
      commits.push_back(std::move(shard.commits.front()));
  std::ranges::stable_sort(commits, {}, &meta::FeedCommit::at);
  co_return commits;
}

Task<Result<void>> Reader::resolve(meta::FeedEvent event, meta::Hlc at, std::vector<Change>* changes) {
  const bool continues = !changes->empty() && changes->back().next.at == at;
  Change change{.event = event,
                .time = meta::time_of(at),
                .next = {at, continues ? changes->back().next.index + 1 : 1}};
  const meta::EntryName& name = event.to.name.empty() ? event.from : event.to;
  const meta::EntryName entry = name.name.empty() ? meta::EntryName(event.inode, "") : name;
  change.path = co_await paths_.path_of(entry);
  if (!event.to.name.empty() && !event.from.name.empty())
    change.old_path = co_await paths_.path_of(event.from);
  paths_.apply(event);
  changes->push_back(std::move(change));
  if (event.whiteout == InodeId{}) co_return Result<void>();
  const meta::FeedEvent left{.volume = event.volume,
                             .inode = event.whiteout,
                             .type = meta::FileType::character_device,
                             .uid = event.uid,
                             .to = event.from};
  co_return co_await resolve(left, at, changes).result();
}

Task<Result<std::vector<Change>>> Reader::next() {
  std::vector<Change> changes;
  while (changes.empty() && merged_ < end_) {
    const std::vector<meta::FeedCommit> commits = co_await next_commits();
    if (commits.empty()) continue;
    co_await paths_.begin_page(&commits);
    for (const meta::FeedCommit& commit : commits)
      for (const meta::FeedEvent& event : commit.events) co_await resolve(event, commit.at, &changes);
    std::erase_if(changes, [this](const Change& change) { return change.next <= from_; });
  }
  // A reader that has all of a commit must not find a gap when that expires.
  for (std::size_t i = 0; i < changes.size(); ++i)
    if (i + 1 == changes.size() || changes[i + 1].next.at != changes[i].next.at)
      changes[i].next = Cursor::after(changes[i].next.at);
  co_return changes;
}

}  // namespace claudefs::feed
