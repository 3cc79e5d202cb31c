#include "base/mutant.h"
#include "client/detail/files/open_files.h"
#include "client/detail/loans/lender.h"
#include "meta/session_volume.h"

namespace claudefs::client {
namespace {
constexpr i64 kDay = 86'400;
constexpr std::size_t kReadsAtOnce = 1000;
constexpr runtime::Duration kOpenCountsAsReadAfter = std::chrono::minutes(10);
}  // namespace

bool ReadTimes::is_due(const Inode& given) const {
  if (common_.options.access_times == AccessTimes::none || is_in_snapshot(given.id)) return false;
  if (common_.options.access_times == AccessTimes::strict) return true;
  if (meta::is_cache_volume(given.volume)) return true;  // it evicts by the last read
  const Inode inode = shown(given);
  return inode.accessed <= inode.modified || inode.accessed <= inode.changed ||
         session_.server_clock().now().seconds - inode.accessed.seconds >= kDay;
}

void ReadTimes::note(const Inode& inode) {
  if (!is_due(inode)) return;
  meta::Time now = session_.stamp();
  // The servers' clocks differ a little, but a read after a change must have a later time than the change.
  if (common_.options.access_times == AccessTimes::relative)
    now = std::max({now, inode.modified, inode.changed});
  if (now == inode.modified || now == inode.changed)
    now.nanoseconds = std::min(now.nanoseconds + 1, 999'999'999u);
  noted_[inode.id] = now;
  if (common_.lender != nullptr) common_.lender->note_access_time(inode.id);
}

Inode ReadTimes::shown(Inode inode) const {
  if (const meta::Time* const at = noted_.find(inode.id)) inode.accessed = std::max(inode.accessed, *at);
  return inode;
}

// Reads of cached pages never arrive here. Only an open drops the pages, so a file that stays open or mapped
// would look unused, and be purged after its close.
void ReadTimes::note_open_files(const OpenFiles& files, HandleId last) {
  std::vector<FilePtr> read;  // note() may end a loan, which closes handles
  for (const auto& [id, handle] : files.handles())
    if (id <= last && handle.flags.read && !handle.flags.keep_access_time) read.push_back(handle.file);
  for (const FilePtr& file : read) note(file->attributes);
}

Task<void> ReadTimes::tell_now_and_then(OpenFiles* files) {
  runtime::Instant looked = common_.env.now();
  HandleId last_then{files->last_handle()};
  while (!co_await common_.stopping.wait_until(common_.env.now() + common_.options.access_times_after)) {
    if (common_.env.now() - looked >= kOpenCountsAsReadAfter) {
      note_open_files(*files, std::exchange(last_then, HandleId{files->last_handle()}));
      looked = common_.env.now();
    }
    co_await tell(files);
  }
  co_await tell(files);
}

Task<void> ReadTimes::tell(OpenFiles* files) {
  std::map<ShardId, meta::NoteAccessed> told;
  for (const InodeId inode : noted_.sorted_ids()) told[inode.shard()].reads.push_back({inode, noted_[inode]});
  for (auto& [shard, op] : told) {
    for (std::size_t from = 0; from < op.reads.size(); from += kReadsAtOnce) {
      meta::NoteAccessed part;
      const std::size_t to = std::min(op.reads.size(), from + kReadsAtOnce);
      part.reads.assign(op.reads.begin() + static_cast<std::ptrdiff_t>(from),
                        op.reads.begin() + static_cast<std::ptrdiff_t>(to));
      const std::vector<meta::NoteAccessed::Read> reads = part.reads;
      const u64 started = leases_.now();
      const Result<meta::Nothing> done = co_await session_.command(shard, std::move(part)).result();
      if (!done) continue;
      for (const meta::NoteAccessed::Read& read : reads) {
        // The shard recalls no lease for this change.
        if (!CFS_MUTANT(client_access_time_goes_back))
          leases_.learn_access_time(started, read.inode, read.at);
        if (FilePtr file = files->find(read.inode))
          file->attributes.accessed = std::max(file->attributes.accessed, read.at);
        if (const meta::Time* const at = noted_.find(read.inode); at != nullptr && *at == read.at)
          noted_.erase(read.inode);
      }
    }
  }
}

}  // namespace claudefs::client
