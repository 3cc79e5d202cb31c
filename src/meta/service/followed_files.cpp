#include "meta/service/followed_files.h"

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/ops/ops.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kMaxFollowedCommits = 32, kMaxFollowedRanges = 32;  // of a file; of a commit or a reply
constexpr u32 kMaxChangedExtents = 32;

std::optional<std::vector<Extent>> changed_extents(const ReadContext& state, InodeId file,
                                                   const std::vector<ByteRange>& ranges) {
  std::vector<Extent> out;
  for (const ByteRange range : ranges) {
    const Result<GetExtentsReply> got =
        read_extents(state, {file, range.offset, range.length, kMaxChangedExtents});
    if (!got || got->truncated || out.size() + got->extents.size() > kMaxChangedExtents) return std::nullopt;
    for (const Extent& extent : got->extents)
      out.push_back(part_of(extent, range.offset, range.offset + range.length));
  }
  return out;
}

}  // namespace

void FollowedFiles::note_commit(const CommitWrite& commit, const Inode& after) {
  File* const file = files_.find(after.id);
  if (file == nullptr || commit.keep_data_version || after.data_version <= file->version) return;
  RangeSet changed;
  for (const ByteRange range : commit.punch) changed.add(range);
  for (const Extent& extent : commit.extents)
    if (extent.offset < commit.appended_from.value_or(UINT64_MAX) && !CFS_MUTANT(followers_miss_overwrites))
      changed.add({extent.offset, extent.length});
  if (after.size > file->size) changed.add({file->size, after.size - file->size});  // has what was appended
  const bool is_next = after.data_version == file->version + 1 || CFS_MUTANT(followers_miss_other_changes);
  if (is_next && changed.size() <= kMaxFollowedRanges)
    file->commits.push_back(changed.ranges());
  else
    file->commits.clear();
  if (file->commits.size() > kMaxFollowedCommits) file->commits.pop_front();
  file->version = after.data_version;
  file->size = after.size;
}

std::optional<FileChanges> FollowedFiles::follow(ShardMachine& machine, const Inode& now, u64 since) {
  const File* const file = files_.find(now.id);
  if (file == nullptr || file->version != now.data_version || file->born != now.born) {
    files_.put(now.id, {now.data_version, now.size, now.born}, 1);
    return std::nullopt;
  }
  if (since >= file->version || file->version - since > file->commits.size()) return std::nullopt;
  RangeSet changed;
  for (std::size_t i = file->commits.size() - (file->version - since); i < file->commits.size(); ++i)
    for (const ByteRange range : file->commits[i]) changed.add(range);
  if (changed.size() > kMaxFollowedRanges) return std::nullopt;
  CFS_PROBE(meta_changes_told, "a reader learns which bytes have changed, and keeps the other extents");
  FileChanges out{changed.ranges(), std::nullopt};
  const auto read = [&] { out.extents = changed_extents(machine.reader(), now.id, out.ranges); };
  if (CFS_MUTANT(meta_follower_blocks_reactor)) read();
  (void)machine.try_cached(read);  // if not, the reader asks for the extents
  return out;
}

}  // namespace claudefs::meta
