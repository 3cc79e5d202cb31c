#include "access/fuse/detail/direct_appends.h"

#include "base/mutant.h"

namespace claudefs::access::fuse::detail {
namespace {

constexpr std::size_t kFilesMax = 1000;
// How long a piece waits for the one before it if it does not begin at the end of the file. The kernel may
// count from an old end.
constexpr runtime::Duration kPieceBeforeWithin = std::chrono::milliseconds(20);

}  // namespace

runtime::Task<DirectAppends::Turn> DirectAppends::turn(InodeId inode, u64 offset, u64 length, u64 size) {
  if (files_.size() >= kFilesMax)
    std::erase_if(files_, [](const auto& file) { return file.second.use_count() == 1; });
  std::shared_ptr<File>& known = files_[inode];
  if (known == nullptr) known = std::make_shared<File>(env_.executor());
  const std::shared_ptr<File> file = known;
  file->waiting.insert(offset);
  const runtime::Instant latest = env_.now() + kPieceBeforeWithin;
  const auto follows = [&] {
    return offset == size || offset == file->end || env_.now() >= latest ||
           CFS_MUTANT(fuse_direct_append_in_any_order);
  };
  while (file->busy || (*file->waiting.begin() != offset && !CFS_MUTANT(fuse_direct_append_in_any_order)) ||
         !follows()) {
    if (env_.now() < latest)
      co_await file->changed.wait_until(latest);
    else
      co_await file->changed.wait();
  }
  file->waiting.erase(file->waiting.find(offset));
  file->busy = true;
  co_return Turn(file, offset + length);
}

bool DirectAppends::any_under_way(InodeId inode) const {
  const auto file = files_.find(inode);
  return file != files_.end() && (file->second->busy || !file->second->waiting.empty());
}

}  // namespace claudefs::access::fuse::detail
